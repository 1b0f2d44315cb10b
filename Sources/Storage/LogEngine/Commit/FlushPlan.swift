internal import ApusPrimitives

/// The files that one flush has to sync. They are collected under the log's lock, and synced without
/// it.
struct FlushPlan: Sendable {
    /// Everything below this offset is on disk once the plan has run.
    let end: Offset
    /// Nothing is left for another plan.
    let isWhole: Bool
    let truncationCount: Int
    /// Empty once the journal has made `tail` durable.
    var files: [any File]
    let directory: String?
    /// Where `end` is in the active segment; nil if the plan stops before it, or during a truncation.
    var place: FlushedPlace?
    /// Set if these bytes are all that the plan has to make durable.
    var tail: SegmentTail?
    /// The leader epochs or aborted transactions of its records are left for a later flush (`LogContents.rebuildFrom`).
    var isRecordsOnly = false
    /// Why they are left, if that is the lack of room or descriptors. A flush gets this error, and a commit does not.
    var shortage: LogError?

    /// The number of syncs that `synchronize` makes.
    var syncCount: Int { files.count + (syncsNames ? 1 : 0) }

    /// The plan also syncs the log's directory.
    var syncsNames: Bool { directory != nil }

    /// Goes on without the leader epochs or aborted transactions if `error` is a shortage, and otherwise throws it.
    ///
    /// The records are in the log by now. If their commit failed, their producer would send them again.
    mutating func goOn(after error: LogError) throws(LogError) {
        guard case .io(let cause) = error, cause.isShortage else { throw error }
        isRecordsOnly = true
        shortage = error
    }

    /// After an error it is unknown what is on disk.
    func synchronize(_ system: any FileSystem) throws(FileError) {
        for file in files { try file.synchronize() }
        if let directory { try system.synchronizeDirectory(directory) }
    }
}

/// The end of a log at the time of a flush.
struct FlushedPlace: Sendable, Equatable {
    let offset: Offset
    /// The base offset of the active segment.
    let segment: Offset
    let position: Int
    /// How often the log had been truncated, or a failed write undone.
    let cutCount: Int
}

/// The batches at the end of an active segment that are not durable yet.
struct SegmentTail: Sendable {
    let segment: JournalFile.SegmentID
    let file: any File
    let range: Range<Int>
    let truncationCount: Int
    /// The batches, if the log still has them in memory.
    let copy: Bytes?
}

/// How far a log is on disk, after a round.
struct CommitProgress: Sendable {
    /// Everything below this offset is on disk.
    let flushedEnd: Offset
    let start: Offset
    /// The log end offset, or where a truncation is about to end the log.
    let end: Offset
}
