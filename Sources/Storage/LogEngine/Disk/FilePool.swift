internal import ApusPrimitives
internal import Synchronization

/// The files of one log directory, with a limit on their open descriptors.
///
/// A caller keeps a file as long as it likes. The pool closes descriptors that were not used lately, and
/// reopens them on demand.
///
/// If more files take turns than the pool holds, the one that was unused longest is the next to be needed.
/// So a full pool keeps most of its files while they are in use, and the others share a few *passing*
/// places. Each of the two parts is a clock with a second chance.
///
/// A sync or a send needs the descriptor itself, and gets it from `holding()`. Such files come on top
/// of the limit, so no caller holds more than half of it.
///
/// All other calls go straight to the directory's `SyncWatch`. Any thread may call it.
final class FilePool: FileSystem {
    /// The open files, and the hands of the clocks. The passing places come first.
    private struct Ring: Sendable {
        var slots: [FileSlot] = []
        var passingHand = 0
        var keptHand = 0
        /// So many more files get a passing place before the next kept one is checked.
        var checkDelay = 0
    }

    /// A pool with no more places than this has only passing ones.
    private static let leastPassing = 64
    /// The `checkDelay` after a kept file was found in use.
    private static let checkInterval = 8

    private let inner: SyncWatch
    /// The most descriptors that are open at a time.
    let limit: Int
    private let ring = Guarded(Ring(), rank: .filePool)
    private let lostTrack = Atomic<Bool>(false)
    private let unsyncedCloses = Atomic(0)

    init(_ inner: SyncWatch, limit: Int) {
        self.inner = inner
        self.limit = max(limit, 1)
    }

    /// Descriptors held now.
    var openCount: Int { ring.withLock { $0.slots.count } }

    /// Whether a file with unsynced writes was closed since the last call. The kernel may not report a
    /// failed write-back to a new descriptor, but it still reports it to a sync of the whole file
    /// system.
    func takeLostTrack() -> Bool { lostTrack.exchange(false, ordering: .acquiringAndReleasing) }

    /// How many files with unsynced writes have been closed.
    var unsyncedCloseCount: Int { unsyncedCloses.load(ordering: .acquiring) }

    func open(_ path: String, _ mode: OpenMode) throws(FileError) -> any File {
        let slot = FileSlot()
        let file = PooledFile(path: path, slot: slot, pool: self)
        admit(slot, try acquire(path, mode))
        return file
    }

    /// Gives a slot without a descriptor its file again.
    fileprivate func reopen(_ slot: FileSlot, _ path: String) throws(FileError) -> WatchedFile {
        admit(slot, try acquire(path, .readWrite))
    }

    /// Opens a file. If the process has no descriptor left, it closes others in the pool first.
    private func acquire(_ path: String, _ mode: OpenMode) throws(FileError) -> WatchedFile {
        do throws(FileError) {
            return try inner.openWatched(path, mode)
        } catch  where error.isOutOfDescriptors {
            closeQuarter()
            return try inner.openWatched(path, mode)
        }
    }

    /// Gives the slot a file, unless another thread was first. Returns the slot's file.
    @discardableResult
    private func admit(_ slot: FileSlot, _ file: WatchedFile) -> WatchedFile {
        let installed = slot.install(file)
        guard installed === file else { return installed }
        let closed = ring.withLock { (ring) -> WatchedFile? in
            let victim = ring.slots.count < limit ? nil : nextVictim(&ring)
            slot.place = ring.slots.count
            ring.slots.append(slot)
            // The last slot moves to the victim's place.
            return victim.flatMap { take($0, &ring) }
        }
        // This closes the descriptor, outside the lock.
        withExtendedLifetime(closed) {}
        return installed
    }

    /// The file to close for another one.
    ///
    /// - Precondition: the ring is not empty.
    private func nextVictim(_ ring: inout Ring) -> FileSlot {
        let count = ring.slots.count
        let passing = min(max(limit / 16, Self.leastPassing), count)
        if ring.checkDelay > 0 {
            ring.checkDelay -= 1
        } else if passing < count {
            ring.keptHand = (ring.keptHand + 1) % (count - passing)
            let slot = ring.slots[passing + ring.keptHand]
            if !slot.takeUsed() { return slot }
            ring.checkDelay = Self.checkInterval
        }
        // Other threads may use the files as fast as the hand passes them.
        for _ in 0...passing {
            ring.passingHand = (ring.passingHand + 1) % passing
            if !ring.slots[ring.passingHand].takeUsed() { break }
        }
        return ring.slots[ring.passingHand]
    }

    private func closeQuarter() {
        let closed = ring.withLock { ring in
            (0..<(ring.slots.count + 3) / 4).map { _ in take(nextVictim(&ring), &ring) }
        }
        withExtendedLifetime(closed) {}
    }

    fileprivate func release(_ slot: FileSlot) {
        let closed = ring.withLock { take(slot, &$0) }
        withExtendedLifetime(closed) {}
    }

