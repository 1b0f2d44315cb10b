internal import ApusConnections
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity
internal import ApusWireProtocol

/// Asks the live replicas of leaderless partitions where their logs end, for the active controller.
///
/// Each survey opens its own connections and closes them, since elections that need one are rare.
/// Everything runs on the first loop of `network`, which is the quorum's.
struct LogEndSurvey: Sendable {
    private static let requestMilliseconds: Int64 = 10_000
    /// The first version that can ask for the largest timestamp.
    private static let versions = 7...ListOffsetsRequest.versions.upperBound

    /// The controllers'.
    let network: PeerNetwork

    /// Asks once for each end that is missing. Calls `done` when every broker has responded or failed.
    func run(_ comparisons: [LogComparison], _ done: @escaping ([LogComparison]) -> Void) {
        var brokers: [BrokerID: BrokerImage] = [:]
        var epochs: [BrokerID: [TopicPartition: LeaderEpoch]] = [:]
        for comparison in comparisons {
            for broker in comparison.brokers where comparison.ends[broker.id] == nil {
                brokers[broker.id] = broker
                epochs[broker.id, default: [:]][comparison.id] = comparison.leaderEpoch
            }
        }
        if brokers.isEmpty { return done(comparisons) }
        var (results, open) = (comparisons, brokers.count)
        for (id, broker) in brokers.sorted(by: { $0.key < $1.key }) {
            let routes = network.routes(to: broker)
            ask(LogEndQuery(epochs[id] ?? [:]), over: routes[...]) { query in
                for place in results.indices {
                    let partition = results[place].id
                    guard let end = query.ends[partition] else { continue }
                    results[place].ends[id] = end
                    results[place].syncedHighWatermarks[id] = query.syncedHighWatermarks[partition]
                }
                open -= 1
                if open == 0 { done(results) }
            }
        }
    }

    /// Tries one route after another until the broker reports an end.
    private func ask(
        _ query: LogEndQuery, over routes: ArraySlice<PeerNetwork.Route>,
        _ done: @escaping (LogEndQuery) -> Void
    ) {
        guard let route = routes.first else { return done(query) }
        let link = PeerLink(
            to: route.endpoint, network: route.network,
            clientID: "apus-controller")
        ask(query, link) { answered in
            link.close()
            if answered.ends.isEmpty {
                ask(query, over: routes.dropFirst(), done)
            } else {
                done(answered)
            }
        }
    }

    private func ask(
        _ query: LogEndQuery, _ link: PeerLink, _ done: @escaping (LogEndQuery) -> Void
    ) {
        guard let request = query.nextRequest else { return done(query) }
        link.call(request, within: Self.requestMilliseconds, in: Self.versions) { result in
            guard case .success(let response) = result else { return done(query) }
            var query = query
            query.receive(response)
            ask(query, link, done)
        }
    }
}

extension PeerNetwork {
    /// The ways from a controller to a broker, the best first.
    func routes(to broker: BrokerImage) -> [Route] {
        routesToBroker(
            broker.endpoints.map {
                BrokerListener(
                    name: $0.name, endpoint: Endpoint(host: $0.host, port: $0.port),
                    securityProtocol: SecurityProtocol(rawValue: $0.securityProtocol))
            })
    }
}
