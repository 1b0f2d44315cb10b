import ApusPrimitives
import Synchronization

/// The machine's files, as on a volume of macOS or Windows that is mounted two levels below the root: case is
/// ignored, and a name keeps the spelling with which it was created.
final class CaseIgnoringFiles: FileSystem {
    /// Case is ignored only in paths that contain this; nowhere if it is nil.
    let volume: Mutex<String?>
    private let inner = PosixFileSystem()

    init(volume: String? = "/") { self.volume = Mutex(volume) }

    private func stored(_ path: String) -> String {
        guard let volume = volume.withLock({ $0 }), path.contains(volume) else { return path }
        return path.split(separator: "/").enumerated().reduce("") { above, step in
            let name = String(step.element)
            let names = step.offset < 2 ? [] : (try? inner.list(above)) ?? []
            return above + "/" + (names.first { $0.lowercased() == name.lowercased() } ?? name)
        }
    }

    func open(_ path: String, _ mode: OpenMode) throws(FileError) -> any File {
        try inner.open(stored(path), mode)
    }
    func list(_ path: String) throws(FileError) -> [String] {
        try inner.list(stored(path))
    }
    func attributes(_ path: String) throws(FileError) -> FileAttributes? {
        try inner.attributes(stored(path))
    }
    func capacity(_ path: String) throws(FileError) -> (total: Int, free: Int) {
        try inner.capacity(stored(path))
    }
    func createDirectory(_ path: String) throws(FileError) {
        try inner.createDirectory(stored(path))
    }
    func rename(_ path: String, to target: String) throws(FileError) {
        try inner.rename(stored(path), to: stored(target))
    }
    func remove(_ path: String) throws(FileError) {
        try inner.remove(stored(path))
    }
    func removeDirectory(_ path: String) throws(FileError) {
        try inner.removeDirectory(stored(path))
    }
    func synchronizeDirectory(_ path: String) throws(FileError) {
        try inner.synchronizeDirectory(stored(path))
    }
    func lock(_ path: String) throws(FileError) -> (any FileLock)? {
        try inner.lock(stored(path))
    }
}
