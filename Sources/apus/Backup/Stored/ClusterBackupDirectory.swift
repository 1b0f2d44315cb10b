internal import ApusPrimitives
internal import ApusRecordFormat

/// The files of a cluster's backup, locked for as long as this value lives.
///
/// Invariant: the bytes that the manifest on disk lists never change. A backup only appends to files
/// and creates new ones. It then syncs them and replaces the manifest in one step, and only after that
/// removes what the new manifest does not list.
///
/// The manifest is stored twice, and the second file is read if the first is damaged or missing.
/// Nothing is removed while the two differ, so either one describes a whole backup.
struct ClusterBackupDirectory: Sendable {
    private static let manifestName = "apus-cluster-backup"
    private static let manifestNames = [manifestName, manifestName + ".copy"]
    private static let manifestLimit = 1 << 30
    /// Exists until the first backup is complete. Without it, records have lost their manifest.
    private static let firstRunName = manifestName + ".new"
    private static let lockName = manifestName + ".lock"
    private static let recordsName = "records"
    private static let suffix = ".batches"
    /// A file gets no more batches once it has this size. Space is freed by whole files.
    private static let fileBytes = 64 << 20

    let path: String
    let files: any FileSystem
    private let lock: (any FileLock)?

    private var manifestPaths: [String] { Self.manifestNames.map { "\(path)/\($0)" } }
    private var firstRunPath: String { "\(path)/\(Self.firstRunName)" }
    private var recordsPath: String { "\(path)/\(Self.recordsName)" }

    /// Opens a backup to update it, or creates the directory for one.
    init(writing path: String, _ files: any FileSystem) throws {
        try files.createDirectoryDurably(path)
        let names = try files.list(path).filter { $0 != "lost+found" }
        guard
            names.isEmpty || (Self.manifestNames + [Self.lockName]).contains(where: names.contains)
        else {
            throw BackupFailure(
                "\(path) is not empty and is not a backup of a cluster; name a new directory")
        }
        (self.path, self.files, lock) = (path, files, try Self.takeLock(in: path, files))
        try files.createDirectoryDurably(recordsPath)
    }

    /// Opens a backup to update it, but creates none.
    init(pruning path: String, _ files: any FileSystem) throws {
        try Self.expectManifest(in: path, files)
        try self.init(writing: path, files)
    }

    init(reading path: String, _ files: any FileSystem) throws {
        try Self.expectManifest(in: path, files)
        (self.path, self.files) = (path, files)
        // The directory may be read-only. The checksums still catch a file that changes.
        do { lock = try Self.takeLock(in: path, files) } catch is FileError { lock = nil }
    }

    private static func expectManifest(in path: String, _ files: any FileSystem) throws {
        if try manifestNames.allSatisfy({ try files.attributes("\(path)/\($0)") == nil }) {
            throw incomplete(path)
        }
    }

    private static func incomplete(_ path: String) -> BackupFailure {
        BackupFailure("\(path) has no complete backup of a cluster")
    }

    private static func takeLock(in path: String, _ files: any FileSystem) throws -> any FileLock {
        guard let lock = try files.lock("\(path)/\(lockName)") else {
            throw BackupFailure("another backup or restore is using \(path); wait until it ends")
        }
        return lock
    }

    func path(of file: ClusterBackup.RecordFile) -> String { path(ofFile: file.number) }

    private func path(ofFile number: UInt32) -> String { "\(recordsPath)/\(number)\(Self.suffix)" }

    private func recordFilePaths() throws -> [String] {
        try files.list(recordsPath).filter { $0.hasSuffix(Self.suffix) }.map {
            "\(recordsPath)/\($0)"
        }
    }

    /// nil until the first backup is complete. Throws if neither of its files can be read.
    ///
    /// - Parameter note: is told if only one of the files can be read.
    func manifest(note: (String) -> Void = { _ in }) throws -> ClusterBackup? {
        var (found, failure, problem) = (ClusterBackup?.none, (any Error)?.none, "")
        for path in manifestPaths {
            do {
                guard try files.attributes(path) != nil else {
                    let reason = path == manifestPaths[0] ? "" : " (earlier releases wrote none)"
                    problem = "\(path) is missing\(reason)"
                    continue
                }
                let backup = try ClusterBackup(
                    decoding: files.readAll(path, limit: Self.manifestLimit), at: path)
                found = found ?? backup
            } catch let error as ClusterBackup.LaterVersion {
                throw error
            } catch {
                (failure, problem) = (failure ?? error, "\(error)")
            }
        }
        if found == nil, let failure { throw failure }
        if found != nil, !problem.isEmpty {
            note("\(problem); the other manifest is used, and the next backup writes both")
        }
        return found
    }

    /// Like `manifest`, but throws if there is none.
    func completeManifest(note: (String) -> Void) throws -> ClusterBackup {
        guard let backup = try manifest(note: note) else { throw Self.incomplete(path) }
        return backup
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
        let bytes = backup.encoded()
        guard bytes.count <= Self.manifestLimit else {
            throw BackupFailure(
                "the manifest would be larger than 1 GiB; remove kept copies with apus prune")
        }
        for file in manifestPaths { try files.replaceDurably(file, with: bytes, directory: path) }
    }

    /// Removes the files and the bytes that the manifest on disk does not list. Call it before the
    /// first `append`, too. Throws if there are records whose manifest is lost.
    func removeUnlisted() throws {
        // After a power cut an earlier manifest must not come back without its files.
        try files.synchronizeDirectory(path)
        let backup = try manifest()
        if let backup { try settleManifests(on: backup) } else { try beginFirstRun() }
        let listed = (backup?.fileSizes ?? [:]).map { (path(ofFile: $0.key), $0.value) }
        let sizes = Dictionary(listed) { $1 }
        for path in try recordFilePaths() {
            guard let size = sizes[path] else {
                try files.remove(path)
                continue
            }
            if try files.attributes(path)?.size ?? 0 > size {
                try files.open(path, .readWrite).truncate(to: size)
            }
        }
    }

    /// Completes a commit that was interrupted after its first manifest, and repairs a damaged one.
    private func settleManifests(on backup: ClusterBackup) throws {
        let bytes = backup.encoded()
        for file in manifestPaths where try files.attributes(file) != nil {
            if (try? files.readAll(file, limit: Self.manifestLimit)) == bytes { continue }
            try files.replaceDurably(file, with: bytes, directory: path)
        }
        if try files.attributes(firstRunPath) != nil { try files.remove(firstRunPath) }
    }

    private func beginFirstRun() throws {
        if try files.attributes(firstRunPath) != nil { return }
        guard try recordFilePaths().isEmpty else {
            throw BackupFailure(
                "\(path) has records, but its file \(Self.manifestName) is missing; put that back, "
                    + "or name a new directory")
        }
        _ = try files.open(firstRunPath, .replace)
        try files.synchronizeDirectory(path)
    }
}
