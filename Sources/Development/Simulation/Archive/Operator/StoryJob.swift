internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// A job that consumes a batch, produces a record that names it, and commits its position, with or without
/// a transaction. Each call drives the scene until it is done.
struct StoryJob {
    /// Of its group, and its transactional id.
    static let id = "job"

    let client: StoryClient
    let input: CopyLedger.Log
    let output: CopyLedger.Log
    let isTransactional: Bool

    private var seed: ArchiveSeed { client.seed }

    /// Processes the batch at its committed position, and returns the next position.
    @discardableResult
    func step() throws(Violation) -> Int64 {
        let batch = StoredLog.Batch(
            try client.read(input, from: position(), "the job reads its input")[0])
        let producer = isTransactional ? try identify() : .none
        let mark = TransactionMark(
            .init(client: 0, number: 0), index: 0, source: .init(partition: 0, offset: batch.start))
        var builder = RecordBatchBuilder(producer: producer, isTransactional: isTransactional)
        builder.append(timestamp: seed.scene.agenda.clock.wall(), key: nil, value: mark.encoded)
        guard let bytes = try? builder.build() else { throw Violation("a batch cannot be built") }
        try client.produce(bytes, to: output, transactionalID: isTransactional ? Self.id : nil)
        if isTransactional { try commit(batch.end, as: producer) } else { try commit(batch.end) }
        return batch.end
    }

    /// Requires that the output has a committed record for each batch below the job's position.
    func requireNoSkippedInput() throws(Violation) {
        let position = try position()
        var (done, next): (Set<Int64>, Int64) = ([], 0)
        try seed.persist("the job's output is read") { () throws(Violation) in
            guard let data = try client.fetch(output, from: next, isCommitted: true),
                data.errorCode == 0, let found = try? CommittedRecords(data, from: next)
            else { return false }
            done.formUnion(found.records.compactMap(\.mark.source?.offset))
            next = found.next
            return next >= data.highWatermark
        }
        let skipped = input.batches.first { $0.start < position && !done.contains($0.start) }
        try require(
            skipped == nil,
            "the job is restored at offset \(position), and skips \(skipped?.text ?? "")")
    }

    func position() throws(Violation) -> Int64 {
        var request = OffsetFetchRequest()
        (request.groupId, request.requireStable) = (Self.id, true)
        request.topics = [.with { ($0.name, $0.partitionIndexes) = (input.topic, [0]) }]
        let response = try ask(CoordinatorTopic.offsets, request, version: 7) {
            $0.errorCode == 0 ? $0.topics.first?.partitions.first?.errorCode : $0.errorCode
        }
        return max(response.topics[0].partitions[0].committedOffset, 0)
    }

    private func identify() throws(Violation) -> RecordBatchBuilder.Producer {
        var request = InitProducerIdRequest()
        (request.transactionalId, request.transactionTimeoutMs) = (Self.id, 60_000)
        let response = try ask(CoordinatorTopic.transactions, request, version: 4) { $0.errorCode }
        return .init(
            id: ProducerID(response.producerId), epoch: ProducerEpoch(response.producerEpoch),
            baseSequence: 0)
    }

    private func commit(_ offset: Int64) throws(Violation) {
        var request = OffsetCommitRequest()
        (request.groupId, request.topics) = (Self.id, [.with { $0.name = input.topic }])
        request.topics[0].partitions = [.with { $0.committedOffset = offset }]
        try ask(CoordinatorTopic.offsets, request, version: 8) {
            $0.topics.first?.partitions.first?.errorCode
        }
    }

    private func commit(_ offset: Int64, as producer: RecordBatchBuilder.Producer) throws(Violation)
    {
        var request = TxnOffsetCommitRequest()
        (request.transactionalId, request.groupId) = (Self.id, Self.id)
        (request.producerId, request.producerEpoch) = (
            producer.id.rawValue, producer.epoch.rawValue
        )
        request.topics = [.with { $0.name = input.topic }]
        request.topics[0].partitions = [.with { $0.committedOffset = offset }]
        try ask(CoordinatorTopic.offsets, request, version: 5) {
            $0.topics.first?.partitions.first?.errorCode
        }
        var end = EndTxnRequest()
        (end.transactionalId, end.committed) = (Self.id, true)
        (end.producerId, end.producerEpoch) = (request.producerId, request.producerEpoch)
        try ask(CoordinatorTopic.transactions, end, version: 5) { $0.errorCode }
    }

    /// Asks the job's coordinator in that topic until the error code is 0.
    @discardableResult
    private func ask<Request: RequestMessage>(
        _ topic: String, _ request: Request, version: Int16, code: (Request.Response) -> Int16?
    ) throws(Violation) -> Request.Response {
        var search = FindCoordinatorRequest()
        (search.key, search.keyType) = (Self.id, topic == CoordinatorTopic.offsets ? 0 : 1)
        try seed.insist(on: search, version: 3) { $0.errorCode == 0 }
        return try seed.insist(on: request, version: version) {
            let image = seed.scene.nodes.image
            return image?.partition(coordinating: Self.id, in: topic)
                .flatMap { image?.partition($0)?.leader }
        } until: {
            code($0) == 0
        }
    }
}
