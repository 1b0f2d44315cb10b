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
    private typealias Ends = [TopicPartition: ReplicaLogEnd]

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
            ask(LogEndQuery(epochs[id] ?? [:]), over: routes[...]) { ends in
                for place in results.indices {
                    if let end = ends[results[place].id] { results[place].ends[id] = end }
                }
                open -= 1
                if open == 0 { done(results) }
            }
        }
    }

    /// Tries one route after another until the broker reports an end.
    private func ask(
        _ query: LogEndQuery, over routes: ArraySlice<PeerNetwork.Route>,
        _ done: @escaping (Ends) -> Void
    ) {
        guard let route = routes.first else { return done([:]) }
        let link = PeerLink(
            to: route.endpoint, network: route.network,
            clientID: "apus-controller")
        ask(query, link) { ends in
            link.close()
            if ends.isEmpty { ask(query, over: routes.dropFirst(), done) } else { done(ends) }
        }
    }

    private func ask(_ query: LogEndQuery, _ link: PeerLink, _ done: @escaping (Ends) -> Void) {
        guard let request = query.nextRequest else { return done(query.ends) }
        link.call(request, within: Self.requestMilliseconds, in: Self.versions) { result in
            guard case .success(let response) = result else { return done(query.ends) }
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
