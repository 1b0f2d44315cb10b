package import ApusPrimitives
package import ApusRecordFormat

/// A log's offsets, sizes and producers.
extension Log {
    /// The first offset that can be read.
    package var logStartOffset: Offset {
        get throws(LogError) {
            try withContents { (contents, _) throws(LogError) in contents.startOffset }
        }
    }

    /// The offset that the next record gets.
    package var logEndOffset: Offset {
        get throws(LogError) {
            try withContents { (contents, _) throws(LogError) in contents.endOffset }
        }
    }

    /// The base offset of the active segment. Compaction changes nothing from there on.
    package var activeSegmentOffset: Offset {
        get throws(LogError) {
            try withContents { (contents, _) throws(LogError) in
                contents.segments[contents.activeIndex].baseOffset
            }
        }
    }

    /// Bytes of record batches on disk.
    package var sizeInBytes: Int {
        get throws(LogError) {
            try withContents { (contents, _) throws(LogError) in contents.sizeInBytes }
        }
    }

    /// The empty batches with which leaders have skipped offsets. It reads a few headers for each.
    ///
    /// - Parameter gapEnd: of the cluster's metadata. Beyond it only full gaps are looked for, which takes a hundredth of the reads.
    package func offsetGaps(gapEnd: Offset = .zero) throws(LogError) -> OffsetGaps {
        try withContents { (contents, _) throws(LogError) in
            try contents.offsetGaps(gapEnd: gapEnd)
        }
    }

    /// Start, end and size at one moment. A log that is unused since a clean stop is opened once for
    /// this. The result is kept, even after housekeeping has closed the log again.
    package var extent: LogExtent {
        get throws(LogError) {
            try state.withLock { (state) throws(LogError) in
                try context.requireOnline()
                if state.isMoving { throw .closed(topicPartition) }
                var version = state.contents?.version
                if version == nil, case .unopened = state.phase { version = state.found }
                if version == nil {
                    _ = try open(&state)
                    version = state.contents?.version
                }
                guard let version else { throw .closed(topicPartition) }
                return LogExtent(
                    startOffset: version.startOffset, endOffset: version.endOffset,
                    segmentCount: version.segmentCount, sizeInBytes: version.sizeInBytes)
            }
        }
    }

    /// Everything below this offset is on disk.
    package var recoveryPoint: Offset {
        get throws(LogError) {
            try withContents { (contents, _) throws(LogError) in contents.recoveryPoint }
        }
    }

    package var latestEpoch: LeaderEpoch? {
        get throws(LogError) {
            try withContents { (contents, _) throws(LogError) in contents.epochs.latest }
        }
    }

    /// Idempotent producers in the order of their ids.
    package var producerStates: [ProducerDescription] {
        get throws(LogError) {
            try withContents { (contents, _) throws(LogError) in
                contents.producers.sorted.map { id, entry in
                    ProducerDescription(
                        id: id, epoch: entry.epoch, lastSequence: entry.lastSequence,
                        lastTimestamp: entry.lastTimestamp,
                        coordinatorEpoch: entry.coordinatorEpoch,
                        transactionStart: entry.transactionStart ?? .none)
                }
            }
        }
    }

    /// Base offsets and sizes of the segments, oldest first.
    package var segments: [(baseOffset: Offset, size: Int)] {
        get throws(LogError) {
            try withContents { (contents, _) throws(LogError) in
                contents.segments.map { ($0.baseOffset, $0.size) }
            }
        }
    }

    /// The offset below which records are replicated. Retention and the last stable offset stop there,
    /// and checkpoints record it.
    ///
    /// nil means the log end offset, for a log without replicas. So set it before claiming a replicated
    /// log.
    ///
    /// When the log is opened, transactions that ended above the restored value count as not replicated
    /// yet. A truncation lowers it to the log end offset, in the checkpoint too.
    package var highWatermark: Offset? {
        get { state.withLock { $0.highWatermark } }
        set {
            state.withLock { state in
                state.highWatermark = newValue
                state.quietUntil = nil
            }
        }
    }

    /// The last stable offset does not pass it, so neither readers of committed records nor compaction do. A standby sets
    /// it, because a commit here may lack its records in other partitions.
    package var stableLimit: Offset {
        get { state.withLock { $0.stableLimit } }
        set {
            state.withLock { state in
                state.stableLimit = newValue
                state.contents?.stableLimit = newValue
                state.quietUntil = nil
            }
        }
    }

    /// The value in `replication-offset-checkpoint` at the start. Opening the log lowers it to the log
    /// end offset.
    package var restoredHighWatermark: Offset? { state.withLock { $0.restoredHighWatermark } }

    /// The log end offset, without opening the log. For a log that is not open, this is its recovery
    /// point.
    package var knownEndOffset: Offset? {
        state.withLock { $0.contents?.endOffset ?? plan.flushedUpTo }
    }

    /// Where consumers of committed data stop. It is the start of the oldest transaction that is open,
    /// or whose marker is not below the high watermark. Without one, it is the high watermark.
    package var lastStableOffset: Offset {
        get throws(LogError) {
            try withContents { (contents, _) throws(LogError) in contents.lastStableOffset }
        }
    }

    /// Grows with each truncation, and whenever a gap appears or is filled.
    package var truncationCount: Int {
        get throws(LogError) {
            try withContents { (contents, _) throws(LogError) in contents.truncationCount }
        }
    }

    /// The partition's directory.
    package var directoryPath: String { state.withLock { $0.directory } }

    /// Whether the last owner of the log's directory had stopped cleanly.
    package var wasStoppedCleanly: Bool { plan.isClean }

    package var bounds: LogBounds {
        get throws(LogError) {
            try withContents { (contents, _) throws(LogError) in
                LogBounds(
                    start: contents.startOffset.rawValue,
                    activeStart: contents.segments[contents.activeIndex].baseOffset.rawValue,
                    stableEnd: contents.lastStableOffset.rawValue,
                    truncationCount: contents.truncationCount)
            }
        }
    }

    package var listing: LogListing {
        get throws(LogError) {
            try withContents { (contents, _) throws(LogError) in
                LogListing(
                    start: contents.startOffset, end: contents.endOffset,
                    segments: contents.segments.map { ($0.baseOffset, $0.size) },
                    producerSnapshots: contents.snapshots, epochs: contents.epochs.entries)
            }
        }
    }

    /// The file of the segment that would hold `offset`, and that segment's offsets.
    package func segmentFile(
        holding offset: Offset
    ) throws(LogError) -> (offsets: Range<Int64>, file: any File)? {
        try withContents { (contents, _) throws(LogError) in
            guard let index = contents.segmentIndex(for: offset) else { return nil }
            let file = try context.reading { () throws(FileError) in
                try contents.segments[index].opened(context.files).holding()
            }
            let start = contents.segments[index].baseOffset
            return (start.rawValue..<contents.end(ofSegment: index).rawValue, file)
        }
    }
}
