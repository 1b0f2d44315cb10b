internal import ApusPrimitives

/// Syncs many files of one log directory in the way that costs less: with one sync of the whole file
/// system, or file by file on several threads.
final class SharedSyncs: Sendable {
    let waits: OverlappedWaits
    private let world: World
    private let volume: (any Volume)?
    private let costs = Guarded(SyncCosts())

    /// Fewer logs are recovered without waiting for the whole file system first.
    private static let leastLogsForFileSystem = 2

    /// - Parameter volume: the file system of the directory, if it can be synced as a whole.
    init(world: World, volume: (any Volume)?) {
        self.world = world
        self.volume = volume
        waits = OverlappedWaits(world.background)
    }

    var hasVolume: Bool { volume != nil }

    /// Returns when the files are on disk. No step starts after one has failed. After an error, the
    /// caller must take the directory offline.
    ///
    /// - Parameters:
    ///   - files: how many files and directories the steps sync in all.
    ///   - isWhole: sync the whole file system if possible, whatever it costs.
    func synchronize(
        files: Int, inSteps steps: Int, isWhole: Bool = false,
        _ step: @escaping OverlappedWaits.Step
    ) throws(FileError) {
        let before = world.clock.monotonic().nanoseconds
        if let volume, isWhole || costs.withLock({ $0.prefersFileSystem(toFiles: files) }) {
            try volume.synchronize()
            let spent = world.clock.monotonic().nanoseconds - before
            costs.withLock { $0.note(fileSystem: spent, insteadOfFiles: files) }
        } else {
            try waits.run(steps, step)
            let spent = world.clock.monotonic().nanoseconds - before
            costs.withLock { $0.note(files: files, nanoseconds: spent) }
        }
    }

    /// Syncs the whole file system, if it can.
    func synchronizeVolume() throws(FileError) { try volume?.synchronize() }

    /// Syncs everything that the last owner wrote with one call, if there is such a call and there are
    /// enough logs. Returns whether it did.
    ///
    /// Its cost is not recorded, because it says nothing about later syncs.
    ///
    /// It ignores one failure, because Linux also reports here the failed sync that ended the last owner. So the caller
    /// must have no unsynced writes of its own, and `UnwrittenPages` have to be repaired afterwards.
    fileprivate func synchronizeLeftovers(
        ofLogs count: Int, noteFailure: (FileError) -> Void
    ) throws(FileError) -> Bool {
        guard let volume, count >= Self.leastLogsForFileSystem else { return false }
        do throws(FileError) {
            try ((volume as? WatchedVolume)?.inner ?? volume).synchronize()
        } catch {
            noteFailure(error)
            try volume.synchronize()
        }
        return true
    }
}

extension DirectoryContext {
    /// See `SharedSyncs.synchronizeLeftovers`.
    @discardableResult
    func synchronizeLeftovers(ofLogs count: Int) throws(LogError) -> Bool {
        try committing { () throws(FileError) in
            try syncs.synchronizeLeftovers(ofLogs: count) { error in
                world.log(.warn, "writes from before this start may be lost: \(error)")
                try? world.files.remove(path + "/" + IntactIncarnations.fileName)
            }
        }
    }
}
