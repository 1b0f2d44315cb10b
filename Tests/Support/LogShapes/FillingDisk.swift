package import ApusPrimitives
internal import Synchronization

/// Files in memory on a disk that fills up when a test says so. As on a real disk, removing or
/// truncating a file makes room again. Names take no space.
///
/// Paths below `FillingDisk.elsewhere` are on a second disk, which never fills up.
package final class FillingDisk: FileSystem {
    package static let elsewhere = "/elsewhere"
    private static let size = 1 << 30

    private enum Space {
        case plenty
        /// So many more writes may grow a file.
        case fillsAfter(writes: Int)
        case limited(to: Int)
    }

    private let main: MemoryFileSystem
    private let second: MemoryFileSystem
    private let clock: any Clock
    private let space = Mutex(Space.plenty)

    package init(clock: any Clock) {
        self.clock = clock
        main = MemoryFileSystem(capacity: Self.size, clock: clock)
        second = MemoryFileSystem(capacity: Self.size, clock: clock)
    }

    // MARK: Filling

    /// Leaves no byte free.
    package func fill() { space.withLock { $0 = .limited(to: used) } }

    /// Lets `writes` writes grow their files. Half of the next one fits, and then no byte is free.
    package func fill(afterWrites writes: Int) {
        space.withLock { $0 = .fillsAfter(writes: writes) }
    }

    package func makeRoom() { space.withLock { $0 = .plenty } }

    /// Whether the disk has filled up since the last `makeRoom`.
    package var hasFilled: Bool {
        space.withLock { if case .limited = $0 { true } else { false } }
    }

    /// Bytes in files.
    package var used: Int { Self.size - main.capacity("/").free }

    /// How many of `bytes` more fit.
    fileprivate func room(for bytes: Int) -> Int {
        space.withLock { space in
            if case .fillsAfter(let writes) = space {
                space =
                    writes == 0 ? .limited(to: used + bytes / 2) : .fillsAfter(writes: writes - 1)
            }
            guard case .limited(let limit) = space else { return bytes }
            return min(bytes, max(limit - used, 0))
        }
    }

    /// A disk with plenty of room and the directory `path`, as a killed process would leave it.
    package func copy(of path: String) throws -> FillingDisk {
        let copy = FillingDisk(clock: clock)
        var directories = [path]
        while let directory = directories.popLast() {
            try copy.createDirectory(directory)
            for item in try list(directory).map({ directory + "/" + $0 }) {
                if attributes(item)?.kind == .directory {
                    directories.append(item)
                } else {
                    try copy.open(item, .replace).write(readAll(item, limit: .max), at: 0)
                }
            }
        }
        return copy
    }

    // MARK: FileSystem

    private func disk(_ path: String) -> MemoryFileSystem {
        path.hasPrefix(Self.elsewhere) ? second : main
    }

    package func open(_ path: String, _ mode: OpenMode) throws(FileError) -> any File {
        let file = try disk(path).open(path, mode)
        return disk(path) === main ? LimitedFile(file, on: self) : file
    }
    package func createDirectory(_ path: String) throws(FileError) {
        try disk(path).createDirectory(path)
    }
    package func list(_ path: String) throws(FileError) -> [String] { try disk(path).list(path) }
    package func attributes(_ path: String) -> FileAttributes? { disk(path).attributes(path) }
    package func rename(_ path: String, to target: String) throws(FileError) {
        try disk(path).rename(path, to: target)
    }
    package func remove(_ path: String) throws(FileError) { try disk(path).remove(path) }
    package func removeDirectory(_ path: String) throws(FileError) {
        try disk(path).removeDirectory(path)
    }
    package func synchronizeDirectory(_: String) {}
    package func lock(_ path: String) -> (any FileLock)? { disk(path).lock(path) }
    package func capacity(_ path: String) -> (total: Int, free: Int) {
        guard disk(path) === main, case .limited(let limit) = space.withLock({ $0 }) else {
            return disk(path).capacity(path)
        }
        return (Self.size, max(limit - used, 0))
    }
}

/// A file that grows only as far as its disk has room.
private final class LimitedFile: File {
    private let file: any File
    private let disk: FillingDisk

    init(_ file: any File, on disk: FillingDisk) {
        self.file = file
        self.disk = disk
    }

    var path: String { file.path }
    var descriptor: CInt? { nil }
    func size() throws(FileError) -> Int { try file.size() }
    func truncate(to size: Int) throws(FileError) { try file.truncate(to: size) }
    func synchronize() {}

    func read(into buffer: UnsafeMutableRawBufferPointer, at position: Int) throws(FileError) -> Int
    {
        unsafe try file.read(into: buffer, at: position)
    }

    func write(_ chunks: [Bytes], at position: Int) throws(FileError) {
        let bytes = chunks.count == 1 ? chunks[0] : Bytes(chunks.flatMap(\.array))
        let growth = position + bytes.count - (try file.size())
        let missing = growth > 0 ? growth - disk.room(for: growth) : 0
        if missing < bytes.count {
            try file.write(bytes.slice(0..<bytes.count - missing), at: position)
        }
        if missing > 0 { throw FileError(operation: "write", path: path, code: FileError.noSpace) }
    }
}
