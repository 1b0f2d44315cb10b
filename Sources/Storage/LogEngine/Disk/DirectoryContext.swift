package import ApusPrimitives
internal import Synchronization

/// What the logs of one directory share: the world, the directory's health, its files and syncs, and
/// the files that wait for removal.
///
/// Invariant: a directory that has failed stays offline. A failed sync may have lost earlier writes, so
/// going on would acknowledge records that do not exist. On a broker, a file that is missing from one log's directory
/// fails only that log (`MissingFiles`).
package final class DirectoryContext: Sendable {
    struct PageCache: Sendable {
        let sizes: PageCacheSizes
        let writeBehind: WriteBehind
        let oldPages: OldPages

        fileprivate init(_ sizes: PageCacheSizes, _ world: World) {
            self.sizes = sizes
            writeBehind = WriteBehind(sizes)
            oldPages = OldPages(sizes, world)
        }
    }

    package let world: World
    package let path: String
    let removals: DeferredRemovals
    /// nil if the page cache is left to the kernel.
    let pageCache: PageCache?
    let syncs: SharedSyncs
    /// Files that must not be reopened by their paths are opened here. The pool uses it too.
    let unpooledFiles: SyncWatch
    /// All other files of logs are opened here.
    let pool: FilePool
    /// Bytes that are set aside for growing segments (`SpaceAhead`).
    let reservedBytes = Atomic(0)
    /// The memory for the producer tables of all logs.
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
    let missingFiles = Guarded(MissingFiles())
    /// Spares appends and reads the lock of `missingFiles`.
    let hasFailedWrites = Atomic(false)
    /// See `LogDirectory.upkeepSteps`.
    let upkeepSteps = Atomic(0)

    /// - Parameters:
    ///   - volume: the directory's file system, if it can be synced as a whole.
    ///   - descriptors: how many files of logs may be open at a time.
    init(
        world: World, path: String, volume: (any Volume)?, descriptors: Int,
        producerBytes: Int = .max, inventory: LogInventory? = nil, pageCache: PageCacheSizes? = nil
    ) {
        self.pageCache = pageCache.map { PageCache($0, world) }
        removals = DeferredRemovals(pacedBy: pageCache)
        self.inventory = inventory
        producerMemory = MemoryAllowance(limit: producerBytes)
        self.world = world
        self.path = path
        fullDisk = FullDiskLine(path: path, world: world)
        let watch = SyncWatch(world.files)
        unpooledFiles = watch
        pool = FilePool(watch, limit: descriptors)
        syncs = SharedSyncs(world: world, volume: volume.map { watch.watching($0, at: path) })
    }

    package var files: any FileSystem { pool }
    var failure: FileError? { cause.withLock { $0 } }

    var isOffline: Bool { failed.load(ordering: .acquiring) }

    func noteUpkeepStep() { upkeepSteps.wrappingAdd(1, ordering: .relaxed) }

    /// Throws when an earlier failure has taken the directory offline.
    package func requireOnline() throws(LogError) {
        // Check the flag first, so that an append takes no lock here.
        if isOffline, let failure {
            throw .offline(directory: path, cause: failure)
        }
    }

    /// Takes the directory offline, and logs the first cause. If one log is to blame, it interrupts that log instead.
    func fail(_ error: FileError) -> LogError {
        if blameLog(for: error, isWrite: true) { return .io(error) }
        let isFirst = cause.withLock { cause in
            if cause != nil { return false }
            cause = error
            // Under the lock, so that a thread that sees the cause also sees the flag.
            failed.store(true, ordering: .releasing)
            return true
        }
        if isFirst {
            world.log(.error, "log directory \(path) goes offline: \(error)")
            troubleObserver.withLock { $0 }()
            // Writes may have been lost although the machine is still running.
            try? world.files.remove(path + "/" + IntactIncarnations.fileName)
        }
        return .offline(directory: path, cause: failure ?? error)
    }

    /// Runs calls that change nothing. A failure does not affect the directory.
    package func reading<Result>(_ body: () throws(FileError) -> Result) throws(LogError) -> Result
    {
        do { return try body() } catch { throw failedRead(error) }
    }

    /// What `reading` makes of an error.
    func failedRead(_ error: FileError) -> LogError {
        if blameLog(for: error, isWrite: false) { return .io(error) }
        if !error.isMissing, !error.isOutOfDescriptors { noteFailure(\.read) }
        return .io(error)
    }

    /// The contents of a small file; nil if it does not exist.
    ///
    /// - Throws: `corrupt` if it cannot be read whole; `io`.
    func readSmallFile(_ path: String) throws(LogError) -> Bytes? {
        do throws(FileError) {
            if try world.files.attributes(path) == nil { return nil }
            // A file that is read once needs no place in the pool.
            return try world.files.readAll(path, limit: CheckpointText.sizeLimit)
        } catch {
            if error.isUnreadable { throw .corrupt(file: path, position: 0, reason: "\(error)") }
            throw .io(error)
        }
    }

    /// Runs calls that change files. A failure takes the directory offline, unless the disk is full or
    /// descriptors have run out. So use it only for writes that no reader sees until they have
    /// succeeded.
    package func writing<Result>(_ body: () throws(FileError) -> Result) throws(LogError) -> Result
    {
        do { return try body() } catch { throw refusal(error) }
    }

    /// The error for a failed write that no reader sees. It notes a full disk, or takes the directory
    /// offline.
    func refusal(_ error: FileError) -> LogError {
        if error.isNoSpace {
            fullDisk.note()
            noteFailure(\.write)
            if !isFull.exchange(true, ordering: .relaxed) { troubleObserver.withLock { $0 }() }
        }
        return error.isShortage ? .io(error) : fail(error)
    }

    /// Runs writes that can be made later. A full disk is only logged, with `what` as the subject.
    func writingIfRoom(
        _ what: @autoclosure () -> String, _ body: () throws(FileError) -> Void
    ) throws(LogError) {
        do { try body() } catch { try postpone(what(), after: error) }
    }

    /// What `writingIfRoom` does with an error.
    func postpone(_ what: String, after error: FileError) throws(LogError) {
        if !error.isShortage { throw fail(error) }
        world.log(.warn, "\(what) wait: \(error)")
    }

    /// Returns false if room or descriptors are short. The directory does not count as full for that.
    func succeedsUnlessShort(_ body: () throws(FileError) -> Void) throws(LogError) -> Bool {
        do { try body() } catch {
            if error.isShortage { return false }
            throw fail(error)
        }
        return true
    }

    /// Like `writing`, for index entries that recovery rebuilds. On a full disk they stay in memory, so
    /// that the log can still be read and trimmed.
    func indexing(_ body: () throws(FileError) -> Void) throws(LogError) {
        do { try body() } catch {
            let refused = refusal(error)
            if !error.isNoSpace { throw refused }
        }
    }

    /// Like `writing`, but every failure takes the directory offline. It is for syncs, truncations and
    /// renames, which even a full disk leaves half done.
    package func committing<Result>(_ body: () throws(FileError) -> Result) throws(LogError)
        -> Result
    {
        do { return try body() } catch { throw fail(error) }
    }

    /// Syncs a directory, which makes the names in it durable.
    package func synchronizeNames(in directory: String) throws(LogError) {
        try committing { () throws(FileError) in try files.synchronizeDirectory(directory) }
    }

    /// Renames files to `.deleted`, to be removed when `due`. If a full disk has no room for the new
    /// name, the file is removed at once.
    func deleteLater(_ paths: [String], due: MonotonicTime) throws(LogError) {
        try committing { () throws(FileError) in
            for path in paths where try files.attributes(path) != nil {
                do throws(FileError) {
                    try files.rename(path, to: path + ".deleted")
                } catch  where error.isNoSpace {
                    try files.removeIfPresent([path])
                    continue
                } catch  where error.isMissing {
                    continue
                }
                removals.add(.file(path + ".deleted"), due: due)
            }
        }
    }
}
