package import ApusPrimitives
package import ApusRecordFormat

/// A log's producers as of an earlier offset, which batches move on one by one.
package struct ProducerReplay: Sendable {
    private var table: ProducerTable
    /// Ticks with each batch, so that the producers that wrote last are kept at the limit.
    private var clock = Timestamp(0)

    /// - Parameter snapshot: in the format of `ProducerSnapshot`; nil for no producers.
    package init(snapshot: Bytes?, limit: Int) throws(DecodeError) {
        self.init(limit: limit)
        if let snapshot { table.restore(try ProducerSnapshot.decode(snapshot), now: clock) }
    }

    init(limit: Int) { table = ProducerTable(limit: limit, memory: MemoryAllowance(limit: .max)) }

    /// Applies the next batch. Returns the transaction that it aborts, if any.
    package mutating func note(_ batch: RecordBatch) -> AbortedTransaction? {
        guard batch.header.hasProducerID else { return nil }
        clock.rawValue += 1
        guard batch.header.attributes.isControl else {
            table.note(batch.header, now: clock)
            return nil
        }
        return table.noteEnd(
            batch.header, try? TransactionMarker(in: batch), highWatermark: nil, now: clock)
    }

    /// The producers that have an open transaction or satisfy `isKept`.
    func snapshot(keeping isKept: (ProducerID) -> Bool) -> Bytes {
        ProducerSnapshot.encode(table.sorted.filter { $1.transactionStart != nil || isKept($0) })
    }
}
