internal import ApusClient
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Writes the records of one partition that the cluster does not have yet.
///
/// Each batch of the backup becomes one batch, because a share group acquires whole ones. A batch's sequence
/// number is its offset. So a repeated batch is dropped, and a record from another producer is noticed.
struct PartitionRestore: Sendable {
    let partition: TopicPartition
    let topicID: TopicID
    /// The offsets that the partition has now.
    let existing: Range<Offset>
    let producer: ProducerID
    let plan: BackupRestorePlan
    let cluster: Cluster

    /// As many as a broker remembers of a producer.
    private static let batchesInFlight = 5

    private var foreignRecords: BackupFailure {
        BackupFailure(
            "another client has changed \(partition) during the restore, or a power cut has; stop that client, delete topic "
                + "\"\(partition.topic)\", and run the restore again")
    }

    func run() async throws {
        let count = Offset(plan.counts[partition] ?? 0)
        guard existing.upperBound <= count, try await endsWithRestoredBatch() else {
            throw foreignRecords
        }
        if existing.upperBound == count { return }
        guard existing.lowerBound == .zero else { throw foreignRecords }
        var stored = StoredRecords(plan.backup[partition], in: plan.directory)
        var offset = Offset.zero
        var waiting: [(batch: Bytes, offset: Offset)] = []
        while let codec = try stored.nextBatch() {
            var builder = RecordBatchBuilder(
                compression: codec,
                producer: .init(
                    id: producer, epoch: ProducerEpoch(0), baseSequence: offset.sequence))
            while let record = try stored.nextRecord() {
                builder.append(
                    timestamp: record.timestamp, key: record.key, value: record.value,
                    headers: record.headers)
            }
            let next = offset.advanced(by: Int64(builder.recordCount))
            if next > max(offset, existing.upperBound) {
                waiting.append((try builder.build(), offset))
                // The first batch goes alone, because an unknown producer may start at any sequence number.
                if offset == existing.upperBound || waiting.count == Self.batchesInFlight {
                    try await write(exchange(&waiting, with: []))
                }
            }
            offset = next
        }
        try await write(waiting)
    }

    private func write(_ batches: [(batch: Bytes, offset: Offset)]) async throws {
        try Task.checkCancellation()
        if batches.isEmpty { return }
        let offsets = try await cluster.produce(batches.map(\.batch), to: partition)
        guard offsets == batches.map(\.offset) else { throw foreignRecords }
    }

    private func endsWithRestoredBatch() async throws -> Bool {
        if existing.isEmpty { return true }
        let last = Cluster.FetchPosition(
            partition: partition, topicID: topicID, offset: existing.upperBound.advanced(by: -1))
        let header = try await cluster.untilSettled {
            let data = try await cluster.fetch([last])[partition]
            if let error = ClientError.refusal(data?.errorCode ?? 0, of: "partition \(partition)") {
                throw error
            }
            var batches = data?.batches
            guard let batch = try batches?.next() else {
                // A new leader or a quota can leave a response empty.
                throw ClientError.refused(
                    .init("partition \(partition)", code: ErrorCode.offsetNotAvailable.rawValue))
            }
            return batch.header
        }
        return header.producerID == producer && header.baseSequence == header.baseOffset.sequence
    }
}

extension Offset {
    /// Sequence numbers wrap at 2^31.
    fileprivate var sequence: Int32 { Int32(truncatingIfNeeded: rawValue) & .max }
}
