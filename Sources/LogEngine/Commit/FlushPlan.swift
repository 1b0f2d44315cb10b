internal import ApusPrimitives

/// The files that one flush has to sync. They are collected under the log's lock, and synced without
/// it.
struct FlushPlan: Sendable {
    /// Everything below this offset is on disk once the plan has run.
    let end: Offset
    /// Nothing is left for another plan.
    let isWhole: Bool
    let truncationCount: Int
    let files: [any File]
    let directory: String?

    /// The number of syncs that `synchronize` makes.
    var syncCount: Int { files.count + (syncsNames ? 1 : 0) }

    /// The plan also syncs the log's directory.
    var syncsNames: Bool { directory != nil }

    /// After an error it is unknown what is on disk.
    func synchronize(_ system: any FileSystem) throws(FileError) {
        for file in files { try file.synchronize() }
        if let directory { try system.synchronizeDirectory(directory) }
    }
}

/// How far a log is on disk, after a round.
struct CommitProgress: Sendable {
    /// Everything below this offset is on disk.
    let flushedEnd: Offset
    let start: Offset
    /// The log end offset, or where a truncation is about to end the log.
    let end: Offset
}
