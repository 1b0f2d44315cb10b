import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol

@testable import ApusSimulation

/// One instance of a transactional producer of a `ClusterField`. It lacks KIP-890, so all its transactions have one epoch.
///
/// Each call retries as a client does, and returns whether it succeeded.
final class FieldTransactor {
    /// For the brokers.
    static let settings = ["transaction.state.log.num.partitions=1"]
    static let stateLog = "__transaction_state-0"
    private static let id = "field-transactor"

    private let field: ClusterField
    private(set) var producer = RecordBatchBuilder.Producer.none

    init(_ field: ClusterField) throws {
        self.field = field
        var request = InitProducerIdRequest()
        (request.transactionalId, request.transactionTimeoutMs) = (Self.id, 600_000)
        let succeeded = try ask(coordinator, request, version: 4) { response in
            producer = .init(
                id: ProducerID(response.producerId), epoch: ProducerEpoch(response.producerEpoch),
                baseSequence: 0)
            return response.errorCode
        }
        if !succeeded { throw Violation("InitProducerId fails") }
    }

    /// Writes one record, which may begin a transaction.
    func write(_ number: Int32) throws -> Bool {
        guard try addPartition() else { return false }
        let records = try field.records(
            number..<number + 1, producer: producer, isTransactional: true)
        var request = ProduceRequest(records, to: ClusterField.topicName)
        request.transactionalId = Self.id
        producer.baseSequence += 1
        let leader = { try self.field.leader() }
        return try ask(leader, request, version: 9) {
            $0.responses.first?.partitionResponses.first?.errorCode
        }
    }

    func addPartition() throws -> Bool {
        var request = AddPartitionsToTxnRequest()
        request.v3AndBelowTransactionalId = Self.id
        request.v3AndBelowProducerId = producer.id.rawValue
        request.v3AndBelowProducerEpoch = producer.epoch.rawValue
        request.v3AndBelowTopics = [
            .with { ($0.name, $0.partitions) = (ClusterField.topicName, [0]) }
        ]
        return try ask(coordinator, request, version: 3) {
            $0.resultsByTopicV3AndBelow.first?.resultsByPartition.first?.partitionErrorCode
        }
    }

    func end(commit: Bool) throws -> Bool {
        var request = EndTxnRequest()
        (request.transactionalId, request.committed) = (Self.id, commit)
        (request.producerId, request.producerEpoch) = (
            producer.id.rawValue, producer.epoch.rawValue
        )
        return try ask(coordinator, request, version: 3) { $0.errorCode }
    }

    private func coordinator() throws -> Int32 {
        guard let asked = field.scene.nodes.first(where: \.isUp) else { return -1 }
        var request = FindCoordinatorRequest()
        (request.key, request.keyType) = (Self.id, 1)
        return try field.call(Int32(asked.id), request, version: 3)?.nodeId ?? -1
    }

    private func ask<Request: RequestMessage>(
        _ addressee: () throws -> Int32, _ request: Request, version: Int16,
        code: (Request.Response) -> Int16?
    ) throws -> Bool {
        var error: ErrorCode?
        try field.until("\(Request.apiKey) ends, not with \(error.map { "\($0)" } ?? "silence")") {
            let id = try addressee()
            guard id > 0, field.node(id).isUp,
                let response = try field.call(id, request, version: version)
            else { return false }
            error = code(response).flatMap { ErrorCode(rawValue: $0) }
            return error?.mayHaveMoved == false && error != .concurrentTransactions
        }
        return error == .noError
    }
}
