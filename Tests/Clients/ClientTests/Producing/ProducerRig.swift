import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Testing

@testable import ApusClient

/// A `ProducerMachine` with a clock of its own, and a record of its effects.
///
/// Unless a test turns that off, lookups of topic "t" and requests for an identity are answered at
/// once. Produce requests wait in `calls`.
final class ProducerRig {
    /// A batch as a broker receives it.
    struct Batch: Equatable {
        var partition: Int32 = 0
        var id: Int64 = 7
        var epoch: Int16 = 0
        var sequence: Int32
        var values: [String]
    }

    var machine: ProducerMachine
    private(set) var now = MonotonicTime(nanoseconds: 1_000_000_000)
    private(set) var wakeAt: MonotonicTime?
    var calls: [ProduceCall] = []
    var additions: [[TopicPartition]] = []
    private(set) var lookups = 0
    private(set) var resumed: [ProducerMachine.WaitID: Result<Delivery?, any Error>] = [:]
    /// By value, in the order of their completion.
    let results = Shared<[(value: String, result: Result<RecordReceipt, KafkaError>)]>([])

    /// Of each partition of "t". Empty if there is no such topic.
    var leaders: [(broker: Int32?, epoch: Int32)]
    var topicID = TopicID(high: 1, low: 1)
    var givesIdentity = true
    private var nextID: Int64 = 7

    init(
        leaders: [Int32?] = [1], transactionalID: String? = nil,
        _ change: (inout ProducerSettings) -> Void = { _ in }
    ) {
        var settings = ProducerSettings()
        settings.linger = .zero
        change(&settings)
        let files = PosixFileSystem()
        guard let cluster = try? KafkaSettings("localhost:9092").clusterConfiguration(files: files)
        else { preconditionFailure() }
        machine = ProducerMachine(
            ProducerLimits(settings, cluster, transactionalID: transactionalID, seed: 0))
        self.leaders = leaders.map { ($0, 0) }
    }

    // MARK: Inputs

    /// Returns the caller's id if it had to wait.
    @discardableResult
    func append(
        _ value: String, key: String? = nil, partition: Int? = nil, isWatchedByFlush: Bool = true
    ) throws -> ProducerMachine.WaitID? {
        let record = ProducerRecord(
            topic: "t", key: key.map { KafkaBytes($0) }, value: KafkaBytes(value),
            partition: partition.map { Int32($0) })
        let submission = ProducerMachine.Submission(
            timestamp: Timestamp(1),
            callback: { [results] result in results.change { $0.append((value, result)) } },
            isWatchedByFlush: isWatchedByFlush)
        let admission = try machine.append(record, submission) { [now] in now }
        settle()
        if case .waiting(let id) = admission { return id }
        return nil
    }

    func flush() -> ProducerMachine.WaitID {
        defer { settle() }
        return machine.flush(now: now)
    }

    func step(_ event: ProducerMachine.Event) {
        machine.step(event, now: now)
        settle()
    }

    /// Lets time pass, and fires the timer whenever it is due.
    func pass(_ milliseconds: Int64) {
        let end = now.adding(milliseconds: milliseconds)
        while let time = wakeAt, time <= end {
            (now, wakeAt) = (max(time, now), nil)
            step(.timer)
        }
        now = end
    }

    /// Replies to the oldest request.
    func reply(_ reply: ProduceReply) throws {
        try #require(!calls.isEmpty)
        step(.produced(call: calls.removeFirst().id, reply))
    }

    /// Gives every batch of the oldest request the same result.
    func answer(_ code: ErrorCode = .noError, offset: Int64 = 0, leader: (Int32, Int32)? = nil)
        throws
    {
        let call = try #require(calls.first)
        var response = Self.response(to: call) { _ in (code, offset) }
        if let (id, epoch) = leader {
            response.responses[0].partitionResponses[0].currentLeader.leaderId = id
            response.responses[0].partitionResponses[0].currentLeader.leaderEpoch = epoch
        }
        try reply(.response(response))
    }

    func loseConnection() throws {
        while !calls.isEmpty { try reply(.unanswered(Self.lost)) }
    }

