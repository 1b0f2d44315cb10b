package import ApusPrimitives
internal import ApusTestDoubles
internal import Synchronization

/// Files in memory on a disk that fills up when a test says so. As on a real disk, removing or
/// truncating a file makes room again. Names take no space.
///
/// Paths below `FillingDisk.elsewhere` are on a second disk, which never fills up.
package final class FillingDisk: FileFaults {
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
    private func room(for bytes: Int) -> Int {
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
        let (source, target) = (FaultyFileSystem(self), FaultyFileSystem(copy))
        var directories = [path]
        while let directory = directories.popLast() {
            try target.createDirectory(directory)
            for item in try source.list(directory).map({ directory + "/" + $0 }) {
                if try source.attributes(item)?.kind == .directory {
                    directories.append(item)
                } else {
                    try target.open(item, .replace).write(source.readAll(item, limit: .max), at: 0)
                }
            }
        }
        return copy
    }

    // MARK: FileFaults

    package var skipsSyncs: Bool { true }

    package func locate(_ path: String) -> (disk: any FileSystem, path: String) {
        (path.hasPrefix(Self.elsewhere) ? second : main, path)
    }

    package func capacity(_ path: String) -> (total: Int, free: Int)? {
        guard !path.hasPrefix(Self.elsewhere), case .limited(let limit) = space.withLock({ $0 })
        else { return nil }
        return (Self.size, max(limit - used, 0))
    }

    /// A file grows only as far as its disk has room.
    package func write(_ chunks: [Bytes], at position: Int, to file: any File) throws(FileError) {
        if file.path.hasPrefix(Self.elsewhere) { return try file.write(chunks, at: position) }
        let bytes = chunks.count == 1 ? chunks[0] : Bytes(chunks.flatMap(\.array))
        let growth = position + bytes.count - (try file.size())
        let missing = growth > 0 ? growth - room(for: growth) : 0
        if missing < bytes.count {
            try file.write(bytes.slice(0..<bytes.count - missing), at: position)
        }
        if missing > 0 {
            throw FileError(operation: "write", path: file.path, code: FileError.noSpace)
        }
    }
}
