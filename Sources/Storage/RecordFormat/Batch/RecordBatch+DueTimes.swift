package import ApusPrimitives

extension RecordBatch {
    /// Visits the records that have a due time, and those that are only for another share group, in order.
    /// A due time that cannot be read counts as none.
    ///
    /// - Parameters:
    ///   - content: the batch's own.
    ///   - topic: the batch's. A worker may pass a record on with all its headers, so an address in another one counts as none.
    ///   - visit: gets nil for a record that is not for `group`.
    package func forEachDueTime(
        in content: Bytes, for group: String, of topic: String,
        _ visit: (Offset, Timestamp?) -> Void
    ) throws(BatchError) {
        // The reader checks each field against the memory, which does not outlive the closure.
        try unsafe content.withUnsafeBytes { memory throws(BatchError) in
            var reader = unsafe FieldReader(memory)
            var lastDelta = -1
            for index in 0..<max(Int(header.recordCount), 0) {
                let record = try RecordFields(of: index, from: &reader)
                guard record.mayHaveQueueHeaders, record.offsetDelta > lastDelta,
                    record.offsetDelta <= Int(header.lastOffsetDelta)
                else { continue }
                lastDelta = record.offsetDelta
                let offset = header.baseOffset.advanced(by: Int64(lastDelta))
                let terms = unsafe QueueTerms(of: record, in: memory)
                if let name = terms.onlyFor,
                    unsafe memory[name].starts(with: QueueHeaders.address(of: "", in: topic).utf8),
                    unsafe !memory[name].elementsEqual(
                        QueueHeaders.address(of: group, in: topic).utf8)
                {
                    visit(offset, nil)
                } else if let due = terms.due, due != .none {
                    visit(offset, due)
                }
            }
        }
    }
}
