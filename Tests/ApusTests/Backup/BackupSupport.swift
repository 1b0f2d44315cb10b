internal import ApusBrokerHarness
internal import ApusClient
internal import ApusPrimitives
internal import ApusRecordFormat
import ApusTestDoubles
internal import ApusWireProtocol
internal import Glibc
internal import Synchronization
internal import Testing

@testable internal import ApusClusterBackup
@testable internal import apus

/// A transactional producer whose every request the test decides, for a cluster of one broker.
struct ScriptedProducer {
    private let cluster: Cluster
    private let id: String
    /// Whether it speaks KIP-890, and so gets a new epoch for each transaction.
    private let bumpsEpoch: Bool
    private var producer: (id: Int64, epoch: Int16) = (-1, -1)
    private var sequences: [TopicPartition: Int32] = [:]

    init(_ id: String, bumpsEpoch: Bool, _ cluster: Cluster) async throws {
        (self.id, self.bumpsEpoch, self.cluster) = (id, bumpsEpoch, cluster)
        var find = FindCoordinatorRequest()
        (find.coordinatorKeys, find.keyType) = ([id], 1)
        _ = try await ask(find) { $0.coordinators[0].errorCode }
        var request = InitProducerIdRequest()
        (request.transactionalId, request.transactionTimeoutMs) = (id, 900_000)
        let response = try await ask(request) { $0.errorCode }
        producer = (response.producerId, response.producerEpoch)
    }

    private func ask<Request: RequestMessage>(
        _ request: Request, version: Int16 = .max, code: (Request.Response) -> Int16
    ) async throws -> Request.Response {
        let any = TopicPartition(topic: "a", partition: PartitionIndex(0))
        while true {
            let response = try await cluster.callLeader(of: any, request, atMost: version)
            guard let error = ClientError.refusal(code(response), of: "\(Request.self)") else {
                return response
            }
            guard error.code == .concurrentTransactions || error.code?.isRetriable == true else {
                throw error
            }
            await cluster.pause(milliseconds: 1)
        }
    }

    mutating func send(_ value: String, to name: String, _ index: Int32 = 0) async throws {
        if !bumpsEpoch {
            var topic = AddPartitionsToTxnRequest.AddPartitionsToTxnTopic()
            (topic.name, topic.partitions) = (name, [index])
            var request = AddPartitionsToTxnRequest()
            (request.v3AndBelowTransactionalId, request.v3AndBelowTopics) = (id, [topic])
            (request.v3AndBelowProducerId, request.v3AndBelowProducerEpoch) = producer
            _ = try await ask(request, version: 3) {
                $0.resultsByTopicV3AndBelow[0].resultsByPartition[0].partitionErrorCode
            }
        }
        let partition = TopicPartition(topic: name, partition: PartitionIndex(index))
        var builder = RecordBatchBuilder(
            producer: .init(
                id: ProducerID(producer.id), epoch: ProducerEpoch(producer.epoch),
                baseSequence: sequences[partition] ?? 0), isTransactional: true)
        builder.append(timestamp: cluster.clock.wall(), key: nil, value: Bytes(value))
        var data = ProduceRequest.PartitionProduceData()
        (data.index, data.records) = (index, .bytes(try builder.build()))
        var topic = ProduceRequest.TopicProduceData()
        (topic.name, topic.partitionData) = (name, [data])
        var request = ProduceRequest()
        (request.transactionalId, request.acks, request.timeoutMs) = (id, -1, 600_000)
        request.topicData = [topic]
        _ = try await ask(request, version: bumpsEpoch ? 12 : 11) {
            $0.responses[0].partitionResponses[0].errorCode
        }
        sequences[partition, default: 0] += 1
    }

    /// Commits an offset of partition 0 for the group that has the producer's name.
    func commit(_ offset: Int64, of name: String) async throws {
        var find = FindCoordinatorRequest()
        find.coordinatorKeys = [id]
        _ = try await ask(find) { $0.coordinators[0].errorCode }
        if !bumpsEpoch {
            var request = AddOffsetsToTxnRequest()
            (request.transactionalId, request.groupId) = (id, id)
            (request.producerId, request.producerEpoch) = producer
            _ = try await ask(request) { $0.errorCode }
        }
        var part = TxnOffsetCommitRequest.TxnOffsetCommitRequestPartition()
        (part.committedOffset, part.committedMetadata) = (offset, "at \(offset)")
        var topic = TxnOffsetCommitRequest.TxnOffsetCommitRequestTopic()
        (topic.name, topic.partitions) = (name, [part])
        var request = TxnOffsetCommitRequest()
        (request.transactionalId, request.groupId, request.topics) = (id, id, [topic])
        (request.producerId, request.producerEpoch) = producer
        _ = try await ask(request, version: bumpsEpoch ? 5 : 4) {
            $0.topics[0].partitions[0].errorCode
        }
    }

