internal import ApusLogEngine
internal import ApusPrimitives

extension LogStore {
    /// What a backup consists of. The three numbers add up to its size.
    public struct BackupSummary: Sendable, Hashable {
        /// Bytes that were written.
        public internal(set) var copiedBytes = 0
        /// Bytes of closed segments that were hard-linked, and so share their space with the store.
        public internal(set) var linkedBytes = 0
        /// Bytes that the last backup already had.
        public internal(set) var unchangedBytes = 0
    }

    /// Copies the store to a directory, while writers go on. To restore it, open that directory, or a
    /// copy of it, with `LogStore.open`.
    ///
    ///     try store.backup(to: "/mnt/backups/shop")
    ///
    /// The backup is the store at one moment during the call. It has every append, transaction and
    /// cursor commit that had returned before the call, and no part of a transaction. It is on disk when
    /// this returns.
    ///
    /// Another backup to the same directory replaces this one, and copies only what is new. If it fails,
    /// or the process or the machine dies, one of the two is there whole. On the store's own file system
    /// closed segments are hard-linked instead of copied. What the last backup has is compared with the store,
    /// and copied again if it is damaged.
    ///
    /// Retention and compaction wait while a backup runs, and a backup waits for a compaction that is
    /// under way.
    ///
    /// - Parameter path: a directory outside the store that is missing, is empty, or holds an earlier
    ///   backup of this store.
    /// - Throws: `io` for any other directory, including a backup that is newer than a restored store, and
    ///   one whose records were changed by opening it and writing to it; `io` for a store in memory, or one that has evicted records;
    ///   `locked` if the directory is in use; `damaged` if a partition is;
    ///   `storageFull`, `closed`, `offline`.
    @discardableResult
    public func backup(to path: String) throws -> BackupSummary {
        try backup(to: path, Cancellation())
    }

    /// As the form that blocks. If the task is cancelled before all is copied, it removes what it has
    /// added, and throws `CancellationError`.
    @discardableResult
    public func backup(to path: String) async throws -> BackupSummary {
        try await Cancellation.run { try self.backup(to: path, $0) }
    }

    private func backup(to path: String, _ cancellation: Cancellation) throws -> BackupSummary {
        do {
            return try compactor.whilePaused {
                try retention.withLock { _ in try backUp(to: StorePath.of(path), cancellation) }
            }
        } catch let error as FileError {
            throw LogStoreError(error)
        } catch let error as LogError {
            throw LogStoreError(error)
        }
    }

    private func backUp(to path: String, _ cancellation: Cancellation) throws -> BackupSummary {
        try cancellation.check()
        try withState { _ in }
        let target = BackupDirectory(path: Self.normalized(path), files: world.files)
        if world.files is MemoryFileSystem { throw Self.refusal(path, "the store is in memory") }
        try requireNothingEvicted(from: withState { Array($0.topics.values) }) {
            Self.refusal(path, $0 + "; LogStore.restore makes a complete copy")
        }
        let id = try storeID()
        guard !path.isEmpty, !path.utf8.contains(0), try isOutside(target.path) else {
            throw Self.refusal(path, "it must be a directory outside the store")
        }
        // Checked before the lock too, which would leave a file in somebody else's directory.
        _ = try manifest(in: target)
        try world.files.createDirectoryDurably(target.path)
        guard let lock = try world.files.lock(target.path + "/" + LogDirectory.lockName) else {
            throw LogStoreError.locked(path: target.path)
        }
        defer { withExtendedLifetime(lock) {} }
        let last = try claim(target, for: id)
        StoreDirectory.makePrivate(target.path, world.files)
        do {
            return try replace(last, in: target, id, cancellation) {
                try changes.withLock { (_) throws(LogStoreError) in try snapshot() }
            }
        } catch LogStoreError.unknownTopic {
            // A topic was deleted meanwhile. This time deletions have to wait.
            return try changes.withLock { _ in
                try replace(last, in: target, id, cancellation) { try snapshot() }
            }
        }
    }

    /// - Precondition: `changes` is held.
    func snapshot() throws(LogStoreError) -> StoreSnapshot {
        let state = try withState { $0 }
        try confirmDirectory()
        return try StoreSnapshot(of: Array(state.topics.values), state.catalog, transactions)
    }

    /// Whether no directory above `target` is the store or a copy of it, wherever symbolic links and
    /// `..` lead. The store itself under another name is refused later: it is locked, and not empty.
    private func isOutside(_ target: String) throws -> Bool {
        if target == Self.normalized(path) { return false }
        var names = target.split(separator: "/")
        var directory: String { "/" + names.joined(separator: "/") }
        while !names.isEmpty, try world.files.attributes(directory) == nil {
            if names.removeLast() == ".." {
                throw Self.refusal(target, "\"..\" follows a directory that does not exist")
            }
        }
        if directory == target { names.append("..") }
        let id = try savedID(in: path)
        for _ in 0..<Self.depthLimit {
            // A directory that cannot be searched is not the store.
            if (try? world.files.attributes(directory + "/" + LogDirectory.lockName)) != nil,
                (try? savedID(in: directory) == id) == true
            {
                return false
            }
            names.append("..")
        }
        return true
    }

    /// How many directories above a backup are checked. The root is its own parent.
    private static let depthLimit = 64

