import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol

@testable import ApusSimulation

/// Some nodes, a topic with three replicas, and calls to single nodes. Nothing goes wrong but what the scenario does.
///
/// With five nodes the replicas are on the last three, so that the others can decide whatever becomes of these.
final class ClusterField {
    static let topicName = "field"
    static let partition = TopicPartition(topic: topicName, partition: PartitionIndex(0))
    /// Milliseconds within which everything that is to happen does.
    static let patience: Int64 = 30_000

    let scene: ClusterScene
    let replicas: [Int32]
    var random: SeededRandom
    private let callers: [Caller]

    init(
        of count: Int = 3, seed: UInt64 = 1, settings: [(String, String)] = [],
        overrides: [String] = [], sabotage: Sabotage = .none
    ) throws {
        scene = try ClusterScene(
            of: count, seed: seed,
            overrides: [
                "replica.lag.time.max.ms=1000", "broker.session.timeout.ms=1000",
                "broker.heartbeat.interval.ms=200", "offsets.topic.num.partitions=1",
                NodeSettings.syncing(false),
            ] + overrides, sabotage: sabotage)
        scene.fabric.weather = .calm
        random = SeededRandom(seed: seed)
        replicas = Array(Int32(count) - 2...Int32(count))
        callers = scene.nodes.map { [scene] in Caller(scene, to: $0) }
        for node in scene.nodes { node.start() }
        try scene.within(Self.patience, "the nodes start") { scene.nodes.allSatisfy(\.isUp) }
        for caller in callers { caller.start() }
        try make(Self.topicName, settings)
        try until("all are in sync") { try partition().isr.count == 3 && scene.nodes.agree }
    }

    deinit { for caller in callers { caller.stop() } }

    private func make(_ name: String, _ settings: [(String, String)]) throws {
        let defaults = [("min.insync.replicas", "2")].filter { name, _ in
            !settings.contains { $0.0 == name }
        }
        var request = CreateTopicsRequest(
            name, partitions: -1, replicas: -1, configuration: defaults + settings)
        var assignment = CreateTopicsRequest.CreatableReplicaAssignment()
        assignment.brokerIds = replicas
        request.topics[0].assignments = [assignment]
        try until("the topic is made") {
            let code = try call(1, request, version: 5)?.topics.first?.errorCode
            return code == 0 || code == ErrorCode.topicAlreadyExists.rawValue
        }
    }

    // MARK: Nodes

    func node(_ id: Int32) -> SimulatedNode { scene.nodes[Int(id) - 1] }

    /// What the newest metadata says of the topic's partition.
    func partition() throws -> PartitionImage {
        guard let found = scene.nodes.image?.partition(Self.partition) else {
            throw Violation("there is no partition")
        }
        return found
    }

    /// Who leads; waits until somebody else does than before.
    @discardableResult
    func leader(after old: Int32? = nil) throws -> Int32 {
        var found: Int32 = -1
        try until("there is a leader other than \(old ?? -1)") {
            found = try partition().leader.rawValue
            return found >= 0 && found != old
        }
        return found
    }

    /// Nothing gets from the node to others, nor back, for a while. Clients still reach it.
    func isolate(_ id: Int32, milliseconds: Int64) {
        let fabric = scene.fabric
        for other in scene.nodes where other !== node(id) {
            fabric.close(from: node(id).host, to: other.host)
            fabric.close(from: other.host, to: node(id).host)
        }
        scene.agenda.after(milliseconds: milliseconds) { fabric.openAll() }
    }

    func start(_ ids: [Int32]) throws {
        for id in ids { node(id).start() }
        try scene.within(Self.patience, "\(ids) are up") { ids.allSatisfy { node($0).isUp } }
    }

    /// Looks now and then, with time between.
    func until(_ what: @autoclosure () -> String, _ isSo: () throws -> Bool) throws {
        let limit = scene.agenda.now.adding(milliseconds: Self.patience)
        while try !isSo() {
            if scene.agenda.now > limit { throw Violation("not in time: \(what())") }
            try scene.pass(milliseconds: 20)
        }
    }

    /// All replicas are in sync, and equal to the byte.
    func requireEqualReplicas() throws {
        try until("all are in sync") { try partition().isr.count == 3 }
        let check = ReplicaCheck(log: "\(Self.partition)")
        try scene.eventually(within: Self.patience) {
            check.difference(among: replicas.map(node))
        }
    }

    // MARK: Calls

    /// The answer of a node; nil where the connection was lost instead.
    func call<Request: RequestMessage>(
        _ id: Int32, _ request: Request, version: Int16
    ) throws -> Request.Response? {
        try callers[Int(id) - 1].call(request, version: version)
    }

