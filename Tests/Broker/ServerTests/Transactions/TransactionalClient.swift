import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

/// A transactional producer as clients work: it finds the coordinator, and tries again after errors that
/// pass. One of the first generation names its partitions before it writes to them. One of the second
/// (KIP-890) leaves that to the brokers, and has another epoch after each transaction.
final class TransactionalClient {
    let id: String
    let timeout: Int32
    let isSecondGeneration: Bool
    /// By the node's number.
    private let connect: (Int32) throws -> TestClient
    /// Some node that is there now.
    private let anyNode: () -> Int32
    private(set) var producer = TransactionalProducerID(id: -1, epoch: -1)
    /// The last answer to a produce request, in words.
    private(set) var lastProduced = "nothing"
    private var sequences: [TopicPartition: Int32] = [:]

    struct TransactionalProducerID: Equatable {
        var id: Int64
        var epoch: Int16
    }

    init(
        _ id: String = "transactional", timeout: Int32 = 60_000, isSecondGeneration: Bool = false,
        anyNode: @escaping () -> Int32 = { 1 }, connect: @escaping (Int32) throws -> TestClient
    ) {
        self.id = id
        self.timeout = timeout
        self.isSecondGeneration = isSecondGeneration
        self.anyNode = anyNode
        self.connect = connect
    }

    private static let passing: Set<Int16> = Set(
        [
            ErrorCode.coordinatorLoadInProgress, .coordinatorNotAvailable, .notCoordinator,
            .concurrentTransactions, .unknownTopicOrPartition, .notLeaderOrFollower,
            .notEnoughReplicas, .requestTimedOut,
        ].map(\.rawValue))

    /// Asks whoever coordinates the key, until the answer is none that passes.
    private func ask<Request: RequestMessage>(
        coordinatorOf key: String, type: Int8, _ request: Request, version: Int16,
        code: (Request.Response) -> Int16
    ) throws -> Request.Response {
        var last: Request.Response?
        try eventually {
            var find = FindCoordinatorRequest()
            (find.key, find.keyType) = (key, type)
            let found = try connect(anyNode()).call(find, version: 2)
            guard found.errorCode == 0, let client = try? connect(found.nodeId) else {
                return false
            }
            let answer = try client.call(request, version: version)
            last = answer
            return !Self.passing.contains(code(answer))
        }
        return try #require(last)
    }

    /// InitProducerId. Returns the error code.
    @discardableResult func begin() throws -> Int16 {
        var request = InitProducerIdRequest()
        request.transactionalId = id
        request.transactionTimeoutMs = timeout
        let answer = try ask(coordinatorOf: id, type: 1, request, version: 4) { $0.errorCode }
        producer = TransactionalProducerID(id: answer.producerId, epoch: answer.producerEpoch)
        sequences = [:]
        return answer.errorCode
    }

    /// The requests that add a partition and a group's offsets to the transaction.
    func additions(
        of topic: String, _ partition: Int32, group: String
    ) -> (AddPartitionsToTxnRequest, AddOffsetsToTxnRequest) {
        (addition(topic, [partition]), addition(group))
    }

    private func addition(_ topic: String, _ partitions: [Int32]) -> AddPartitionsToTxnRequest {
        var entry = AddPartitionsToTxnRequest.AddPartitionsToTxnTopic()
        (entry.name, entry.partitions) = (topic, partitions)
        var request = AddPartitionsToTxnRequest()
        request.v3AndBelowTransactionalId = id
        request.v3AndBelowProducerId = producer.id
        request.v3AndBelowProducerEpoch = producer.epoch
        request.v3AndBelowTopics = [entry]
        return request
    }

    private func addition(_ group: String) -> AddOffsetsToTxnRequest {
        var addition = AddOffsetsToTxnRequest()
        (addition.transactionalId, addition.groupId) = (id, group)
        (addition.producerId, addition.producerEpoch) = (producer.id, producer.epoch)
        return addition
    }

    func add(_ topic: String, _ partitions: [Int32]) throws -> Int16 {
        let request = addition(topic, partitions)
        func code(_ answer: AddPartitionsToTxnResponse) -> Int16 {
            answer.resultsByTopicV3AndBelow.first?.resultsByPartition.first?.partitionErrorCode
                ?? -1
        }
        return code(try ask(coordinatorOf: id, type: 1, request, version: 3, code: code))
    }

    /// Adds the partition to the transaction and writes to it.
    func send(_ values: [String], to topic: String, _ partition: Int32 = 0) throws -> Int16 {
        let code = isSecondGeneration ? 0 : try add(topic, [partition])
        return code == 0 ? try produce(values, to: topic, partition) : code
    }