    /// The steps of `BackupDirectory`.
    private func replace(
        _ last: BackupManifest, in target: BackupDirectory, _ id: UUID128,
        _ cancellation: Cancellation, takeSnapshot: () throws -> StoreSnapshot
    ) throws -> BackupSummary {
        var history = try BackupHistory(in: path, world.files)
        let isAncestor = history.descends(from: last)
        if isAncestor == false {
            throw Self.refusalToLose(target, "it is newer than this store, or of a copy of it")
        }
        var intact = last.entries
        for name in try target.reconcile(with: last) { intact[name] = nil }
        let run = try nextRun(in: &history)
        var writer = BackupWriter(
            from: path, to: target, previous: intact,
            manifest: BackupManifest(
                state: .complete, store: id, run: run ?? .random(world.random)),
            cancellation: cancellation)
        let snapshot = try takeSnapshot()
        do {
            let loss = try BackupComparison(directory: target, entries: intact).loss(
                in: snapshot, isAncestor: isAncestor == true, isOfThisStore: last.store != .zero)
            if let loss { throw Self.refusalToLose(target, loss) }
            try reserve.spend(.all) { () throws(LogStoreError) in try snapshot.synchronize() }
            try writer.write(snapshot, run == nil ? nil : history)
            // The files may have been those of a new topic with the same name.
            if let ending = snapshot.ending { throw ending }
            try target.synchronizeDirectories(of: writer.manifest)
        } catch {
            // Gives the space back. If this fails too, the next backup or opening does it.
            _ = try? target.reconcile(with: last)
            throw snapshot.ending ?? error
        }
        try target.save(writer.manifest)
        try target.reconcile(with: writer.manifest)
        let (copied, linked, unchanged) = writer.summary
        return BackupSummary(copiedBytes: copied, linkedBytes: linked, unchangedBytes: unchanged)
    }

    /// Returns the manifest of the last backup in the directory, which is on disk and not `opened`.
    private func claim(_ target: BackupDirectory, for id: UUID128) throws -> BackupManifest {
        guard let found = try manifest(in: target) else {
            let begun = BackupManifest(state: .begun, store: .zero, run: .random(world.random))
            try target.save(begun)
            return begun
        }
        // For example, a program that has lost its store starts with an empty one.
        guard found.store == id || found.store == .zero else {
            throw Self.refusal(target.path, "it holds the backup of another store")
        }
        guard found.state == .opened else { return found }
        guard let reclaimed = try target.reclaim(found) else {
            throw Self.refusal(
                target.path, "it was opened as a store, and its records have changed")
        }
        try target.save(reclaimed)
        return reclaimed
    }

    /// Returns nil for a directory that is missing or empty, and throws for one that is not a backup.
    private func manifest(in target: BackupDirectory) throws -> BackupManifest? {
        if let found = try BackupManifest.read(in: target.path, world.files) { return found }
        guard try world.files.attributes(target.path) != nil else { return nil }
        let harmless = [LogDirectory.lockName, BackupManifest.fileName + ".tmp", "lost+found"]
        guard try world.files.list(target.path).allSatisfy(harmless.contains) else {
            throw Self.refusal(target.path, "it is neither empty nor a backup")
        }
        return nil
    }

    /// The store's id, which its first backup creates. Zero if the disk has no room for it.
    private func storeID() throws -> UUID128 {
        if let id = try savedID(in: path) { return id }
        let id = UUID128.random(world.random)
        return try saveIfRoom(Bytes("\(id)\n"), as: BackupManifest.storeIDFileName) ? id : .zero
    }

    /// Names the next backup in the store's history. Returns nil if the disk has no room for that.
    private func nextRun(in history: inout BackupHistory) throws -> UUID128? {
        let branch = backupBranch.withLock { $0 } ?? world.random.next()
        backupBranch.withLock { $0 = branch }
        let run = history.advance(on: branch)
        return try saveIfRoom(history.encoded, as: BackupHistory.fileName) ? run : nil
    }

    /// Returns false if not even the reserve has room. That must not keep the records from being saved.
    private func saveIfRoom(_ bytes: Bytes, as name: String) throws -> Bool {
        do throws(LogStoreError) {
            try reserve.spend(.all) { () throws(LogStoreError) in
                do throws(FileError) {
                    try world.files.replaceDurably(path + "/" + name, with: bytes, directory: path)
                } catch {
                    throw LogStoreError(error)
                }
            }
        } catch {
            guard case .storageFull = error else { throw error }
            return false
        }
        return true
    }

    private func savedID(in directory: String) throws -> UUID128? {
        let file = directory + "/" + BackupManifest.storeIDFileName
        guard try world.files.attributes(file) != nil else { return nil }
        return UUID128((try world.files.readAll(file, limit: 4096).text ?? "").prefix(22))
    }

    /// The path from the root on, without `.` and repeated slashes.
    private static func normalized(_ path: String) -> String {
        "/" + absolute(path).split(separator: "/").filter { $0 != "." }.joined(separator: "/")
    }

    private static func refusalToLose(_ target: BackupDirectory, _ reason: String) -> LogStoreError
    {
        refusal(
            target.path,
            "the backup there would lose records, because \(reason): restore that backup, or back up "
                + "to a new directory")
    }

    private static func refusal(_ path: String, _ reason: String) -> LogStoreError {
        .io(path: path, reason: "cannot back up to \"\(path)\": \(reason)")
    }
}
