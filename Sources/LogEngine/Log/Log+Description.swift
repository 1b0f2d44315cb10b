package import ApusPrimitives

/// What a log says of itself.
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

    /// Where the segment begins that is appended to. Compaction knows no record from there on.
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

    /// Start, end and size at one moment. A log that nobody has used since a clean stop is opened
    /// for it once, and then answers from memory, though housekeeping closes it again.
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

    /// All below is on disk.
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

    /// The offset below which records are replicated: retention and the last stable offset stop
    /// there, and checkpoints record it. nil, where nobody replicates, stands for the log's end: so
    /// that of a replicated log is set before the log is claimed.
    ///
    /// Transactions that were decided above the one restored are known as such when the log is
    /// opened. A truncation lowers it to the log's end, in the checkpoint too.
    package var highWatermark: Offset? {
        get { state.withLock { $0.highWatermark } }
        set {
            state.withLock { state in
                state.highWatermark = newValue
                state.quietUntil = nil
            }
        }
    }

    /// What the directory's `replication-offset-checkpoint` said at the start. Once the log is open, not above
    /// the end that it had then.
    package var restoredHighWatermark: Offset? { state.withLock { $0.restoredHighWatermark } }

    /// The log end offset, as far as that is known without opening the log: up to where it was flushed.
    package var knownEndOffset: Offset? {
        state.withLock { $0.contents?.endOffset ?? plan.flushedUpTo }
    }

    /// Where consumers of committed data stop: the first offset of the oldest transaction that is
    /// open or whose marker the high watermark has not passed; else the high watermark.
    package var lastStableOffset: Offset {
        get throws(LogError) {
            try withContents { (contents, _) throws(LogError) in contents.lastStableOffset }
        }
    }

    /// Grows when records are cut off the end, or all of them are given up.
    package var cutCount: Int {
        get throws(LogError) {
            try withContents { (contents, _) throws(LogError) in contents.cutCount }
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
                    stableEnd: contents.lastStableOffset.rawValue, cutCount: contents.cutCount)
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