    /// Has one record of partition 0 acknowledged, after which its batches are pipelined.
    func warmUp() throws {
        try append("first", partition: 0)
        try answer()
        // Past the pause between two lookups.
        pass(200)
        results.change { $0 = [] }
    }

    // MARK: Outputs

    /// The batches of the requests that wait for a reply.
    var sent: [Batch] { get throws { try calls.flatMap(Self.batches) } }

    /// Such as "a at 3", "b definite" and "c unknown".
    var outcomes: [String] {
        results.now.map { value, result in
            switch result {
            case .success(let receipt): "\(value) at \(receipt.offset ?? -1)"
            case .failure(let error): "\(value) \(error.isDefinite ? "definite" : "unknown")"
            }
        }
    }

    func error(of id: ProducerMachine.WaitID?) -> (any Error)? {
        guard let id, case .failure(let error)? = resumed[id] else { return nil }
        return error
    }

    static let lost = ClientError.connectionLost(address: "broker", reason: "it was reset")

    static func batches(of call: ProduceCall) throws -> [Batch] {
        try call.request(timeoutMilliseconds: 1).topicData.flatMap(\.partitionData).map { data in
            guard case .bytes(let bytes)? = data.records else { throw NeverHappened() }
            let batch = try RecordBatch(atFrontOf: bytes)
            try batch.validate(from: .producer)
            var records = try batch.records(decompressionLimit: 1 << 20)
            var values: [String] = []
            while let record = try records.next() { values.append(record.value?.text ?? "") }
            return Batch(
                partition: data.index, id: batch.header.producerID.rawValue,
                epoch: batch.header.producerEpoch.rawValue, sequence: batch.header.baseSequence,
                values: values)
        }
    }

    static func response(
        to call: ProduceCall, _ result: (Int) -> (code: ErrorCode, offset: Int64)
    ) -> ProduceResponse {
        var topic = ProduceResponse.TopicProduceResponse()
        topic.topicId = call.parts[0].topicID
        topic.partitionResponses = call.parts.indices.map { index in
            var part = ProduceResponse.PartitionProduceResponse()
            let (code, offset) = result(index)
            part.index = call.parts[index].partition.partition.rawValue
            (part.errorCode, part.baseOffset) = (code.rawValue, offset)
            return part
        }
        var response = ProduceResponse()
        response.responses = [topic]
        return response
    }

    /// Carries out effects until there are none.
    func settle() {
        while !machine.effects.isEmpty {
            switch machine.effects.removeFirst() {
            case .send(let call):
                // As a sender does, whether or not the test looks at the batches.
                #expect(throws: Never.self) { try call.request(timeoutMilliseconds: 1) }
                calls.append(call)
            case .wake(let time): wakeAt = time
            case .complete(let batch, let result): batch.complete(with: result)
            case .resume(let id, let result): resumed[id] = resumed[id] ?? result
            case .addPartitions(let partitions, _): additions.append(partitions)
            case .lookUp(let topics, _):
                lookups += 1
                machine.step(.metadata(topics: topics, .success(metadata)), now: now)
            case .requestIdentity:
                guard givesIdentity else { continue }
                nextID += 1
                machine.step(.identity(.success(ProducerIdentity(nextID - 1, 0))), now: now)
            }
        }
    }

    private var metadata: ClusterMetadata {
        var topic = MetadataResponse.MetadataResponseTopic()
        (topic.name, topic.topicId) = ("t", topicID)
        topic.partitions = leaders.enumerated().map { index, leader in
            var partition = MetadataResponse.MetadataResponsePartition()
            partition.partitionIndex = Int32(index)
            (partition.leaderId, partition.leaderEpoch) = (leader.broker ?? -1, leader.epoch)
            return partition
        }
        var response = MetadataResponse()
        response.topics = leaders.isEmpty ? [] : [topic]
        return ClusterMetadata(response)
    }
}

/// Numbers that depend on nothing but the seed.
struct Dice {
    private var state: UInt64

    init(seed: Int) { state = UInt64(seed) &* 0x9e37_79b9_7f4a_7c15 | 1 }

    mutating func below(_ bound: Int) -> Int {
        state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
        return Int(state >> 33) % bound
    }

    mutating func chance(_ one: Int) -> Bool { below(one) == 0 }
}
