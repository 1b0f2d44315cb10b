package import ApusPrimitives

/// Which batches of one fetch belong to transactions that were aborted (KIP-98).
///
/// Invariant: a producer is in `open` from the first offset of its aborted transaction until the
/// marker that ends it.
package struct AbortedTransactions: Sendable {
    /// In the order of first offsets.
    private var coming: ArraySlice<(producer: ProducerID, first: Offset)>
    private var open: Set<ProducerID> = []

    /// - Parameter listed: in any order; empty for `read_uncommitted`.
    package init(_ listed: [(producer: ProducerID, first: Offset)]) {
        coming = listed.sorted { $0.first < $1.first }[...]
    }

    /// Whether the batch's records are to be shown. Batches come in their order.
    package mutating func admits(_ batch: RecordBatch) throws(BatchError) -> Bool {
        let header = batch.header
        while let next = coming.first, next.first <= header.lastOffset {
            open.insert(next.producer)
            coming.removeFirst()
        }
        if header.attributes.isControl {
            if open.contains(header.producerID), try Self.isAbort(batch) {
                open.remove(header.producerID)
            }
            return false
        }
        return !(header.attributes.isTransactional && open.contains(header.producerID))
    }

    private static func isAbort(_ batch: RecordBatch) throws(BatchError) -> Bool {
        // Compaction may have emptied a marker. Its transaction's records are gone then, too.
        if batch.header.recordCount == 0 { return true }
        var records = try batch.records(decompressionLimit: 1 << 20)
        guard let record = try records.next(), let control = try? ControlRecord(record) else {
            return false
        }
        if case .endTransaction(.abort, _) = control { return true }
        return false
    }
}
