internal import ApusPrimitives

/// Where the files of a backup are: in a directory or in a bucket. Names count from the backup's top. Every call may block.
protocol BackupFiles: Sendable {
    /// The path or the URL, for messages.
    var path: String { get }
    /// How much of a file of records to read at a time.
    var readBytes: Int { get }

    /// nil if there is no such file.
    func size(of name: String) throws -> Int?
    /// The files in a folder at the top, without the folder's name.
    func names(in folder: String) throws -> [String]
    func read(_ name: String, count: Int, at position: Int) throws -> Bytes
    /// Creates or replaces a file at the top, durably and in one step.
    func replace(_ name: String, with content: Bytes) throws
    /// Creates an empty file at the top, durably.
    func mark(_ name: String) throws
    func remove(_ names: [String]) throws

    /// The file that takes the next batches of a partition.
    ///
    /// - Parameters:
    ///   - files: the partition's. The last one is removed if the result takes its place.
    ///   - next: the manifest's number for a new file.
    func fileToAppend(to files: inout [ClusterBackup.RecordFile], next: inout UInt32) throws
        -> ClusterBackup.RecordFile
    /// Adds bytes after the `size` of a file that `fileToAppend` has returned. They are not yet durable.
    func append(_ bytes: Bytes, to file: ClusterBackup.RecordFile) throws
    /// Makes what was appended to these files durable.
    func synchronize(_ files: [ClusterBackup.RecordFile]) throws
    /// Makes the files at the top durable, whoever has replaced them.
    func synchronizeTop() throws
    /// Frees the bytes from `size` on, if that can be done.
    func truncate(_ name: String, to size: Int) throws
}

extension ClusterBackup.RecordFile {
    static let folder = "records"
    static let suffix = ".batches"

    var name: String { "\(Self.folder)/\(number)\(Self.suffix)" }
}

/// The files of a backup in a local directory.
struct DirectoryFiles: BackupFiles {
    /// A file gets no more batches once it has this size. Space is freed by whole files.
    private static let fileBytes = 64 << 20
    /// From so many files on, one sync of their file system costs less than a sync of each.
    private static let leastFilesForVolume = 64

    let path: String
    let files: any FileSystem
    /// Held for as long as this value lives.
    let lock: (any FileLock)?
    /// Opened before the first append, so that its sync reports every failed write-back. nil if there is no such sync.
    var volume: (any Volume)?

    var readBytes: Int { 1 << 20 }

    func size(of name: String) throws -> Int? { try files.attributes("\(path)/\(name)")?.size }

    func names(in folder: String) throws -> [String] { try files.list("\(path)/\(folder)") }

    func read(_ name: String, count: Int, at position: Int) throws -> Bytes {
        try files.open("\(path)/\(name)", .read).read(count: count, at: position)
    }

    func replace(_ name: String, with content: Bytes) throws {
        try files.replaceDurably("\(path)/\(name)", with: content, directory: path)
    }

    func mark(_ name: String) throws {
        _ = try files.open("\(path)/\(name)", .replace)
        try synchronizeTop()
    }

    func remove(_ names: [String]) throws {
        for name in names { try files.remove("\(path)/\(name)") }
    }

    func fileToAppend(to files: inout [ClusterBackup.RecordFile], next: inout UInt32)
        -> ClusterBackup.RecordFile
    {
        if let last = files.last, last.size < Self.fileBytes { return files.removeLast() }
        defer { next &+= 1 }
        return ClusterBackup.RecordFile(number: next)
    }

    func append(_ bytes: Bytes, to file: ClusterBackup.RecordFile) throws {
        try files.open("\(path)/\(file.name)", file.size == 0 ? .replace : .readWrite)
            .write(bytes, at: file.size)
    }

    func synchronize(_ written: [ClusterBackup.RecordFile]) throws {
        if let volume, written.count >= Self.leastFilesForVolume { return try volume.synchronize() }
        for file in written { try files.open("\(path)/\(file.name)", .readWrite).synchronize() }
        try files.synchronizeDirectory("\(path)/\(ClusterBackup.RecordFile.folder)")
    }

    func synchronizeTop() throws { try files.synchronizeDirectory(path) }

    func truncate(_ name: String, to size: Int) throws {
        try files.open("\(path)/\(name)", .readWrite).truncate(to: size)
    }
}
