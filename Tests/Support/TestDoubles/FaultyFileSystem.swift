package import ApusPrimitives

/// Passes each call on to another file system, unless a test's `FileFaults` interfere.
///
/// It has no hard links, so a copy goes through reads and writes, which can fail.
package struct FaultyFileSystem: FileSystem {
    private let faults: any FileFaults

    package init(_ faults: any FileFaults) { self.faults = faults }

    package func open(_ path: String, _ mode: OpenMode) throws(FileError) -> any File {
        try faults.before(.open(mode), path)
        let place = faults.locate(path)
        return FaultyFile(try place.disk.open(place.path, mode), faults)
    }

    package func createDirectory(_ path: String) throws(FileError) {
        try faults.before(.createDirectory, path)
        let place = faults.locate(path)
        try place.disk.createDirectory(place.path)
    }

    package func rename(_ path: String, to target: String) throws(FileError) {
        try faults.before(.rename(to: target), path)
        let place = faults.locate(path)
        try place.disk.rename(place.path, to: faults.locate(target).path)
    }

    package func remove(_ path: String) throws(FileError) {
        try faults.before(.remove, path)
        let place = faults.locate(path)
        try place.disk.remove(place.path)
    }

    package func synchronizeDirectory(_ path: String) throws(FileError) {
        try faults.before(.synchronizeDirectory, path)
        if faults.skipsSyncs { return }
        let place = faults.locate(path)
        try place.disk.synchronizeDirectory(place.path)
    }

    package func capacity(_ path: String) throws(FileError) -> (total: Int, free: Int) {
        if let reported = faults.capacity(path) { return reported }
        let place = faults.locate(path)
        return try place.disk.capacity(place.path)
    }

    package func volume(_: String) throws(FileError) -> (any Volume)? { faults.volume }

    package func list(_ path: String) throws(FileError) -> [String] {
        let place = faults.locate(path)
        return try place.disk.list(place.path)
    }

    package func attributes(_ path: String) throws(FileError) -> FileAttributes? {
        let place = faults.locate(path)
        return try place.disk.attributes(place.path)
    }

    package func setModified(_ path: String, to time: Timestamp) throws(FileError) {
        let place = faults.locate(path)
        try place.disk.setModified(place.path, to: time)
    }

    package func removeDirectory(_ path: String) throws(FileError) {
        let place = faults.locate(path)
        try place.disk.removeDirectory(place.path)
    }

    package func lock(_ path: String) throws(FileError) -> (any FileLock)? {
        let place = faults.locate(path)
        return try place.disk.lock(place.path)
    }
}

private final class FaultyFile: File {
    private let base: any File
    private let faults: any FileFaults

    init(_ base: any File, _ faults: any FileFaults) { (self.base, self.faults) = (base, faults) }

    var path: String { base.path }
    var descriptor: CInt? { base.descriptor }
    func size() throws(FileError) -> Int { try base.size() }
    func reserve(_ range: Range<Int>) { base.reserve(range) }
    func releaseReserved() { base.releaseReserved() }

    func read(into buffer: UnsafeMutableRawBufferPointer, at position: Int) throws(FileError) -> Int
    {
        try faults.before(.read, path)
        // The buffer is the caller's, and is only passed on.
        return unsafe try base.read(into: buffer, at: position)
    }

    func write(_ chunks: [Bytes], at position: Int) throws(FileError) {
        try faults.write(chunks, at: position, to: base)
    }

    func truncate(to size: Int) throws(FileError) {
        try faults.before(.truncate, path)
        try base.truncate(to: size)
    }

    func synchronize() throws(FileError) {
        try faults.before(.synchronize, path)
        if !faults.skipsSyncs { try base.synchronize() }
    }
}

extension FaultyFile: CachedFile {
    func startWriteBack(_: Range<Int>) {}
    func finishWriteBack(_ range: Range<Int>) throws(FileError) {
        try faults.pageCache?.writeBack(range, of: path)
    }
    func dropPages(_ range: Range<Int>) { faults.pageCache?.drop(range, of: path) }
    func isCached(_ range: Range<Int>) -> Bool? {
        range.lowerBound >= faults.pageCache?.state.withLock { $0.cachedFrom } ?? 0
    }
    var roomForOldPages: Int { faults.pageCache?.state.withLock { $0.roomForOldPages } ?? .max }
}
