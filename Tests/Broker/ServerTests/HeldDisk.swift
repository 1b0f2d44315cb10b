import ApusPrimitives
import ApusTestSupport
import Dispatch
import Glibc
import Synchronization
import Testing

/// The machine's files, where syncs or reads of one partition's `.log` files wait until they are
/// let through, or syncs fail, or where there is no room for its checkpoints.
final class HeldDisk: FileSystem {
    private enum Door: Sendable { case open, closed, closedToReads, failing }

    private let inner = PosixFileSystem()
    private let partition: String
    private let door = Mutex(Door.open)
    private let reached = DispatchSemaphore(value: 0)
    private let opened = WakeUp()
    private let isFull = Atomic<Bool>(false)
    fileprivate let refusedWrites = Atomic<Int>(0)
    let syncs = Atomic<Int>(0)
    let writes = Atomic<Int>(0)
    /// Both get each path, of any partition, before the call is made.
    let (openedFiles, newDirectories) = (Hook(), Hook())

    /// - Parameter partition: the name of the partition's directory.
    init(holding partition: String) { self.partition = partition }

    /// The next sync waits.
    func hold() { door.withLock { $0 = .closed } }
    /// The next read waits.
    func holdReads() { door.withLock { $0 = .closedToReads } }
    /// From now on syncs fail.
    func fail() { door.withLock { $0 = .failing } }
    /// There is no room for checkpoints of the partition; there is room again.
    func fill() { isFull.store(true, ordering: .releasing) }
    func makeRoom() { isFull.store(false, ordering: .releasing) }
    /// So many writes to the partition's `.log` files find no room.
    func refuseWrites(_ count: Int) { refusedWrites.store(count, ordering: .relaxed) }
    /// Returns when a sync or a read waits.
    func waitUntilReached() {
        if reached.wait(timeout: .now() + .seconds(HangDeadline.seconds)) == .timedOut {
            Issue.record("nothing waits for the disk after \(HangDeadline.seconds) s")
        }
    }
    /// Lets what waits and all that comes later through.
    func release() { opened.wake() }

    fileprivate func synchronize(_ file: any File) throws(FileError) {
        syncs.add(1, ordering: .relaxed)
        let state = door.withLock { door in
            defer { if door == .closed { door = .open } }
            return door
        }
        switch state {
        case .open, .closedToReads: break
        case .closed:
            reached.signal()
            opened.sleep()
        case .failing: throw FileError(operation: "sync", path: file.path, code: EIO)
        }
        try file.synchronize()
    }

    fileprivate func waitBeforeRead() {
        let mustWait = door.withLock { door in
            guard door == .closedToReads else { return false }
            door = .open
            return true
        }
        if !mustWait { return }
        reached.signal()
        opened.sleep()
    }

    func open(_ path: String, _ mode: OpenMode) throws(FileError) -> any File {
        openedFiles.report(path)
        let isOfPartition = path.contains("/\(partition)/")
        if isOfPartition, path.hasSuffix(".tmp"), isFull.load(ordering: .acquiring) {
            throw FileError(operation: "open", path: path, code: ENOSPC)
        }
        let file = try inner.open(path, mode)
        guard isOfPartition, path.hasSuffix(".log") else { return file }
        return HeldFile(inner: file, disk: self)
    }
    func createDirectory(_ path: String) throws(FileError) {
        newDirectories.report(path)
        try inner.createDirectory(path)
    }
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
}

private final class HeldFile: File {
    private let inner: any File
    private let disk: HeldDisk

    init(inner: any File, disk: HeldDisk) {
        self.inner = inner
        self.disk = disk
    }

    var path: String { inner.path }
    var descriptor: CInt? { inner.descriptor }
    func size() throws(FileError) -> Int { try inner.size() }
    func read(
        into buffer: UnsafeMutableRawBufferPointer, at position: Int
    ) throws(FileError) -> Int {
        disk.waitBeforeRead()
        return unsafe try inner.read(into: buffer, at: position)
    }
    func write(_ chunks: [Bytes], at position: Int) throws(FileError) {
        disk.writes.add(1, ordering: .relaxed)
        if disk.refusedWrites.subtract(1, ordering: .relaxed).oldValue > 0 {
            throw FileError(operation: "write", path: path, code: ENOSPC)
        }
        try inner.write(chunks, at: position)
    }
    func truncate(to size: Int) throws(FileError) { try inner.truncate(to: size) }
    func synchronize() throws(FileError) { try disk.synchronize(inner) }
}
