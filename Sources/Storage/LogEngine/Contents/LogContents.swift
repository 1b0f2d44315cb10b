internal import ApusPrimitives
internal import ApusRecordFormat

/// The state of an open log. `Log` holds it under its lock, and each extension in this folder is one
/// operation.
///
/// Invariants, which `checkEnd` and `checkAll` verify after each change:
/// - There is at least one segment, and base offsets ascend strictly. Only the last segment grows.
/// - `startOffset` is between the first base offset and `endOffset`.
/// - The last base offset and `recoveryPoint` are at most `endOffset`.
/// - Leader epochs ascend strictly, and none starts after `endOffset`.
/// - `snapshots` ascends strictly, and contains `unsyncedSnapshots`.
///
/// Everything below `recoveryPoint` is on disk, in its segment or in the journal. The simulator's power cuts check that.
struct LogContents: Sendable {
    let context: DirectoryContext
    let partition: TopicPartition
    /// The partition's directory.
    let directory: String
    var segments: [Segment]
    var startOffset: Offset
    /// Set if the log continues an archive.
    var archive: ArchiveLink? {
        didSet { archiveStart = archive?.start ?? Offset(.max) }
    }
    /// A copy, so that appends and reads need not look at `archive`.
    var archiveStart = Offset(.max)
    var endOffset: Offset
    var recoveryPoint: Offset
    /// Set while records from here on are on disk without their leader epochs or aborted transactions. Recovery rebuilds
    /// those from the batches, so the checkpoint must not pass this offset.
    var rebuildFrom: Offset?
    /// Records below it are replicated. nil means the log end offset, for a log without replicas.
    var highWatermark: Offset? {
        didSet {
            if let highWatermark { producers.replicated(below: highWatermark) }
        }
    }
    /// See `Log.stableLimit`.
    var stableLimit = Offset(.max)
    var epochs = LeaderEpochs()
    var producers: ProducerTable
    var positions = PositionCache()
    /// Set while the active segment grows fast.
    var spaceAhead: SpaceAhead?
    var demand = PageDemand()
    /// Offsets of snapshot files, ascending.
    var snapshots: [Offset] = []
    /// Snapshots written since the last flush.
    var unsyncedSnapshots: [Offset] = []
    /// See `Log.storedStart`.
    var storedStart: Offset?
    /// Retention has rolled at this offset on a full disk, and the snapshot's file is still empty.
    var owedSnapshot: Offset?
    /// A segment has left the list, and a crash may still bring its files back.
    var isDeletingOldest = false
    /// Files were created or renamed since the directory was last synced.
    var hasUnsyncedNames = false
    /// The `SyncMark`s in the directory, ascending.
    var syncMarks: [Offset] = []
    /// No `SyncMark` is due until a segment begins at this offset or later.
    var markedUpTo = Offset.zero
    /// The last owner did not stop cleanly, so a `SyncMark` is due for its records.
    var isMarkOfEarlierRun = false
    /// Records appended since the last flush.
    var unflushedRecords: Int64 = 0
    /// When the oldest unflushed record was appended.
    var unflushedSince: MonotonicTime?
    /// How often records were truncated, lost or refilled. Work that began before the last time is void.
    var truncationCount = 0
    /// The number of failed writes that were undone.
    var undoneWriteCount = 0
    /// Where the last flush ended. See `unsyncedTail`.
    var flushedPlace: FlushedPlace?
    var tailCopy = TailCopy()
    /// The pool's count of that name when the unsynced batches were last read again.
    var unsyncedCloseCount = 0
    /// During a truncation, no flush may raise the recovery point above this.
    var recoveryCeiling: Offset?
    /// A truncation is under way, and appends have to wait.
    var isBeingTruncated = false
    /// Batches were copied from a leader whose log has gaps. Recovery then accepts a gap between
    /// segments, so a segment must be flushed before it is rolled.
    var hasCopiedGaps = false
    /// The offsets from the snapshot that the producers were last restored from to the log's end at that time.
    var lastReplay = Offset.zero..<Offset.zero
    /// The earliest time for the next warning about a timestamp in the future.
    var futureWarningDue: MonotonicTime?

    /// Changes with every append, truncation and deletion.
    struct Version: Sendable, Equatable {
        let startOffset: Offset
        let endOffset: Offset
        let segmentCount: Int
        let sizeInBytes: Int
        let truncationCount: Int
    }

    var version: Version {
        Version(
            startOffset: startOffset, endOffset: endOffset, segmentCount: segments.count,
            sizeInBytes: sizeInBytes, truncationCount: truncationCount)
    }

    /// Nothing waits to be written or synced.
    var isOnDisk: Bool {
        recoveryPoint == endOffset && recoveryCeiling == nil && !epochs.isDirty(logEnd: endOffset)
            && !hasUnsyncedNames && unsyncedSnapshots.isEmpty && rebuildFrom == nil
    }

    /// The recovery point for the checkpoint: below it, recovery has nothing to check or to rebuild.
    var checkpointedEnd: Offset {
        min(recoveryPoint, rebuildFrom ?? recoveryPoint, recoveryCeiling ?? recoveryPoint)
    }

    /// See `Log.earliestOffset`.
    @inline(__always) var earliestOffset: Offset { min(archiveStart, startOffset) }

    var files: any FileSystem { context.files }
    var activeIndex: Int { segments.count - 1 }

    /// Bytes in `.log` files.
    var sizeInBytes: Int { segments.reduce(0) { $0 + $1.size } }

    /// The base offset of the next segment, or the log end offset.
    func end(ofSegment index: Int) -> Offset {
        successor(ofSegment: index) ?? endOffset
    }

    /// The base offset of the next segment; nil for the last one.
    func successor(ofSegment index: Int) -> Offset? {
        index + 1 < segments.count ? segments[index + 1].baseOffset : nil
    }

    /// The index of the last segment whose base offset is at most `offset`.
    func segmentIndex(for offset: Offset) -> Int? {
        if let last = segments.last, last.baseOffset <= offset { return activeIndex }
        var low = 0
        var high = segments.count
        while low < high {
            let middle = (low + high) / 2
            if segments[middle].baseOffset <= offset { low = middle + 1 } else { high = middle }
        }
        return low == 0 ? nil : low - 1
    }

    func path(_ name: String) -> String { directory + "/" + name }

    /// A new segment's share of `segment.jitter.ms`.
    static func jitter(_ configuration: LogConfiguration, _ world: World) -> Int64 {
        let bound = min(configuration.segmentJitterMilliseconds, configuration.largestSegmentAge)
        if bound <= 0 { return 0 }
        return Int64(world.random.next() % UInt64(bound))
    }
}