    /// Takes a slot out of the ring, and its file out of the slot.
    private func take(_ slot: FileSlot, _ ring: inout Ring) -> WatchedFile? {
        guard let place = slot.place else { return nil }
        let last = ring.slots.removeLast()
        if last !== slot {
            ring.slots[place] = last
            last.place = place
        }
        slot.place = nil
        let (file, wasWritten) = slot.empty()
        if wasWritten {
            lostTrack.store(true, ordering: .releasing)
            unsyncedCloses.wrappingAdd(1, ordering: .releasing)
        }
        return file
    }
}

/// A file's place in the pool.
///
/// `@unchecked Sendable`: `place` is used only under the pool's lock, and the rest has a lock of its
/// own.
private final class FileSlot: @unchecked Sendable {
    private struct State: Sendable {
        var file: WatchedFile?
        /// That of `file`, so that an append has one object less to load.
        var inner: (any File)?
        var wasUsed = false
        var wasWritten = false
    }
    private let state = Guarded(State(), rank: .pooledFile)
    /// Its index in the ring; nil while it has no descriptor.
    var place: Int?

    /// The open file, which then counts as used.
    @inline(__always)
    var file: WatchedFile? {
        state.withLock { state in
            state.wasUsed = true
            return state.file
        }
    }

    /// The open file, which then counts as used and written.
    @inline(__always)
    var writable: (any File)? {
        state.withLock { state in
            if state.inner == nil { return nil }
            state.wasUsed = true
            state.wasWritten = true
            return state.inner
        }
    }

    func install(_ file: WatchedFile) -> WatchedFile {
        state.withLock { state in
            if let earlier = state.file { return earlier }
            state.file = file
            state.inner = file.inner
            state.wasUsed = true
            return file
        }
    }

    func noteWrite() { state.withLock { $0.wasWritten = true } }
    func forgetWrite() { state.withLock { $0.wasWritten = false } }

    /// Whether it was used since the hand last passed it.
    func takeUsed() -> Bool {
        state.withLock { state in
            defer { state.wasUsed = false }
            return state.wasUsed
        }
    }

    func empty() -> (file: WatchedFile?, wasWritten: Bool) {
        state.withLock { state in
            defer { state = State() }
            return (state.file, state.wasWritten)
        }
    }
}

/// A file whose descriptor may be closed and reopened. Its path must name the same file while it is in
/// use.
private final class PooledFile: File {
    let path: String
    private let slot: FileSlot
    private let pool: FilePool

    init(path: String, slot: FileSlot, pool: FilePool) {
        self.path = path
        self.slot = slot
        self.pool = pool
    }

    deinit { pool.release(slot) }

    private var current: WatchedFile {
        get throws(FileError) {
            if let file = slot.file { return file }
            return try pool.reopen(slot, path)
        }
    }

    private var writable: any File {
        get throws(FileError) {
            if let file = slot.writable { return file }
            let file = try pool.reopen(slot, path)
            slot.noteWrite()
            return file.inner
        }
    }

    /// It has no stable descriptor. See `holding`.
    var descriptor: CInt? { nil }
    func holding() throws(FileError) -> any File { try current }
    func size() throws(FileError) -> Int { try current.inner.size() }
    func read(
        into buffer: UnsafeMutableRawBufferPointer, at position: Int
    ) throws(FileError) -> Int {
        unsafe try current.inner.read(into: buffer, at: position)
    }
    func write(_ chunks: [Bytes], at position: Int) throws(FileError) {
        try writable.write(chunks, at: position)
    }
    func write(_ bytes: Bytes, at position: Int) throws(FileError) {
        try writable.write(bytes, at: position)
    }
    func truncate(to size: Int) throws(FileError) {
        try writable.truncate(to: size)
    }
    func synchronize() throws(FileError) {
        let file = try current
        // Before the sync, so that a write during it counts as unsynced.
        noteSynchronization()
        do throws(FileError) {
            try file.synchronize()
        } catch {
            slot.noteWrite()
            throw error
        }
    }
    func noteSynchronization() { slot.forgetWrite() }
    func reserve(_ range: Range<Int>) { try? current.reserve(range) }
    func releaseReserved() { try? current.releaseReserved() }
}

// MARK: Straight through

extension FilePool {
    func createDirectory(_ path: String) throws(FileError) { try inner.createDirectory(path) }
    func list(_ path: String) throws(FileError) -> [String] { try inner.list(path) }
    func attributes(_ path: String) throws(FileError) -> FileAttributes? {
        try inner.attributes(path)
    }
    func rename(_ path: String, to target: String) throws(FileError) {
        try inner.rename(path, to: target)
    }
    func remove(_ path: String) throws(FileError) { try inner.remove(path) }
    func removeDirectory(_ path: String) throws(FileError) { try inner.removeDirectory(path) }
    func synchronizeDirectory(_ path: String) throws(FileError) {
        try inner.synchronizeDirectory(path)
    }
    func lock(_ path: String) throws(FileError) -> (any FileLock)? { try inner.lock(path) }
    func capacity(_ path: String) throws(FileError) -> (total: Int, free: Int) {
        try inner.capacity(path)
    }
    func setModified(_ path: String, to time: Timestamp) throws(FileError) {
        try inner.setModified(path, to: time)
    }
    func volume(_ path: String) throws(FileError) -> (any Volume)? { try inner.volume(path) }
    var descriptorLimit: Int { inner.descriptorLimit }
}
