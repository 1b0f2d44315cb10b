package import ApusPrimitives

/// What a topic asks of a producer's records, beyond that they can be read.
package struct RecordRules: Sendable {
    /// The least and the greatest timestamp that a record may have.
    package var earliest = Timestamp(.min)
    package var latest = Timestamp(.max)
    /// Whether each record must have a key, as in a compacted topic.
    package var requiresKeys = false
    /// A due time counts from `now`, and must lie within the milliseconds that records stay; -1 for ever.
    package var now = Timestamp(0)
    package var lifetime: Int64 = -1
    /// The wait counts from the record's timestamp if that is earlier, because retention does.
    package var waitsFromTimestamp = false

    package init() {}

    /// Whether a record may have this timestamp; it may always have none.
    package func allows(_ timestamp: Timestamp) -> Bool {
        timestamp >= earliest && timestamp <= latest || timestamp == .none
    }

    /// What is wrong with a record; nil if nothing is.
    @inline(__always)
    fileprivate func objection(
        to record: RecordFields, at timestamp: Timestamp
    ) -> RefusedRecord.Reason? {
        if requiresKeys, record.key.isNull { return .noKey }
        if allows(timestamp) { return nil }
        return .timestamp(timestamp, earliest: earliest, latest: latest)
    }

    @inline(never)
    fileprivate func objection(to terms: QueueTerms, at timestamp: Timestamp)
        -> RefusedRecord.Reason?
    {
        guard let due = terms.due, !QueueHeaders.mistakenTimes.contains(due.rawValue) else {
            return .unreadableDueTime
        }
        let start =
            waitsFromTimestamp && lifetime >= 0 && timestamp > .none ? min(now, timestamp) : now
        // The last tenth of the retention is left for working on the record.
        let longestWait = min(
            lifetime < 0 ? .max : lifetime - lifetime / 10, QueueHeaders.longestWait)
        let (sum, overflow) = start.rawValue.addingReportingOverflow(longestWait)
        let latest = max(Timestamp(overflow ? .max : sum), now)
        return due <= latest ? nil : .dueTime(due, latest: latest)
    }
}

/// What the records of a batch say themselves.
package struct RecordSummary: Sendable, Equatable {
    /// The greatest of their timestamps; `.none` where none has one.
    package var maxTimestamp = Timestamp.none
    /// Whether their offsets count up by one from the batch's first.
    package var isNumbered = true
    /// Whether any has a due time, or is only for one share group.
    package var hasQueueHeaders = false
}

extension RecordBatch {
    /// Reads a producer's records where they lie, and holds them against the header and `rules`.
    ///
    /// - Parameter content: the batch's own.
    /// - Throws: for records that cannot be read, are not as many as the header says, or break a
    ///   rule. Offsets and the greatest timestamp can be put right: they are returned.
    package func checkRecords(
        in content: Bytes, _ rules: RecordRules
    ) throws(BatchError) -> RecordSummary {
        var refused: [RefusedRecord] = []
        let base = header.baseTimestamp.rawValue
        let count = max(Int(header.recordCount), 0)
        let summary = try unsafe content.withUnsafeBytes { memory throws(BatchError) in
            var reader = unsafe FieldReader(memory)
            var summary = RecordSummary()
            for index in 0..<count {
                let record = try RecordFields(of: index, from: &reader)
                // Deltas are foreign: they may wrap, but not trap.
                let timestamp = Timestamp(base &+ record.timestampDelta)
                if timestamp > summary.maxTimestamp { summary.maxTimestamp = timestamp }
                if record.offsetDelta != index { summary.isNumbered = false }
                var objection = rules.objection(to: record, at: timestamp)
                if record.mayHaveQueueHeaders, objection == nil {
                    let terms = unsafe QueueTerms(of: record, in: memory)
                    if terms.due != Timestamp.none || terms.onlyFor != nil {
                        summary.hasQueueHeaders = true
                    }
                    objection = rules.objection(to: terms, at: timestamp)
                }
                guard let reason = objection else { continue }
                // A small batch may unpack to millions of them.
                if refused.count == RefusedRecord.mostNamed {
                    throw .refusedRecords(refused, areAll: false)
                }
                refused.append(RefusedRecord(index: index, reason: reason))
            }
            guard reader.remaining == 0 else { throw .trailingBytes(reader.remaining) }
            return summary
        }
        if !refused.isEmpty { throw .refusedRecords(refused, areAll: true) }
        return summary
    }

    /// The records of `content` with offsets that count up by one from the batch's first. They take
    /// up to half as much memory again.
    package func renumbered(_ content: Bytes) throws(BatchError) -> Bytes {
        let count = max(Int(header.recordCount), 0)
        // A longer offset may make the record's length longer, by one byte. More records than there
        // are bytes for will not be read.
        let growth = Varint.size(Int64(count)) * min(count, content.count / RecordFields.leastSize)
        let storage = ByteStorage(capacity: content.count + growth)
        let size = try unsafe content.withUnsafeBytes { memory throws(BatchError) in
            var reader = unsafe FieldReader(memory)
            var writer = unsafe FieldWriter(storage.unsafeMutable)
            for index in 0..<count {
                let record = try RecordFields(of: index, from: &reader)
                // All but the offset stays as it is.
                let front = record.offsetStart - record.start
                let back = record.end - record.offsetEnd
                writer.write(varint: Int64(front + Varint.size(Int64(index)) + back))
                unsafe writer.write(memory, from: record.start, count: front)
                writer.write(varint: Int64(index))
                unsafe writer.write(memory, from: record.offsetEnd, count: back)
            }
            return writer.count
        }
        return storage.bytes(0..<size)
    }
}
