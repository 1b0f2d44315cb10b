package import ApusPrimitives

/// A call that a `FaultyFileSystem` announces before it makes it.
package enum FileCall: Sendable {
    case open(OpenMode)
    case createDirectory
    case rename(to: String)
    case remove
    case read
    case truncate
    case synchronize
    case synchronizeDirectory
}

/// Decides what goes wrong in a `FaultyFileSystem`. Each default is a healthy disk of this machine.
package protocol FileFaults: Sendable {
    /// Runs on the caller's thread. It may count the call, block it, or fail it by throwing.
    func before(_ call: FileCall, _ path: String) throws(FileError)
    /// Carries out a write, or a part of it, or none.
    func write(_ chunks: [Bytes], at position: Int, to file: any File) throws(FileError)
    /// The file system that holds `path`, and the path that it has there.
    func locate(_ path: String) -> (disk: any FileSystem, path: String)
    /// The space to report instead of the real one.
    func capacity(_ path: String) -> (total: Int, free: Int)?
    /// What syncs the whole file system, if that is possible.
    var volume: (any Volume)? { get }
    /// Whether syncs are only announced. That saves time, and only a power cut could show it.
    var skipsSyncs: Bool { get }
    /// Gets the calls about the page cache. Without one they do nothing, and every page counts as cached.
    var pageCache: RecordedPageCache? { get }
}

extension FileFaults {
    package func before(_: FileCall, _: String) throws(FileError) {}

    package func write(_ chunks: [Bytes], at position: Int, to file: any File) throws(FileError) {
        try file.write(chunks, at: position)
    }

    package func locate(_ path: String) -> (disk: any FileSystem, path: String) {
        (PosixFileSystem(), path)
    }

    package func capacity(_: String) -> (total: Int, free: Int)? { nil }
    package var volume: (any Volume)? { nil }
    package var skipsSyncs: Bool { false }
    package var pageCache: RecordedPageCache? { nil }
}
