import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Testing

@testable import ApusClient

/// A `ConsumerMachine` on a virtual clock. Metadata and the coordinator's address (broker 9) arrive at
/// once. Requests wait in `calls` until the test responds, and hooks until it lets them return.
final class ConsumerRig {
    struct Hook: Equatable {
        let step: RebalanceStep
        let partitions: [Int32]
    }

    var machine: ConsumerMachine
    private(set) var now = MonotonicTime(nanoseconds: 0)
    /// The leaders of topic t; empty if it does not exist.
    var leaders: [Int32]
    var leaderEpoch: Int32
    var topicID: TopicID
    var holdsHooks = false
    private(set) var calls: [BrokerCall] = []
    private(set) var hooks: [Hook] = []
    private(set) var losses: [DataLoss] = []
    /// By waiter; nil for success.
    private(set) var commits: [Int: KafkaError.Kind?] = [:]
    private(set) var metadataRequests = 0
    private var wake: MonotonicTime?

    private init(
        _ machine: ConsumerMachine, leaders: [Int32], topicID: TopicID? = nil,
        leaderEpoch: Int32 = 0
    ) {
        (self.machine, self.leaders, self.leaderEpoch) = (machine, leaders, leaderEpoch)
        self.topicID = topicID ?? TopicID(high: 7, low: 1)
        settle()
    }

    /// Reads all partitions from offset 0, without a group.
    convenience init(
        reading leaders: [Int32], until: ReadEnd = .never, topicID: TopicID? = nil,
        leaderEpoch: Int32 = 0,
        _ change: (inout ConsumerSettings) -> Void = { _ in }
    ) {
        var settings = ConsumerSettings()
        change(&settings)
        let starts = leaders.indices.map { (TopicPartition("t", Int32($0)), ReadStart.offset(0)) }
        self.init(
            ConsumerMachine(
                Dictionary(uniqueKeysWithValues: starts), following: ["t"], until: until, settings),
            leaders: leaders, topicID: topicID, leaderEpoch: leaderEpoch)
    }

    /// A member of group g that has not joined yet. Broker 1 leads all partitions.
    convenience init(member partitions: Int, _ change: (inout ConsumerSettings) -> Void = { _ in })
    {
        var settings = ConsumerSettings()
        change(&settings)
        self.init(
            ConsumerMachine(group: "g", memberID: "m", .topics(["t"]), until: .never, settings),
            leaders: Array(repeating: 1, count: partitions))
    }

    // MARK: Stepping

    func settle() {
        while true {
            wake = machine.advance(now: now)
            let effects = machine.effects
            machine.effects = []
            if effects.isEmpty { return }
            for effect in effects { carryOut(effect) }
        }
    }

    private func carryOut(_ effect: ConsumerEffect) {
        switch effect {
        case .loadMetadata:
            metadataRequests += 1
            let metadata = ClusterMetadata.topicT(topicID, leaders: leaders, epoch: leaderEpoch)
            machine.handle(.metadata(.success(metadata)), now: now)
        case .findCoordinator: machine.handle(.coordinator(.success(BrokerID(9))), now: now)
        case .call(let call): calls.append(call)
        case .runHook(let step, let partitions):
            hooks.append(Hook(step: step, partitions: partitions.map(\.partition.rawValue)))
            if !holdsHooks { machine.handle(.hookReturned, now: now) }
        case .commitEnded(let waiter, let failure):
            commits[waiter] = .some(failure.map { KafkaError($0).kind })
        case .commitFailed: break
        case .dataLost(let loss): losses.append(loss)
        }
    }

    /// Lets time pass. The machine is woken only when it has asked to be.
    func wait(_ milliseconds: Int64) {
        let end = now.adding(milliseconds: milliseconds)
        while let time = wake, time <= end {
            now = time
            settle()
        }
        now = end
    }

    func perform(_ call: (inout ConsumerMachine) throws -> Void) rethrows {
        try call(&machine)
        settle()
    }

    func refreshMetadata() {
        perform { $0.catalog.isStale = true }
        wait(50)
    }

    func returnFromHook() { perform { $0.handle(.hookReturned, now: now) } }

    /// Asks as the loop does, and returns "partition@offset" for each record.
    @discardableResult
    func poll(_ limit: Int = 100) throws -> [String] {
        var needsAdvance = false
        defer { if needsAdvance { settle() } }
        do throws(ConsumerFailure) {
            try machine.ask(needsAdvance: &needsAdvance)
            return try machine.takeBatch(limit: limit, needsAdvance: &needsAdvance).map {
                "\($0.batch.partition.partition)@\($0.place.offset)"
            }
        } catch {
            throw KafkaError(error)
        }
    }

