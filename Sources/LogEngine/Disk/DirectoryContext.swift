package import ApusPrimitives
internal import Synchronization

/// What all logs of one directory share: the world, the directory's health, their syncs, and the
/// files that wait for their removal.
///
/// Invariant: once failed, a directory stays failed. A sync that failed may have lost what an
/// earlier write reported as done, so going on would acknowledge records that nobody has.
package final class DirectoryContext: Sendable {
    package let world: World
    package let path: String
    let removals = DeferredRemovals()
    let syncs: SharedSyncs
    /// All files of logs are opened here.
    let pool: FilePool
    /// Bytes that are set aside for growing segments (`SpaceAhead`).
    let reservedBytes = Atomic(0)
    /// For what the logs remember of producers.
    let producerMemory: MemoryAllowance
    /// A write failed for lack of space, and no probe has found room since.
    let isFull = Atomic<Bool>(false)
    let recentFailures = Guarded(RecentFailures())
    /// Called when the directory fails or becomes full.
    let troubleObserver = Guarded<@Sendable () -> Void>({})
    /// nil unless the directory is a broker's.
    let inventory: LogInventory?
    private let failed = Atomic<Bool>(false)
    private let cause = Guarded<FileError?>(nil)
    private let fullDisk: FullDiskLine

    /// - Parameters:
    ///   - volume: the file system that holds the directory, if it can be synced as a whole.
    ///   - descriptors: how many files of logs may have one at a time.
    init(
        world: World, path: String, volume: (any Volume)?, descriptors: Int,
        producerBytes: Int = .max, inventory: LogInventory? = nil
    ) {
        self.inventory = inventory
        producerMemory = MemoryAllowance(limit: producerBytes)
        self.world = world
        self.path = path
        fullDisk = FullDiskLine(path: path, world: world)
        pool = FilePool(world.files, limit: descriptors)
        syncs = SharedSyncs(world: world, volume: volume)
    }

    package var files: any FileSystem { pool }
    var failure: FileError? { cause.withLock { $0 } }

    var isOffline: Bool { failed.load(ordering: .acquiring) }

    /// Throws when an earlier failure has taken the directory offline.
    package func requireOnline() throws(LogError) {
        // Two steps: the flag is all that an append pays for.
        if isOffline, let failure {
            throw .offline(directory: path, cause: failure)
        }
    }

    /// Takes the directory offline, unless it is already, and says so once.
    func fail(_ error: FileError) -> LogError {
        let isFirst = cause.withLock { cause in
            if cause != nil { return false }
            cause = error
            // Under the lock, so that whoever sees the cause sees the flag too.
            failed.store(true, ordering: .releasing)
            return true
        }
        if isFirst {
            world.log(.error, "log directory \(path) goes offline: \(error)")
            troubleObserver.withLock { $0 }()
            // Of what was written some may be lost, though the machine goes on.
            try? world.files.remove(path + "/" + UnbrokenLives.fileName)
        }
        return .offline(directory: path, cause: failure ?? error)
    }

    /// Runs calls that change nothing: a failure is the caller's alone.
    package func reading<Result>(_ body: () throws(FileError) -> Result) throws(LogError) -> Result
    {
        do { return try body() } catch {
            if !error.isMissing, !error.isOutOfDescriptors { noteFailure(\.read) }
            throw .io(error)
        }
    }

    /// The content of a small file; nil where there is none.
    ///
    /// - Throws: `corrupt` for one that cannot be read whole, `io`.
    func readSmallFile(_ path: String) throws(LogError) -> Bytes? {
        do throws(FileError) {
            if try world.files.attributes(path) == nil { return nil }
            // Past the pool: a file that is read once needs no place in it.
            return try world.files.readAll(path, limit: CheckpointText.sizeLimit)
        } catch {
            if error.isUnreadable { throw .corrupt(file: path, position: 0, reason: "\(error)") }
            throw .io(error)
        }
    }

    /// Runs calls that change files: a failure takes the directory offline, except for a full disk
    /// and a want of descriptors. After that everything counts as it did before: what was written
    /// is in files, or parts of files, that nobody reads.
    package func writing<Result>(_ body: () throws(FileError) -> Result) throws(LogError) -> Result
    {
        do { return try body() } catch { throw refusal(error) }
    }

    /// What a failed write is to its caller, where nothing counts that it has written.
    func refusal(_ error: FileError) -> LogError {
        if error.isNoSpace {
            fullDisk.note()
            noteFailure(\.write)
            if !isFull.exchange(true, ordering: .relaxed) { troubleObserver.withLock { $0 }() }
        }
        return error.isNoSpace || error.isOutOfDescriptors ? .io(error) : fail(error)
    }

    /// Runs writes that may as well come later, as far as the disk's room goes: a full disk is only
    /// logged. `what` says what waits.
    func writingIfRoom(
        _ what: @autoclosure () -> String, _ body: () throws(FileError) -> Void
    ) throws(LogError) {
        do { try body() } catch {
            if !error.isNoSpace, !error.isOutOfDescriptors { throw fail(error) }
            world.log(.warn, "\(what()) wait: \(error)")
        }
    }

    /// As `writing`, for index entries that recovery makes. On a full disk they stay in memory, so that
    /// the log can still be read and trimmed.
    func indexing(_ body: () throws(FileError) -> Void) throws(LogError) {
        do { try body() } catch {
            let refused = refusal(error)
            if !error.isNoSpace { throw refused }
        }
    }

    /// As `writing`, where even a full disk leaves things half done: syncs, truncations, renames.
    package func committing<Result>(_ body: () throws(FileError) -> Result) throws(LogError)
        -> Result
    {
        do { return try body() } catch { throw fail(error) }
    }

    /// Returns when the names in a directory are on disk.
    package func synchronizeNames(in directory: String) throws(LogError) {
        try committing { () throws(FileError) in try files.synchronizeDirectory(directory) }
    }

    /// Renames a segment's files to `.deleted`, to be removed when that is due. Where a full disk
    /// has no room for the longer name they are removed at once, which makes room.
    func deleteLater(_ paths: [String], due: MonotonicTime) throws(LogError) {
        try committing { () throws(FileError) in
            for path in paths where try files.attributes(path) != nil {
                do throws(FileError) {
                    try files.rename(path, to: path + ".deleted")
                } catch  where error.isNoSpace {
                    try files.remove(path)
                    continue
                }
                removals.add(.file(path + ".deleted"), due: due)
            }
        }
    }
}
