internal import ApusClient
internal import ApusClusterBackup
internal import ApusPrimitives
internal import ApusRecordFormat

/// The committed records after a partition's last stable offset, which no consumer gets while a
/// transaction is open there.
///
/// A record is committed if it has no transaction, or if its commit marker comes before the end. A
/// first pass finds the markers, and a second returns the records.
struct HiddenRecords {
    let partition: TopicPartition
    private let start: Offset
    private var read: BatchRead
    /// Counts the open transactions as aborted.
    private var unwanted: AbortedTransactions

    /// - Parameter end: a high watermark that was asked for after the last stable offset. An earlier one
    ///   could lack the marker of a transaction that begins before `start`.
    init(_ partition: TopicPartition, from start: Offset, to end: Offset, _ cluster: Cluster)
        async throws
    {
        var survey = BatchRead(partition, from: start, to: end, readsCommitted: false, cluster)
        var open: [ProducerID: Offset] = [:]
        var aborted: [(producer: ProducerID, first: Offset)] = []
        var committedEnd = start
        while let batch = try await survey.next() {
            let header = batch.header
            if header.attributes.isControl {
                guard let first = open.removeValue(forKey: header.producerID) else { continue }
                guard try Self.isCommit(batch) else {
                    aborted.append((header.producerID, first))
                    continue
                }
            } else if header.attributes.isTransactional {
                open[header.producerID] = open[header.producerID] ?? header.baseOffset
                continue
            }
            committedEnd = header.nextOffset
        }
        self.partition = partition
        self.start = start
        read = BatchRead(partition, from: start, to: committedEnd, readsCommitted: false, cluster)
        unwanted = AbortedTransactions(aborted + open.map { (producer: $0.key, first: $0.value) })
    }

    /// The records of the next batch. Never empty, and nil at the end.
    nonisolated(nonsending) mutating func next() async throws -> [Record]? {
        while let batch = try await read.next() {
            guard try unwanted.admits(batch) else { continue }
            var (records, found) = (try batch.records(decompressionLimit: 1 << 30), [Record]())
            while let record = try records.next() {
                if record.offset >= start { found.append(record) }
            }
            if !found.isEmpty { return found }
        }
        return nil
    }

    private static func isCommit(_ marker: RecordBatch) throws -> Bool {
        var records = try marker.records(decompressionLimit: 1 << 20)
        guard let record = try records.next(),
            case .endTransaction(.commit, _)? = try? ControlRecord(record)
        else { return false }
        return true
    }
}
