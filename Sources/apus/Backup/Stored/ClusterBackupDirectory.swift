internal import ApusPrimitives
internal import ApusRecordFormat

/// The files of a cluster's backup, locked for as long as this value lives.
///
/// Invariant: the bytes that the manifest on disk lists never change. A backup only appends to files
/// and creates new ones. It then syncs them and replaces the manifest in one step, and only after that
/// removes what the new manifest does not list.
struct ClusterBackupDirectory: Sendable {
    private static let manifestName = "apus-cluster-backup"
    private static let lockName = manifestName + ".lock"
    private static let recordsName = "records"
    private static let suffix = ".batches"
    /// A file gets no more batches once it has this size. Space is freed by whole files.
    private static let fileBytes = 64 << 20

    let path: String
    let files: any FileSystem
    private let lock: (any FileLock)?

    private var manifestPath: String { "\(path)/\(Self.manifestName)" }
    private var recordsPath: String { "\(path)/\(Self.recordsName)" }

    /// Opens a backup to update it, or creates the directory for one.
    init(writing path: String, _ files: any FileSystem) throws {
        try files.createDirectoryDurably(path)
        let names = try files.list(path).filter { $0 != "lost+found" }
        guard names.isEmpty || names.contains(Self.manifestName) || names.contains(Self.lockName)
        else {
            throw BackupFailure(
                "\(path) is not empty and is not a backup of a cluster; name a new directory")
        }
        (self.path, self.files, lock) = (path, files, try Self.takeLock(in: path, files))
        try files.createDirectoryDurably(recordsPath)
    }

    init(reading path: String, _ files: any FileSystem) throws {
        guard try files.attributes("\(path)/\(Self.manifestName)") != nil else {
            throw BackupFailure("\(path) has no complete backup of a cluster")
        }
        (self.path, self.files) = (path, files)
        // The directory may be read-only. The checksums still catch a file that changes.
        do { lock = try Self.takeLock(in: path, files) } catch is FileError { lock = nil }
    }

    private static func takeLock(in path: String, _ files: any FileSystem) throws -> any FileLock {
        guard let lock = try files.lock("\(path)/\(lockName)") else {
            throw BackupFailure("another backup or restore is using \(path); wait until it ends")
        }
        return lock
    }

    func path(of file: ClusterBackup.RecordFile) -> String {
        "\(recordsPath)/\(file.number)\(Self.suffix)"
    }

    /// nil until the first backup is complete.
    func manifest() throws -> ClusterBackup? {
        guard try files.attributes(manifestPath) != nil else { return nil }
        return try ClusterBackup(
            decoding: files.readAll(manifestPath, limit: 1 << 30), at: manifestPath)
    }

    /// Whether the file is there, and long enough.
    func has(_ file: ClusterBackup.RecordFile) throws -> Bool {
        try files.attributes(path(of: file))?.size ?? -1 >= file.size
    }

    /// Appends batches to a partition's files, and lists them in `backup`. Nothing is synced.
    ///
    /// - Returns: the number of the file that has them.
    func append(
        _ batches: [RecordBatch], to partition: TopicPartition, in backup: inout ClusterBackup
    ) throws -> UInt32 {
        var stored = backup[partition]
        var file = ClusterBackup.RecordFile(number: backup.nextFile)
        if let last = stored.files.last, last.size < Self.fileBytes {
            file = stored.files.removeLast()
        } else {
            backup.nextFile &+= 1
        }
        var writer = ByteWriter(capacity: batches.reduce(0) { $0 + $1.bytes.count })
        for batch in batches {
            writer.write(raw: batch.bytes)
            file.end = batch.header.nextOffset
        }
        let bytes = writer.finish()
        try files.open(path(of: file), file.size == 0 ? .replace : .readWrite)
            .write(bytes, at: file.size)
        file.size += bytes.count
        file.checksum = CRC32C.checksum(bytes, continuing: file.checksum)
        stored.files.append(file)
        backup[partition] = stored
        return file.number
    }

    /// Makes `backup` the directory's backup, durably.
    ///
    /// - Parameter written: the numbers of the files that were appended to.
    func commit(_ backup: ClusterBackup, written: Set<UInt32>) throws {
        for file in backup.files where written.contains(file.number) {
            try files.open(path(of: file), .readWrite).synchronize()
        }
        try files.synchronizeDirectory(recordsPath)
        try files.replaceDurably(manifestPath, with: backup.encoded(), directory: path)
    }

    /// Removes the files and the bytes that the manifest on disk does not list.
    func removeUnlisted() throws {
        // After a power cut an earlier manifest must not come back without its files.
        try files.synchronizeDirectory(path)
        let sizes = Dictionary((try manifest()?.files ?? []).map { (path(of: $0), $0.size) }) { $1 }
        for name in try files.list(recordsPath) where name.hasSuffix(Self.suffix) {
            let path = "\(recordsPath)/\(name)"
            guard let size = sizes[path] else {
                try files.remove(path)
                continue
            }
            if try files.attributes(path)?.size ?? 0 > size {
                try files.open(path, .readWrite).truncate(to: size)
            }
        }
    }
}
