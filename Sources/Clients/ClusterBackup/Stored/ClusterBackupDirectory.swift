internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusRecordFormat

/// The files of a cluster's backup. A local directory is locked for as long as this value lives.
///
/// Invariant: the bytes that the manifest on disk lists never change. A backup only appends to files
/// and creates new ones. It then syncs them and replaces the manifest in one step, and only after that
/// removes what the new manifest does not list.
///
/// The manifest is stored twice, and the second file is read if the first is damaged or missing.
/// It is also read if it is newer, because the first may have been put back from an older copy.
/// Nothing is removed while the two differ, so either one describes a whole backup.
package struct ClusterBackupDirectory: Sendable {
    static let manifestName = "apus-cluster-backup"
    private static let manifestNames = [manifestName, manifestName + ".copy"]
    private static let manifestLimit = 1 << 30
    /// Exists until the first backup is complete. Without it, records have lost their manifest.
    private static let firstRunName = manifestName + ".new"
    private static let lockName = manifestName + ".lock"

    let files: any BackupFiles

    var path: String { files.path }

    init(files: any BackupFiles) { self.files = files }

    /// Opens a backup to update it, or creates the directory for one.
    init(writing path: String, _ files: any FileSystem) throws {
        try files.createDirectoryDurably(path)
        let names = try files.list(path).filter { $0 != "lost+found" }
        try Self.expectOwn(names, in: path)
        (files as? PosixFileSystem)?.closeToOthers(path + "/.")
        let (lock, records) = (
            try Self.takeLock(in: path, files), "\(path)/\(ClusterBackup.RecordFile.folder)"
        )
        try files.createDirectoryDurably(records)
        self.files = DirectoryFiles(
            path: path, files: files, lock: lock, volume: try files.volume(records))
    }

    /// Opens a backup to update it, but creates none.
    init(pruning path: String, _ files: any FileSystem) throws {
        try Self.expectManifest(in: path, files)
        try self.init(writing: path, files)
    }

    init(reading path: String, _ files: any FileSystem) throws {
        try Self.expectManifest(in: path, files)
        // The directory may be read-only. The checksums still catch a file that changes.
        var lock: (any FileLock)?
        do { lock = try Self.takeLock(in: path, files) } catch is FileError {}
        self.files = DirectoryFiles(path: path, files: files, lock: lock)
    }

    /// Checks a bucket's prefix as the initializers check a directory, before anything is written there.
    static func expectBackup(in store: any ObjectStore, mayBeEmpty: Bool) throws {
        var names = try store.entries(under: manifestName).map(\.key)
        guard mayBeEmpty else {
            if manifestNames.contains(where: names.contains) { return }
            throw incomplete(store.location)
        }
        let top: ObjectPage = try store.wait {
            store.list(prefix: "", isShallow: true, after: nil, then: $0)
        }
        names += top.entries.map(\.key) + top.folders
        try expectOwn(names.filter { !$0.hasPrefix(BucketLock.folder) }, in: store.location)
    }

    private static func expectOwn(_ names: [String], in path: String) throws {
        let own = manifestNames + [lockName, firstRunName]
        guard names.isEmpty || own.contains(where: names.contains) else {
            throw BackupFailure(
                "\(path) is not empty and is not a backup of a cluster; name a new directory")
        }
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

    func path(of file: ClusterBackup.RecordFile) -> String { "\(path)/\(file.name)" }

    /// Only the names that a backup gives, because those that no manifest lists are removed.
    private func recordFileNames() throws -> [String] {
        let folder = ClusterBackup.RecordFile.folder
        return try files.names(in: folder).compactMap { name -> String? in
            let file = UInt32(name.prefix { $0 != "." }).map {
                ClusterBackup.RecordFile(number: $0)
            }
            return file?.name == "\(folder)/\(name)" ? file?.name : nil
        }
    }

    /// nil if it is missing.
    private func readManifest(_ name: String) throws -> Bytes? {
        guard let size = try files.size(of: name) else { return nil }
        guard size <= Self.manifestLimit else {
            throw BackupFailure.damaged("\(path)/\(name)", "it is larger than 1 GiB")
        }
        return try files.read(name, count: size, at: 0)
    }

    /// nil until the first backup is complete. Throws if neither of its files can be read.
    ///
    /// - Parameter note: is told if only one of the files can be read.
    func manifest(note: (String) -> Void = { _ in }) throws -> ClusterBackup? {
        var (found, failure, problem) = (ClusterBackup?.none, (any Error)?.none, "")
        for name in Self.manifestNames {
            let path = "\(self.path)/\(name)"
            do {
                guard let bytes = try readManifest(name) else {
                    let reason = name == Self.manifestName ? "" : " (earlier releases wrote none)"
                    problem = "\(path) is missing\(reason)"
                    continue
                }
                let backup = try ClusterBackup(decoding: bytes, at: path)
                if let first = found, backup.time > first.time {
                    problem = "\(self.path)/\(Self.manifestName) is older than its copy"
                    found = backup
                }
                found = found ?? backup
            } catch let error as ClusterBackup.LaterVersion {
                throw error
            } catch let error as ObjectStoreError where error.kind != .missing {
                // That says nothing about the file, and its twin may be older.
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
    package func completeManifest(note: (String) -> Void) throws -> ClusterBackup {
        guard let backup = try manifest(note: note) else { throw Self.incomplete(path) }
        return backup
    }

    /// Whether the file is there, and long enough.
    func has(_ file: ClusterBackup.RecordFile) throws -> Bool {
        try files.size(of: file.name) ?? -1 >= file.size
    }

    /// Appends batches to a partition's files, and lists them in `backup`. Nothing is synced.
    ///
    /// - Returns: the number of the file that has them.
    func append(
        _ batches: [RecordBatch], to partition: TopicPartition, in backup: inout ClusterBackup
    ) throws -> UInt32 {
        var stored = backup[partition]
        var file = try files.fileToAppend(to: &stored.files, next: &backup.nextFile)
        var writer = ByteWriter(capacity: batches.reduce(0) { $0 + $1.bytes.count })
        for batch in batches {
            writer.write(raw: batch.bytes)
            file.end = batch.header.nextOffset
        }
        let bytes = writer.finish()
        try files.append(bytes, to: file)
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
        try files.synchronize(backup.files.filter { written.contains($0.number) })
        let bytes = backup.encoded()
        guard bytes.count <= Self.manifestLimit else {
            throw BackupFailure(
                "the manifest would be larger than 1 GiB; remove kept copies with apus prune")
        }
        for name in Self.manifestNames { try files.replace(name, with: bytes) }
    }

    /// Removes the files and the bytes that the manifest on disk does not list. Call it before the
    /// first `append`, too. Throws if there are records whose manifest is lost.
    func removeUnlisted() throws {
        // After a power cut an earlier manifest must not come back without its files.
        try files.synchronizeTop()
        let backup = try manifest()
        if let backup { try settleManifests(on: backup) } else { try beginFirstRun() }
        let listed = (backup?.fileSizes ?? [:]).map {
            (ClusterBackup.RecordFile(number: $0.key).name, $0.value)
        }
        let (sizes, names) = (Dictionary(listed) { $1 }, try recordFileNames())
        try files.remove(names.filter { sizes[$0] == nil })
        for name in names {
            guard let size = sizes[name], try files.size(of: name) ?? 0 > size else { continue }
            try files.truncate(name, to: size)
        }
    }

    /// Completes a commit that was interrupted after its first manifest, and repairs a damaged one.
    private func settleManifests(on backup: ClusterBackup) throws {
        let bytes = backup.encoded()
        for name in Self.manifestNames where try files.size(of: name) != nil {
            if (try? readManifest(name)) != bytes { try files.replace(name, with: bytes) }
        }
        if try files.size(of: Self.firstRunName) != nil { try files.remove([Self.firstRunName]) }
    }

    private func beginFirstRun() throws {
        if try files.size(of: Self.firstRunName) != nil { return }
        guard try recordFileNames().isEmpty else {
            throw BackupFailure(
                "\(path) has records, but its file \(Self.manifestName) is missing; put that back, "
                    + "or name a new directory")
        }
        try files.mark(Self.firstRunName)
    }
}
