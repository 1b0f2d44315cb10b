package import ApusPrimitives

/// What an append did.
package struct AppendResult: Sendable, Equatable {
    /// The offset of the first record; of the earlier append when `duplicate`.
    package let firstOffset: Offset
    package let lastOffset: Offset
    /// The time the log gave to the records; `.none` where they keep their own.
    package let logAppendTime: Timestamp
    package let logStartOffset: Offset
    /// The batch is one of the producer's last five: nothing was written (KIP-98).
    package let duplicate: Bool
    /// The records are to be on disk before they count as appended, and the caller took that upon
    /// itself: `commit` up to after `lastOffset`.
    package var isFlushDue = false
    /// For who replicates the log: other replicas are to have the records, too, before they count.
    package var awaitsReplicas = false
    /// For the same: the leader epoch in which the records were appended.
    package var leaderEpoch = LeaderEpoch.none
}

/// Who sees to it that an append is flushed where `flushMessages` asks for it.
package enum FlushDuty: Sendable {
    /// The append: it returns when the records are on disk.
    case append
    /// The caller, by `commit` or `flush`, if the result says that it is due.
    case caller
}

/// How much a log holds.
package struct LogExtent: Sendable, Equatable {
    package let startOffset: Offset
    package let endOffset: Offset
    package let segmentCount: Int
    /// Of record batches on disk.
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
    package let cutCount: Int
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
