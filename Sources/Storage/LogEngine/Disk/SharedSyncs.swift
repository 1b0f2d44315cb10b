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

    /// Syncs everything that the last owner wrote with one call, if there is such a call and there are
    /// enough logs. Returns whether it did.
    ///
    /// Its cost is not recorded, because it says nothing about later syncs.
    func synchronizeLeftovers(ofLogs count: Int) throws(FileError) -> Bool {
        guard let volume, count >= Self.leastLogsForFileSystem else { return false }
        try volume.synchronize()
        return true
    }
}
