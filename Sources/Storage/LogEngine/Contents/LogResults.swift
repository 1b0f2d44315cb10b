package import ApusPrimitives

/// What an append did.
package struct AppendResult: Sendable, Equatable {
    /// The offset of the first record; of the earlier append when `duplicate`.
    package var firstOffset: Offset
    package let lastOffset: Offset
    /// The timestamp that the log gave the records; `.none` if they keep their own.
    package let logAppendTime: Timestamp
    package let logStartOffset: Offset
    /// The batch is one of the producer's last five: nothing was written (KIP-98).
    package let duplicate: Bool
    /// The caller must `commit` past `lastOffset` before it acknowledges the records.
    package var isFlushDue = false
    /// The records must be replicated before they are acknowledged.
    package var awaitsReplicas = false
    /// The leader epoch in which the records were appended. Replication sets it.
    package var leaderEpoch = LeaderEpoch.none
}

/// Who flushes when `flushMessages` asks for it.
package enum FlushDuty: Sendable {
    /// The append flushes before it returns.
    case append
    /// The caller does, with `commit` or `flush`, if the result says that it is due.
    case caller
}

/// How much a log holds.
package struct LogExtent: Sendable, Equatable {
    package var startOffset: Offset
    package let endOffset: Offset
    package let segmentCount: Int
    /// The size of the `.log` files.
    package let sizeInBytes: Int
}

/// A record found by its time.
package struct TimestampedOffset: Sendable, Equatable {
    package let offset: Offset
    package let timestamp: Timestamp
    package let leaderEpoch: LeaderEpoch
}

/// Where a log begins and ends, at one moment.
package struct LogBounds: Sendable {
    package let start: Int64
    /// Where the active segment begins. Compaction changes nothing from there on.
    package let activeStart: Int64
    package let stableEnd: Int64
    package let truncationCount: Int
}

/// What the files of a log hold at one moment.
package struct LogListing: Sendable {
    package let start: Offset
    package let end: Offset
    /// Ascending.
    package let segments: [(base: Offset, size: Int)]
    package let producerSnapshots: [Offset]
    package let epochs: [LeaderEpochs.Entry]
}