    func commit(_ offset: Int64, waiter: Int) throws {
        try perform {
            try $0.commit([TopicPartition("t", 0): GroupOffset(offset)], waiter: waiter, now: now)
        }
    }

    // MARK: Requests

    func has<Request: RequestMessage>(_: Request.Type) -> Bool {
        calls.contains { $0.request is Request }
    }

    func pending<Request: RequestMessage>(
        _: Request.Type, at broker: Int32? = nil, sourceLocation: SourceLocation = #_sourceLocation
    ) throws -> Request {
        let call = calls.first { $0.request is Request && $0.isAt(broker) }
        return try #require(call?.request as? Request, sourceLocation: sourceLocation)
    }

    /// Responds to the oldest request of a type, and returns it.
    @discardableResult
    func respond<Request: RequestMessage>(
        to _: Request.Type, at broker: Int32? = nil, failure: ClientError? = nil,
        sourceLocation: SourceLocation = #_sourceLocation,
        _ fill: (Request, inout Request.Response) throws -> Void = { _, _ in }
    ) throws -> Request {
        let request = try pending(Request.self, at: broker, sourceLocation: sourceLocation)
        let index = calls.firstIndex { $0.request is Request && $0.isAt(broker) } ?? 0
        let call = calls.remove(at: index)
        var response = Request.Response()
        try fill(request, &response)
        let outcome: BrokerCall.Outcome = failure.map { .failure($0) } ?? .success(response)
        perform { $0.handle(.response(call.purpose, outcome), now: now) }
        return request
    }

    /// Responds within session 5, and waits out the pause that follows an empty response.
    @discardableResult
    func fetched(
        _ parts: FetchResponse.PartitionData..., from broker: Int32? = nil,
        error: ErrorCode = .noError, sourceLocation: SourceLocation = #_sourceLocation
    ) throws -> FetchRequest {
        defer { wait(20) }
        return try respond(to: FetchRequest.self, at: broker, sourceLocation: sourceLocation) {
            var topic = FetchResponse.FetchableTopicResponse()
            (topic.topicId, topic.partitions) = (topicID, parts)
            ($1.sessionId, $1.errorCode, $1.responses) = (5, error.rawValue, [topic])
        }
    }

    /// Gives the same offset for every partition, and returns the time that was asked for.
    @discardableResult
    func lookedUp(_ offset: Int64) throws -> Int64? {
        try respond(to: ListOffsetsRequest.self) { request, response in
            var topic = ListOffsetsResponse.ListOffsetsTopicResponse()
            topic.name = "t"
            topic.partitions = request.topics[0].partitions.map { asked in
                var part = ListOffsetsResponse.ListOffsetsPartitionResponse()
                (part.partitionIndex, part.offset) = (asked.partitionIndex, offset)
                return part
            }
            response.topics = [topic]
        }.topics.first?.partitions.first?.timestamp
    }

    /// Gives the same committed offset for every partition.
    @discardableResult
    func foundCommitted(_ offset: Int64, epoch: Int32 = -1, error: ErrorCode = .noError) throws
        -> OffsetFetchRequest
    {
        try respond(to: OffsetFetchRequest.self) { request, response in
            var topic = OffsetFetchResponse.OffsetFetchResponseTopics()
            topic.name = "t"
            topic.partitions = (request.topics?[0].partitionIndexes ?? []).map { index in
                var part = OffsetFetchResponse.OffsetFetchResponsePartitions()
                (part.partitionIndex, part.committedOffset) = (index, offset)
                (part.committedLeaderEpoch, part.errorCode) = (epoch, error.rawValue)
                return part
            }
            var group = OffsetFetchResponse.OffsetFetchResponseGroup()
            group.topics = [topic]
            response.groups = [group]
        }
    }

    /// Responds to a commit, and returns its offsets by partition.
    @discardableResult
    func committed(_ error: ErrorCode = .noError) throws -> [Int32: Int64] {
        let request = try respond(to: OffsetCommitRequest.self) { request, response in
            var topic = OffsetCommitResponse.OffsetCommitResponseTopic()
            topic.name = "t"
            topic.partitions = request.topics[0].partitions.map { asked in
                var part = OffsetCommitResponse.OffsetCommitResponsePartition()
                (part.partitionIndex, part.errorCode) = (asked.partitionIndex, error.rawValue)
                return part
            }
            response.topics = [topic]
        }
        return Dictionary(
            uniqueKeysWithValues: request.topics[0].partitions.map {
                ($0.partitionIndex, $0.committedOffset)
            })
    }