    mutating func end(commits: Bool = true) async throws {
        var request = EndTxnRequest()
        (request.transactionalId, request.committed) = (id, commits)
        (request.producerId, request.producerEpoch) = producer
        let response = try await ask(request, version: bumpsEpoch ? 5 : 4) { $0.errorCode }
        if bumpsEpoch {
            (producer, sequences) = ((response.producerId, response.producerEpoch), [:])
        }
    }
}

/// Fails the file operations that a test's rule picks, as a full disk does.
final class FailingFiles: FileFaults {
    private let calls = Mutex<[String]>([])
    private let fails: @Sendable (_ calls: [String]) -> Bool

    /// - Parameter fails: is given the calls so far, such as "write /a/b". The last is to be decided.
    init(_ fails: @escaping @Sendable (_ calls: [String]) -> Bool) { self.fails = fails }

    var history: [String] { calls.withLock { $0 } }

    private func check(_ operation: String, _ path: String) throws(FileError) {
        calls.withLock { $0.append("\(operation) \(path)") }
        if fails(history) { throw FileError(operation: operation, path: path, code: ENOSPC) }
    }

    func before(_ call: FileCall, _ path: String) throws(FileError) {
        switch call {
        case .open(let mode): if mode == .replace { try check("create", path) }
        case .rename(let target): try check("rename", target)
        case .remove: try check("remove", path)
        case .read: try check("read", path)
        case .truncate: try check("truncate", path)
        case .synchronize, .synchronizeDirectory: try check("sync", path)
        case .createDirectory: break
        }
    }

    /// A write counts as two calls: it can fail at its start, or halfway.
    func write(_ chunks: [Bytes], at position: Int, to file: any File) throws(FileError) {
        try check("write", file.path)
        try file.write(chunks.prefix(1).map { $0.slice(0..<$0.count / 2) }, at: position)
        try check("write", file.path)
        try file.write(chunks, at: position)
    }

    func capacity(_: String) -> (total: Int, free: Int)? { (0, 0) }
    var skipsSyncs: Bool { true }
}

extension Desk {
    /// With small internal topics, and an authorizer that lets the tests do everything.
    static func forBackups(_ settings: [String] = []) throws -> Desk {
        try Desk(
            [
                "transaction.state.log.num.partitions=1",
                "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                "super.users=User:ANONYMOUS",
            ] + settings)
    }

    func run(_ line: String, files: FailingFiles) async -> Outcome {
        await run(line) {
            $0 = Shell(
                files: FaultyFileSystem(files), input: $0.input, output: $0.output,
                errors: $0.errors,
                workingDirectory: "/", bootstrapServers: $0.bootstrapServers)
        }
    }

    func withCluster<Value>(_ body: (Cluster) async throws -> Value) async throws -> Value {
        let cluster = try Cluster.of(broker)
        let value = try await body(cluster)
        await cluster.close()
        return value
    }

    func offsets(of group: String) async throws -> [String: CommittedOffset] {
        let offsets = try await withCluster { try await Admin($0).committedOffsets(of: group) }
        return Dictionary(uniqueKeysWithValues: offsets.map { ("\($0.key)", $0.value) })
    }
}

/// The number of records that `restore --check` finds; nil if it refuses the backup.
func checkedRecords(in path: String, _ options: String...) async throws -> Int? {
    let arguments = ["restore", path, "--check", "--json"] + options
    return try await apus(arguments, at: TestBroker.nobody).objects().first?["records"] as? Int
}

/// The topics of `restore --list`. Those of a kept copy have its number in front.
func listed(_ path: String) async throws -> [String] {
    try await apus("restore", path, "--list", "--json", at: TestBroker.nobody).objects().map {
        (($0["kept"] as? Int).map { "\($0) " } ?? "") + ($0["topic"] as? String ?? "")
    }
}

/// The files in and below a directory, by their paths.
func contents(of path: String) throws -> [String: Bytes] {
    let files = PosixFileSystem()
    var found: [String: Bytes] = [:]
    for child in try files.list(path).map({ "\(path)/\($0)" }) {
        if try files.attributes(child)?.kind == .directory {
            found.merge(try contents(of: child)) { $1 }
        } else {
            found[child] = try files.readAll(child, limit: 1 << 30)
        }
    }
    return found
}
