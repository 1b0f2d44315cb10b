internal import ApusPrimitives

/// What one flush has to sync, gathered under the log's lock and carried out without it.
struct FlushPlan: Sendable {
    /// All below is on disk once the plan has been carried out.
    let end: Offset
    /// Nothing is left for another plan.
    let isWhole: Bool
    let cutCount: Int
    let files: [any File]
    let directory: String?

    /// The calls that `synchronize` makes.
    var syncCount: Int { files.count + (syncsNames ? 1 : 0) }

    /// The names in the log's directory are on disk, too, once the plan has been carried out.
    var syncsNames: Bool { directory != nil }

    /// - Throws: any failure, after which nobody knows what is on disk.
    func synchronize(_ system: any FileSystem) throws(FileError) {
        for file in files { try file.synchronize() }
        if let directory { try system.synchronizeDirectory(directory) }
    }
}

/// How far a log is on disk, after a round.
struct CommitProgress: Sendable {
    /// All below is on disk.
    let flushedEnd: Offset
    let start: Offset
    /// Where the log ends, or is about to be cut.
    let end: Offset
}