    /// Writes to a partition, whether or not it was added.
    func produce(_ values: [String], to topic: String, _ partition: Int32 = 0) throws -> Int16 {
        let place = TopicPartition(topic: topic, partition: PartitionIndex(partition))
        let sequence = sequences[place] ?? 0
        var code: Int16 = -1
        try eventually {
            let partitions = try connect(anyNode()).partitions(of: topic)
            guard Int(partition) < partitions.count,
                let leader = try? connect(partitions[Int(partition)].leaderId)
            else { return false }
            var builder = RecordBatchBuilder(
                producer: .init(
                    id: ProducerID(producer.id), epoch: ProducerEpoch(producer.epoch),
                    baseSequence: sequence), isTransactional: true)
            for value in values {
                builder.append(
                    timestamp: PosixClock().wall(), key: nil, value: Bytes(value))
            }
            var request = produceRequest(topic, try builder.build(), partition: partition)
            request.transactionalId = id
            let answer = try leader.call(request, version: isSecondGeneration ? 12 : 9)
            let part = answer.responses[0].partitionResponses[0]
            code = part.errorCode
            lastProduced = "error \(code) from \(place) (\(part.errorMessage ?? ""))"
            return !Self.passing.contains(code)
        }
        if code == 0 { sequences[place] = sequence + Int32(values.count) }
        return code
    }

    func sendOffset(_ offset: Int64, of topic: String, group: String) throws -> Int16 {
        if !isSecondGeneration {
            let added = try ask(coordinatorOf: id, type: 1, addition(group), version: 3) {
                $0.errorCode
            }
            if added.errorCode != 0 { return added.errorCode }
        }
        return try commitOffset(offset, of: topic, group: group)
    }

    /// Sends an offset, whether or not that was announced.
    func commitOffset(_ offset: Int64, of topic: String, group: String) throws -> Int16 {
        var partition = TxnOffsetCommitRequest.TxnOffsetCommitRequestPartition()
        partition.committedOffset = offset
        var entry = TxnOffsetCommitRequest.TxnOffsetCommitRequestTopic()
        (entry.name, entry.partitions) = (topic, [partition])
        var request = TxnOffsetCommitRequest()
        (request.transactionalId, request.groupId, request.topics) = (id, group, [entry])
        (request.producerId, request.producerEpoch) = (producer.id, producer.epoch)
        func code(_ answer: TxnOffsetCommitResponse) -> Int16 {
            answer.topics.first?.partitions.first?.errorCode ?? -1
        }
        let version: Int16 = isSecondGeneration ? 5 : 3
        return code(try ask(coordinatorOf: group, type: 0, request, version: version, code: code))
    }

    func end(commit: Bool) throws -> Int16 {
        var request = EndTxnRequest()
        (request.transactionalId, request.committed) = (id, commit)
        (request.producerId, request.producerEpoch) = (producer.id, producer.epoch)
        let version: Int16 = isSecondGeneration ? 5 : 3
        let answer = try ask(coordinatorOf: id, type: 1, request, version: version) {
            $0.errorCode
        }
        if isSecondGeneration, answer.errorCode == 0 {
            producer = TransactionalProducerID(id: answer.producerId, epoch: answer.producerEpoch)
            sequences = [:]
        }
        return answer.errorCode
    }
}

extension TestClient {
    /// The values that a consumer of committed records gets, and the offset at which it stands then.
    func committedValues(
        _ topic: String, partition: Int32 = 0
    ) throws -> (values: [String], end: Int64) {
        var request = fetchRequest(topic, from: 0, partition: partition)
        request.isolationLevel = 1
        let response = try call(request, version: 12)
        let part = try #require(response.responses.first?.partitions.first)
        guard part.errorCode == 0, case .bytes(let bytes) = part.records else { return ([], -1) }
        var open = part.abortedTransactions ?? []
        var values: [String] = []
        var batches = RecordBatches(bytes)
        var end: Int64 = 0
        while let batch = try batches.next() {
            let header = batch.header
            end = header.nextOffset.rawValue
            let producer = header.producerID.rawValue
            let place = open.firstIndex {
                $0.producerId == producer && $0.firstOffset <= header.baseOffset.rawValue
            }
            if header.attributes.isControl {
                if let place { open.remove(at: place) }
            } else if place == nil || !header.attributes.isTransactional {
                var records = try batch.records(decompressionLimit: 1 << 24)
                values += try records.rest().map { $0.value?.text ?? "" }
            }
        }
        return (values, end)
    }

    /// How far a group has read in partition 0; nil while a transaction may still change it.
    func stableOffset(of topic: String, group: String) throws -> Int64? {
        var entry = OffsetFetchRequest.OffsetFetchRequestTopics()
        (entry.name, entry.partitionIndexes) = (topic, [0])
        var asked = OffsetFetchRequest.OffsetFetchRequestGroup()
        (asked.groupId, asked.topics) = (group, [entry])
        var request = OffsetFetchRequest()
        (request.groups, request.requireStable) = ([asked], true)
        let answer = try #require(try call(request, version: 9).groups.first)
        let part = try #require(answer.topics.first?.partitions.first)
        if part.errorCode == ErrorCode.unstableOffsetCommit.rawValue { return nil }
        #expect(part.errorCode == 0)
        return part.committedOffset
    }
}