    /// Responds to a heartbeat of KIP-848, with an interval of one second.
    @discardableResult
    func heartbeat(
        epoch: Int32 = 1, assigning partitions: [Int32]? = nil, error: ErrorCode = .noError
    ) throws -> ConsumerGroupHeartbeatRequest {
        try respond(to: ConsumerGroupHeartbeatRequest.self) { _, response in
            (response.memberEpoch, response.heartbeatIntervalMs) = (epoch, 1000)
            response.errorCode = error.rawValue
            guard let partitions else { return }
            var topic = ConsumerGroupHeartbeatResponse.TopicPartitions()
            (topic.topicId, topic.partitions) = (topicID, partitions)
            response.assignment = ConsumerGroupHeartbeatResponse.Assignment()
            response.assignment?.topicPartitions = [topic]
        }
    }

    /// Completes a join and a sync of the classic protocol, with another member as the leader.
    @discardableResult
    func synced(generation: Int32, _ partitions: [Int32]) throws -> JoinGroupRequest {
        let join = try respond(to: JoinGroupRequest.self) { _, response in
            (response.memberId, response.leader, response.generationId) = ("m", "other", generation)
        }
        try respond(to: SyncGroupRequest.self) { _, response in
            response.assignment = ConsumerProtocol.encode(
                partitions.map { TopicPartition("t", $0) })
        }
        return join
    }

    /// A member by KIP-848 that owns all partitions, and has fetched offsets 0 to 2 of each.
    static func reading(
        partitions: Int32 = 1, _ change: (inout ConsumerSettings) -> Void = { _ in }
    ) throws -> ConsumerRig {
        let rig = ConsumerRig(member: Int(partitions), change)
        try rig.heartbeat(assigning: Array(0..<partitions))
        try rig.heartbeat()
        try rig.foundCommitted(0)
        try rig.fetched(.records(0..<3), .records(0..<3, of: 1))
        return rig
    }
}

extension ClusterMetadata {
    /// Without leaders, the topic does not exist.
    static func topicT(_ topicID: TopicID, leaders: [Int32], epoch: Int32 = 0) -> Self {
        var topic = MetadataResponse.MetadataResponseTopic()
        (topic.name, topic.topicId) = ("t", topicID)
        if leaders.isEmpty { topic.errorCode = ErrorCode.unknownTopicOrPartition.rawValue }
        topic.partitions = leaders.enumerated().map { index, leader in
            var partition = MetadataResponse.MetadataResponsePartition()
            partition.partitionIndex = Int32(index)
            (partition.leaderId, partition.leaderEpoch) = (leader, epoch)
            return partition
        }
        var response = MetadataResponse()
        response.topics = [topic]
        return ClusterMetadata(response)
    }
}

extension BrokerCall {
    fileprivate func isAt(_ id: Int32?) -> Bool { id == nil || id == broker.rawValue }
}

extension FetchResponse.PartitionData {
    /// One batch, of a log that ends at offset 100.
    static func records(_ offsets: Range<Int64>, of partition: Int32 = 0, epoch: Int32 = 0) throws
        -> Self
    {
        var builder = RecordBatchBuilder()
        for _ in offsets { builder.append(timestamp: Timestamp(1), key: nil, value: Bytes("v")) }
        var batch = try RecordBatch(atFrontOf: try builder.build())
        batch.stamp(baseOffset: Offset(offsets.lowerBound), leaderEpoch: LeaderEpoch(epoch))
        var part = Self()
        (part.partitionIndex, part.highWatermark, part.records) = (
            partition, 100, .bytes(batch.bytes)
        )
        return part
    }

    static func error(_ code: ErrorCode, of partition: Int32 = 0) -> Self {
        var part = Self()
        (part.partitionIndex, part.errorCode) = (partition, code.rawValue)
        return part
    }
}

extension FetchRequest {
    /// "partition@offset" for each partition that it lists.
    var listed: [String] {
        topics.flatMap(\.partitions).map { "\($0.partition)@\($0.fetchOffset)" }
    }
}
