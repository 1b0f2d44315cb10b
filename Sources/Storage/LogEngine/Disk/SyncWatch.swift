internal import ApusPrimitives

/// The file system of one log directory, with a list of the syncs that have begun and not ended.
///
/// Any thread may call it. Its lock is never held during disk work, so the list can be read while the disk hangs.
///
/// Bound: one entry for each thread.
final class SyncWatch: FileSystem {
    private struct State: Sendable {
        /// The oldest comes first.
        var running: [(path: String, number: UInt64)] = []
        var begunCount: UInt64 = 0
    }

    private let inner: any FileSystem
    private let state = Guarded(State())

    init(_ inner: any FileSystem) { self.inner = inner }

    var oldest: (path: String, number: UInt64)? { state.withLock { $0.running.first } }

    fileprivate func run(_ path: String, _ sync: () throws(FileError) -> Void) throws(FileError) {
        let number = state.withLock { state in
            state.begunCount += 1
            state.running.append((path, state.begunCount))
            return state.begunCount
        }
        defer { state.withLock { $0.running.removeAll { $0.number == number } } }
        try sync()
    }

    func openWatched(_ path: String, _ mode: OpenMode) throws(FileError) -> WatchedFile {
        WatchedFile(try inner.open(path, mode), self)
    }

    /// A sync of the whole file system is listed with `path`.
    func watching(_ volume: any Volume, at path: String) -> any Volume {
        WatchedVolume(volume, path: path, self)
    }

    func open(_ path: String, _ mode: OpenMode) throws(FileError) -> any File {
        try openWatched(path, mode)
    }
    func volume(_ path: String) throws(FileError) -> (any Volume)? {
        try inner.volume(path).map { watching($0, at: path) }
    }
    func synchronizeDirectory(_ path: String) throws(FileError) {
        try run(path) { () throws(FileError) in try inner.synchronizeDirectory(path) }
    }

    // MARK: Straight through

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
    func lock(_ path: String) throws(FileError) -> (any FileLock)? { try inner.lock(path) }
    func capacity(_ path: String) throws(FileError) -> (total: Int, free: Int) {
        try inner.capacity(path)
    }
    func setModified(_ path: String, to time: Timestamp) throws(FileError) {
        try inner.setModified(path, to: time)
    }
    var descriptorLimit: Int { inner.descriptorLimit }
}

/// A file whose syncs a `SyncWatch` lists.
final class WatchedFile: File {
    /// Appends write to this directly.
    let inner: any File
    private let watch: SyncWatch
    private let turns = SyncTurns()

    fileprivate init(_ inner: any File, _ watch: SyncWatch) {
        self.inner = inner
        self.watch = watch
    }

    func synchronize() throws(FileError) {
        try turns.run { () throws(FileError) in
            try watch.run(path) { () throws(FileError) in try inner.synchronize() }
        }
    }

    var path: String { inner.path }
    var descriptor: CInt? { inner.descriptor }
    func size() throws(FileError) -> Int { try inner.size() }
    func read(
        into buffer: UnsafeMutableRawBufferPointer, at position: Int
    ) throws(FileError) -> Int {
        // The buffer is only passed on, so the caller's promise for it holds.
        unsafe try inner.read(into: buffer, at: position)
    }
    func write(_ chunks: [Bytes], at position: Int) throws(FileError) {
        try inner.write(chunks, at: position)
    }
    func write(_ bytes: Bytes, at position: Int) throws(FileError) {
        try inner.write(bytes, at: position)
    }
    func truncate(to size: Int) throws(FileError) { try inner.truncate(to: size) }
    func reserve(_ range: Range<Int>) { inner.reserve(range) }
    func releaseReserved() { inner.releaseReserved() }
}

/// A file system whose syncs a `SyncWatch` lists.
final class WatchedVolume: Volume {
    let inner: any Volume
    private let path: String
    private let watch: SyncWatch
    private let turns = SyncTurns()

    fileprivate init(_ inner: any Volume, path: String, _ watch: SyncWatch) {
        self.inner = inner
        self.path = path
        self.watch = watch
    }

    func synchronize() throws(FileError) {
        try turns.run { () throws(FileError) in
            try watch.run(path) { () throws(FileError) in try inner.synchronize() }
        }
    }
}
