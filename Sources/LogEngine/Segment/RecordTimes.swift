internal import ApusPrimitives
internal import ApusRecordFormat

extension Segment {
    /// Whether the headers of a segment's batches give the records' times. Many clients leave the
    /// greatest timestamp out or get it wrong, and until the end of 2026 Apus stored that as it
    /// came.
    enum RecordTimes: Sendable, Equatable {
        /// The segment was there when the log was opened, its file last changed at `modified`, and
        /// nobody has read its records since.
        case unread(modified: Timestamp)
        /// All batches were appended by this process, after their headers had been checked.
        case asInHeaders
        /// The records were read; this is the greatest of their times.
        case latest(Timestamp)
        /// The records were read as far as they can be, which is not all.
        case unknown

        /// What is known of a segment that has the batches of both.
        func joined(_ other: RecordTimes) -> RecordTimes {
            switch (self, other) {
            case (.unknown, _), (_, .unknown): .unknown
            case (.asInHeaders, _): other
            case (_, .asInHeaders): self
            case (.latest(let left), .latest(let right)): .latest(max(left, right))
            case (.unread(let left), .unread(let right)), (.unread(let left), .latest(let right)),
                (.latest(let left), .unread(let right)):
                .unread(modified: max(left, right))
            }
        }
    }
}

extension RecordBatchHeader {
    /// The greatest timestamp is less than the first record's: the client has left it out. See
    /// `Segment.RecordTimes`.
    var hasWrongMaxTimestamp: Bool {
        // The base is the first record's time only in batches that are as their client sent them.
        baseTimestamp > maxTimestamp && recordCount > 0 && deleteHorizon == nil
            && attributes.timestampType == .createTime
    }

    /// The time from which the age of a segment counts that begins with the batch.
    var ageStart: Timestamp { hasWrongMaxTimestamp ? baseTimestamp : maxTimestamp }
}
