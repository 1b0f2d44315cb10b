import ApusNetworking
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol

@testable import ApusClient

/// Fake brokers 0, 1, … that answer ApiVersions and Metadata from `state`. A script sees each
/// request first, and returns nil to leave it to them. Other requests get no response.
final class ScriptedCluster {
    typealias Script = @Sendable (_ broker: Int, FakeBroker.Request) throws -> FakeBroker.Answer?
    typealias Topic = MetadataResponse.MetadataResponseTopic

    struct State {
        var clusterID = "scripted"
        /// The brokers that metadata lists.
        var brokers: [(id: Int32, endpoint: Endpoint)] = []
        var topics: [String: Topic] = [:]
        var script: Script = { _, _ in nil }
        /// Every request so far.
        var seen: [(broker: Int, key: APIKey)] = []
    }

    let state = Shared(State())
    private(set) var brokers: [FakeBroker] = []

    init(brokers count: Int = 1) throws {
        for number in 0..<count {
            let broker = try FakeBroker { [state] request in
                let now = state.change { state in
                    state.seen.append((number, request.key))
                    return state
                }
                return try now.script(number, request) ?? Self.answer(request, now)
            }
            brokers.append(broker)
            state.change { $0.brokers.append((Int32(number), broker.endpoint)) }
        }
    }

    /// With broker 0 as the bootstrap server.
    var settings: KafkaSettings { .forTests(brokers[0].endpoint.description) }

    func script(_ script: @escaping Script) { state.change { $0.script = script } }

    func count(_ key: APIKey, at broker: Int? = nil) -> Int {
        state.now.seen.count { $0.key == key && $0.broker == broker ?? $0.broker }
    }

    /// Creates or replaces a topic with one partition for each leader.
    func setTopic(_ name: String, id: UInt64 = 1, leaders: [Int32], epoch: Int32 = 0) {
        var topic = Topic()
        (topic.name, topic.topicId) = (name, UUID128(high: 7, low: id))
        topic.partitions = leaders.enumerated().map { index, leader in
            var partition = MetadataResponse.MetadataResponsePartition()
            partition.partitionIndex = Int32(index)
            (partition.leaderId, partition.leaderEpoch) = (leader, epoch)
            return partition
        }
        state.change { [topic] in $0.topics[name] = topic }
    }

    private static func answer(_ request: FakeBroker.Request, _ state: State) throws
        -> FakeBroker.Answer
    {
        if request.key == .apiVersions { return request.reply(FakeBroker.everything()) }
        guard request.key == .metadata else { return .silence }
        var response = FakeBroker.metadata(state.brokers)
        response.clusterId = state.clusterID
        let names = try request.read(MetadataRequest.self).topics?.compactMap(\.name)
        response.topics = (names ?? state.topics.keys.sorted()).map { name in
            var missing = Topic()
            (missing.name, missing.errorCode) = (name, ErrorCode.unknownTopicOrPartition.rawValue)
            return state.topics[name] ?? missing
        }
        return request.reply(response)
    }
}

extension FakeBroker.Request {
    func reply(_ response: some ResponseMessage) -> FakeBroker.Answer {
        .message(response, version: version)
    }
}

extension KafkaSettings {
    /// Time limits that a busy machine does not reach, and short pauses between attempts.
    static func forTests(_ servers: String) -> KafkaSettings {
        var settings = KafkaSettings(servers)
        let long = Duration.seconds(HangDeadline.seconds)
        (settings.requestTimeout, settings.operationTimeout) = (long, long)
        (settings.connectTimeout, settings.closeTimeout) = (long, long)
        settings.retryBackoff = .milliseconds(5)
        settings.maximumRetryBackoff = .milliseconds(50)
        return settings
    }
}

/// The kind of the `KafkaError` that `body` throws, also as an internal error; nil if it succeeds.
func errorKind(_ body: () async throws -> Void) async throws -> KafkaError.Kind? {
    do {
        try await body()
        return nil
    } catch {
        guard let known = KafkaError.wrapping(error) as? KafkaError else { throw error }
        return known.kind
    }
}
