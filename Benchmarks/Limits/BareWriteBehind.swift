internal import ApusPrimitives

/// What a bare loop does to the page cache of the file that it appends to.
enum BareCaching: String {
    /// It leaves the pages to the kernel.
    case unmanaged = "receive"
    /// It writes each 8 MiB back, as a leader does.
    case writtenBehind = "receive-behind"
    /// It also frees all but the last 32 MiB, as a follower does.
    case freed = "receive-freed"
}

/// The system calls of `BareCaching`, on the appending thread.
struct BareWriteBehind {
    private static let step = 8 << 20

    private let file: (any CachedFile)?
    private let frees: Bool
    private var started = 0

    init(_ caching: BareCaching, path: String) {
        file =
            caching == .unmanaged
            ? nil : (try? PosixFileSystem().open(path, .read)) as? any CachedFile
        frees = caching == .freed
    }

    mutating func noteGrowth(to size: Int) throws(BenchmarkFailed) {
        guard let file, size - started >= Self.step else { return }
        do throws(FileError) {
            try file.finishWriteBack(max(started - Self.step, 0)..<started)
            try file.startWriteBack(started..<started + Self.step)
        } catch { throw BenchmarkFailed("\(error)") }
        started += Self.step
        if frees { file.dropPages(0..<max(started - 4 * Self.step, 0)) }
    }
}
