package import ApusPrimitives

/// Shows segments as they will be once their directory's journal has been replayed.
///
/// It is for those who read a log directory without owning it. After a power cut, and until the next owner
/// opens the directory, acknowledged records may be in the journal alone.
///
/// It compares a journal with its segments once, when the first of them is used, and keeps only the bytes
/// that they lack. Those are dropped when the journal is gone or has another generation. It writes nothing
/// by itself. Any thread may call it.
///
/// Bound: a journal's size for each log directory.
package final class JournaledFiles: FileSystem {
    private struct Losses: Sendable {
        var generations: [UInt64?] = []
        /// By the segment's path in the log directory.
        var runs: [String: [JournalFile.Run]] = [:]
    }

    private let inner: any FileSystem
    /// By log directory.
    private let losses = Guarded<[String: Losses]>([:])

    package init(_ inner: any FileSystem) { self.inner = inner }

    package func open(_ path: String, _ mode: OpenMode) throws(FileError) -> any File {
        let file = try inner.open(path, mode)
        guard mode == .read, let runs = try lostRuns(of: path) else { return file }
        return ReplayedFile(file, runs)
    }

    package func attributes(_ path: String) throws(FileError) -> FileAttributes? {
        // First, because the owner may replay and remove the journal in between.
        let end = try lostRuns(of: path)?.last?.end ?? 0
        return try inner.attributes(path).map {
            FileAttributes(kind: $0.kind, size: max($0.size, end), modified: $0.modified)
        }
    }

    private func lostRuns(of path: String) throws(FileError) -> [JournalFile.Run]? {
        guard path.hasSuffix(".log"), let (root, name) = Self.split(path) else { return nil }
        var known = losses.withLock { $0[root] }
        if known == nil {
            known = try findLosses(in: root)
            losses.withLock { [known] in $0[root] = known }
        }
        guard let runs = known?.runs[name] else { return nil }
        let journal = try JournalFile.read(in: root, byteCount: JournalFile.firstFrame, inner)
        if journal?.generations == known?.generations { return runs }
        losses.withLock { $0[root] = Losses() }
        return nil
    }

    private func findLosses(in root: String) throws(FileError) -> Losses {
        guard let journal = try JournalFile.read(in: root, inner),
            // An earlier release has used the directory since, so the next owner will not replay the journal.
            try !CleanShutdownMarker.exists(in: root, inner)
        else { return Losses() }
        return Losses(generations: journal.generations, runs: try journal.lostRuns(in: root, inner))
    }

    /// The log directory of a segment, and the segment's path in it.
    private static func split(_ path: String) -> (root: String, name: String)? {
        let start = path.hasPrefix("/") ? "" : PosixProcess.workingDirectory() ?? ""
        let own = path.split(separator: "/").filter { $0 != "." }
        // Only the working directory is known to have no symbolic links.
        let steps = own.prefix { $0 == ".." }.count
        let names = Array(start.split(separator: "/").dropLast(steps)) + own.dropFirst(steps)
        guard names.count >= 2 else { return nil }
        return (
            names.dropLast(2).map { "/" + $0 }.joined(), names.suffix(2).joined(separator: "/")
        )
    }

    // MARK: Straight through

    package func list(_ path: String) throws(FileError) -> [String] { try inner.list(path) }
    package func capacity(_ path: String) throws(FileError) -> (total: Int, free: Int) {
        try inner.capacity(path)
    }

    // MARK: Refused

    package func createDirectory(_ path: String) throws(FileError) { throw .readOnly(path) }
    package func rename(_ path: String, to _: String) throws(FileError) { throw .readOnly(path) }
    package func remove(_ path: String) throws(FileError) { throw .readOnly(path) }
    package func removeDirectory(_ path: String) throws(FileError) { throw .readOnly(path) }
    package func synchronizeDirectory(_ path: String) throws(FileError) { throw .readOnly(path) }
    package func lock(_ path: String) throws(FileError) -> (any FileLock)? { throw .readOnly(path) }
}

/// A segment's file with runs of the journal laid over it.
private final class ReplayedFile: File {
    private let file: any File
    /// Ascending. None starts after the end of the file and the runs before it.
    private let runs: [JournalFile.Run]

    init(_ file: any File, _ runs: [JournalFile.Run]) {
        self.file = file
        self.runs = runs
    }

    var path: String { file.path }
    var descriptor: CInt? { nil }

    func size() throws(FileError) -> Int { max(try file.size(), runs.last?.end ?? 0) }

    func read(
        into buffer: UnsafeMutableRawBufferPointer, at position: Int
    ) throws(FileError) -> Int {
        var count = unsafe try file.read(into: buffer, at: position)
        for run in runs {
            let (start, end) = (max(run.position, position), min(run.end, position + buffer.count))
            guard start < end, start <= position + count else { continue }
            // Both ranges are inside their memory, and equally long.
            unsafe run.bytes.slice(start - run.position..<end - run.position).withUnsafeBytes {
                unsafe UnsafeMutableRawBufferPointer(rebasing: buffer[(start - position)...])
                    .copyMemory(from: $0)
            }
            count = max(count, end - position)
        }
        return count
    }

    func write(_: [Bytes], at _: Int) throws(FileError) { throw .readOnly(path) }
    func truncate(to _: Int) throws(FileError) { throw .readOnly(path) }
    func synchronize() throws(FileError) { throw .readOnly(path) }
}

extension FileError {
    fileprivate static func readOnly(_ path: String) -> FileError {
        FileError(operation: "change, as a reader,", path: path, code: FileError.badData)
    }
}