    /// As `call`, and does not wait.
    func send<Request: RequestMessage>(_ request: Request, to id: Int32, version: Int16) {
        callers[Int(id) - 1].send(request, version: version)
    }

    /// A batch of records that say which they are.
    func records(
        _ numbers: Range<Int32>, producer: RecordBatchBuilder.Producer = .none,
        isTransactional: Bool = false
    ) throws -> Bytes {
        var builder = RecordBatchBuilder(producer: producer, isTransactional: isTransactional)
        for number in numbers {
            builder.append(
                timestamp: scene.agenda.clock.wall(), key: nil,
                value: RecordMark(producer: 0, number: number).encoded(padding: 0))
        }
        return try builder.build()
    }

    /// Returns the error and the base offset.
    func produce(
        _ records: Bytes, to id: Int32, acks: Int16 = -1, timeout: Int32 = 1000
    ) throws -> (code: ErrorCode?, offset: Int64)? {
        var request = ProduceRequest(records, to: Self.topicName)
        (request.acks, request.timeoutMs) = (acks, timeout)
        let answer = try call(id, request, version: 9)?.responses.first?.partitionResponses.first
        return answer.map { (ErrorCode(rawValue: $0.errorCode), $0.baseOffset) }
    }

    /// Sends the records to whoever leads, until they are acknowledged for all. Returns their offset.
    @discardableResult
    func insist(_ records: Bytes) throws -> Int64 {
        var offset: Int64 = -1
        try until("the records are acknowledged") {
            let leader = try partition().leader.rawValue
            guard leader >= 0, node(leader).isUp, let answer = try produce(records, to: leader),
                answer.code == .noError
            else { return false }
            offset = answer.offset
            return true
        }
        return offset
    }

    /// Returns the error, and the end where there is none.
    func end(at id: Int32) throws -> (code: ErrorCode?, offset: Int64)? {
        let response = try call(
            id, OffsetQuestion.end.request([Self.partition]), version: OffsetQuestion.version)
        return response?.answers.first.map { ($0.code, $0.offset) }
    }

    /// What a consumer gets from an offset on: the numbers of the records.
    func read(
        from offset: Int64 = 0, at id: Int32, waiting: Int32 = 0
    ) throws -> (code: ErrorCode?, numbers: [Int32])? {
        var part = FetchRequest.FetchPartition()
        (part.fetchOffset, part.partitionMaxBytes) = (offset, 1 << 20)
        var topic = FetchRequest.FetchTopic()
        (topic.topic, topic.partitions) = (Self.topicName, [part])
        var request = FetchRequest()
        (request.maxBytes, request.minBytes, request.maxWaitMs) = (1 << 20, 1, waiting)
        (request.sessionEpoch, request.topics) = (-1, [topic])
        guard let data = try call(id, request, version: 12)?.responses.first?.partitions.first
        else { return nil }
        guard case .bytes(let bytes)? = data.records else {
            return (.init(rawValue: data.errorCode), [])
        }
        var numbers: [Int32] = []
        var batches = RecordBatches(bytes)
        while let batch = try batches.next() {
            try batch.validate(from: .log)
            var cursor = try batch.records(decompressionLimit: 1 << 20)
            while let record = try cursor.next() {
                if record.offset.rawValue < offset { continue }
                numbers.append(RecordMark(record.value)?.number ?? -1)
            }
        }
        return (.init(rawValue: data.errorCode), numbers)
    }

    /// Waits until the leader gives exactly these records from an offset on.
    func requireRecords(
        _ numbers: some Sequence<Int32>, from offset: Int64 = 0, isCommitted: Bool = false
    ) throws {
        var found: [Int32] = []
        try until("the records are \(numbers), not \(found)") {
            let leader = try partition().leader.rawValue
            guard leader >= 0, node(leader).isUp else { return false }
            found = try readAll(from: offset, at: leader, isCommitted: isCommitted)
            return found == Array(numbers)
        }
    }

    /// Fetches until a response brings nothing, and returns the numbers of the records.
    private func readAll(from offset: Int64, at id: Int32, isCommitted: Bool) throws -> [Int32] {
        var request = FetchRequest(Self.topicName, partitions: [0], from: offset)
        request.isolationLevel = isCommitted ? 1 : 0
        guard let data = try call(id, request, version: 12)?.partition,
            case .bytes(let bytes)? = data.records
        else { return [] }
        let found = try CommittedRecords(data, from: offset)
        guard found.next > offset else { return [] }
        let shown = Set(found.offsets)
        let numbers = try LoggedRecord.all(in: bytes).filter { shown.contains($0.offset) }
            .map { RecordMark($0.value)?.number ?? -1 }
        return try numbers + readAll(from: found.next, at: id, isCommitted: isCommitted)
    }
}
