import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusGroupsAndTransactions

typealias StreamsRequest = StreamsGroupHeartbeatRequest

extension StreamsRequest.Subtopology {
    /// - Parameters:
    ///   - repartitioned: the repartition topics that it reads, each with its fixed count or 0.
    ///   - joins: whether all its inputs are partitioned together.
    init(
        _ id: String, reads sources: [String] = [],
        repartitioned: KeyValuePairs<String, Int32> = [:],
        writes sinks: [String] = [], logs changelogs: [String] = [], joins: Bool = false
    ) {
        self.init()
        (subtopologyId, sourceTopics, repartitionSinkTopics) = (id, sources, sinks)
        repartitionSourceTopics = Array(repartitioned).messages {
            ($0.name, $0.partitions) = ($1.key, $1.value)
        }
        stateChangelogTopics = changelogs.messages { $0.name = $1 }
        guard joins else { return }
        copartitionGroups = [.init()]
        copartitionGroups[0].sourceTopics = sources.indices.map { Int16($0) }
        copartitionGroups[0].repartitionSourceTopics = repartitioned.indices.map { Int16($0) }
    }
}

/// A thread of a Kafka Streams application in the group "g". As the Java client does, it lists its tasks only
/// when they have changed or a heartbeat has failed.
struct StreamsClient {
    /// Repartitions "t", and counts the result in a store.
    static let counting: [StreamsRequest.Subtopology] = [
        .init("0", reads: ["t"], writes: ["by-key"]),
        .init("1", repartitioned: ["by-key": 0], logs: ["counts"]),
    ]

    let id: String
    let process: String
    var topology = counting
    var port: UInt16?
    /// Whether it closes a task as soon as it is told to.
    var isQuick = true
    private(set) var epoch: Int32 = 0
    /// The tasks that it has open, and those that it was last told to have.
    private(set) var open = Tasks.none
    private var told = Tasks.none
    private var listed: Tasks?
    private var endpointEpoch: Int32 = -1
    private(set) var last = StreamsGroupHeartbeatResponse()

    init(_ id: String, in process: String? = nil) {
        self.id = id
        self.process = process ?? id
    }

    var statuses: [Int8] { last.status?.map(\.statusCode) ?? [] }

    func tasks(_ role: TaskKind.Role) -> [String] {
        open.all.filter { $0.0.role == role }.map { "\($0.subtopology)_\($1)" }
    }

    var request: StreamsRequest {
        var request = StreamsRequest()
        (request.groupId, request.memberId, request.memberEpoch) = ("g", id, epoch)
        request.endpointInformationEpoch = endpointEpoch
        if epoch == 0 {
            request.topology = .with { $0.subtopologies = topology }
            (request.processId, request.rebalanceTimeoutMs) = (process, 30_000)
            request.userEndpoint = port.map { port in .with { ($0.host, $0.port) = ("host", port) }
            }
        }
        if epoch == 0 || listed != open {
            (request.activeTasks, request.standbyTasks) = (
                open.lists(.active), open.lists(.standby)
            )
            request.warmupTasks = []
        }
        return request
    }

    mutating func take(_ response: StreamsGroupHeartbeatResponse) {
        last = response
        listed = response.errorCode == 0 ? open : nil
        switch ErrorCode(rawValue: response.errorCode) {
        case .noError?: break
        case .fencedMemberEpoch?, .unknownMemberId?: return drop()
        default: return
        }
        (epoch, endpointEpoch) = (response.memberEpoch, response.endpointInformationEpoch)
        guard let active = response.activeTasks else { return }
        told = Tasks(active: active, standby: response.standbyTasks ?? [], warmup: [])
        open = isQuick ? told : open.union(told)
    }

    mutating func closeRevokedTasks() { open = told }
    mutating func noteLoss() { listed = nil }
    mutating func drop() { (epoch, open, told, listed) = (0, .none, .none, nil) }
}

/// Streams groups on the same coordinator. The tests play the controller that creates topics.
extension ConsumerScenario {
    /// Without delays, and with "t" in two partitions.
    static func ofStreams(
        topics: [(String, Int32)] = [("t", 2), ("by-key", 2), ("counts", 2)],
        _ change: (inout StreamsGroupSettings) -> Void = { _ in }
    ) throws -> ConsumerScenario {
        let world = try ConsumerScenario(topics: topics) {
            ($0.streams.initialDelay, $0.streams.assignmentInterval) = (0, 0)
            change(&$0.streams)
        }
        try world.setStreamsVersion(1)
        return world
    }

    func setStreamsVersion(_ level: Int16) throws {
        try apply([.featureLevel(.with { ($0.name, $0.featureLevel) = ("streams.version", level) })]
        )
    }

    func setStandbys(_ count: Int) throws {
        var record = ConfigRecord()
        (record.resourceType, record.resourceName) = (32, "g")
        (record.name, record.value) = ("streams.num.standby.replicas", "\(count)")
        try apply([.config(record)])
    }

    func send(_ request: StreamsRequest) throws -> StreamsHeartbeatAnswer {
        let answer = try groups.ask(version: 0) { $0.streamsGroupHeartbeat(request, $1) }
        return try #require(answer.content as? StreamsHeartbeatAnswer)
    }

    /// One heartbeat. The topics that it asks for exist afterwards.
    @discardableResult func beat(
        _ client: inout StreamsClient, _ change: (inout StreamsRequest) -> Void = { _ in }
    ) throws -> ErrorCode? {
        var request = client.request
        change(&request)
        let answer = try send(request)
        client.take(answer.response)
        for topic in answer.missingTopics { try create(topic.name, topic.numPartitions) }
        return ErrorCode(rawValue: answer.response.errorCode)
    }

    func leave(_ client: inout StreamsClient) throws {
        #expect(try beat(&client) { $0.memberEpoch = -1 } == .noError)
        client.drop()
    }

    /// Lets all send heartbeats until the group is stable.
    func settle(_ clients: inout [StreamsClient]) throws {
        for _ in 0..<6 {
            for index in clients.indices {
                clients[index].closeRevokedTasks()
                #expect(try beat(&clients[index]) == .noError)
            }
        }
        #expect(try describeStreams().groupState == "Stable")
    }

    func describeStreams() throws -> StreamsGroupDescribeResponse.DescribedGroup {
        let answer = try groups.ask(version: 0) { $0.describeStreamsGroup("g", $1) }
        return try #require(answer.content as? StreamsGroupDescribeResponse.DescribedGroup)
    }

    var streamsImage: StreamsGroupImage? {
        if case .streams(let group)? = groups.shard.groups["g"] { group.image } else { nil }
    }
}
