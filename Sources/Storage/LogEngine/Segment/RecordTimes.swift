internal import ApusPrimitives
internal import ApusRecordFormat

extension Segment {
    /// Whether a segment's batch headers have the right timestamps. Many clients omit a batch's
    /// greatest timestamp or get it wrong, and older segments hold such headers uncorrected.
    enum RecordTimes: Sendable, Equatable {
        /// The segment existed when the log was opened, and its records have not been read since. Its
        /// file last changed at `modified`.
        case unread(modified: Timestamp)
        /// This process appended all batches, after checking their headers.
        case asInHeaders
        /// The records have been read, and this is their greatest timestamp.
        case latest(Timestamp)
        /// Some of the records cannot be read.
        case unknown

        /// The value for a segment that holds the batches of both.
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
    /// The greatest timestamp is below the first record's, so the client has omitted it. See
    /// `Segment.RecordTimes`.
    var hasWrongMaxTimestamp: Bool {
        // The base timestamp is the first record's only if the batch has not been rewritten.
        baseTimestamp > maxTimestamp && recordCount > 0 && deleteHorizon == nil
            && attributes.timestampType == .createTime
    }

    /// If the batch is a segment's first, the segment's age counts from this time.
    var ageStart: Timestamp { hasWrongMaxTimestamp ? baseTimestamp : maxTimestamp }
}
