internal import ApusPrimitives

/// An install that has been decided: the log is to restart at `end`, with an archive's epochs and producers.
///
/// Both are written beside the log first. The producers' file, `<end>.snapshot.install`, comes last and decides.
/// Completing takes no room for content, and an opening that finds that file completes it again.
struct StagedInstall {
    private static let suffix = ArchiveFile.installSuffix
    private static let epochsName = LeaderEpochCheckpoint.fileName + suffix

    let directory: String
    let end: Offset

    private var snapshotPath: String { directory + "/" + LogFileName.name(end, .snapshot) }

    /// The install is decided when this returns. After `io` it is not, and the log is as it was.
    func decide(epochs: LeaderEpochs, producers: Bytes, _ context: DirectoryContext)
        throws(LogError)
    {
        try context.writing { () throws(FileError) in
            try context.files.replace(
                directory + "/" + Self.epochsName,
                with: LeaderEpochCheckpoint.encode(epochs.entries))
        }
        try context.synchronizeNames(in: directory)
        try context.writing { () throws(FileError) in
            try context.files.replace(snapshotPath + Self.suffix, with: producers)
        }
        try context.synchronizeNames(in: directory)
    }

    /// Gives the two files their names. The old segments and snapshots are gone, and the new segment is there.
    func complete(_ context: DirectoryContext) throws(LogError) {
        let (files, epochs) = (context.files, directory + "/" + Self.epochsName)
        try context.committing { () throws(FileError) in
            if try files.attributes(epochs) != nil {
                try files.rename(epochs, to: directory + "/" + LeaderEpochCheckpoint.fileName)
            }
            try files.synchronizeDirectory(directory)
            try files.rename(snapshotPath + Self.suffix, to: snapshotPath)
            try files.synchronizeDirectory(directory)
        }
    }

    /// Completes it after a crash.
    func resume(_ context: DirectoryContext) throws(LogError) {
        let files = context.files
        try context.committing { () throws(FileError) in
            // A killed process may have left the decision unsynced.
            try files.synchronizeDirectory(directory)
            for name in try files.list(directory) {
                if case .live = LogFileName(name) { try files.remove(directory + "/" + name) }
            }
            _ = try files.open(directory + "/" + LogFileName.name(end, .log), .replace)
        }
        try complete(context)
        context.world.log(.info, "\(directory): finished an install that was interrupted")
    }
}
