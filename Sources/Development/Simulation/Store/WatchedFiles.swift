internal import ApusPrimitives

/// Passes each call on to the disk that is mounted at the time, and announces it first.
struct WatchedFiles: FileSystem {
    /// Gets the path, and whether the call may change something. Returns the disk.
    let disk: @Sendable (_ path: String, _ isChange: Bool) -> SimulatedDisk

    func open(_ path: String, _ mode: OpenMode) throws(FileError) -> any File {
        try disk(path, mode != .read).open(path, mode)
    }
    func list(_ path: String) throws(FileError) -> [String] { try disk(path, false).list(path) }
    func attributes(_ path: String) throws(FileError) -> FileAttributes? {
        try disk(path, false).attributes(path)
    }
    func capacity(_ path: String) throws(FileError) -> (total: Int, free: Int) {
        try disk(path, false).capacity(path)
    }
    func createDirectory(_ path: String) throws(FileError) {
        try disk(path, true).createDirectory(path)
    }
    func rename(_ path: String, to target: String) throws(FileError) {
        try disk(path, true).rename(path, to: target)
    }
    func link(_ path: String, to target: String) throws(FileError) -> Bool {
        try disk(target, true).link(path, to: target)
    }
    func remove(_ path: String) throws(FileError) { try disk(path, true).remove(path) }
    func removeDirectory(_ path: String) throws(FileError) {
        try disk(path, true).removeDirectory(path)
    }
    func synchronizeDirectory(_ path: String) throws(FileError) {
        try disk(path, true).synchronizeDirectory(path)
    }
    func lock(_ path: String) throws(FileError) -> (any FileLock)? {
        try disk(path, true).lock(path)
    }
}
