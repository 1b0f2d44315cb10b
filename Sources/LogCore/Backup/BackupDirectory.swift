internal import ApusLogEngine
internal import ApusPrimitives

/// A directory that holds a backup. It is a log directory with a `BackupManifest`.
///
/// A backup is updated in place, and replacing the manifest is the commit:
///
/// | step | after a crash, `reconcile` |
/// |---|---|
/// | 1. new bytes are appended to files that have only grown; other files are staged as `.tmp` | truncates the former and removes the latter: the last backup is whole |
/// | 2. the files and directories are synced | the same |
/// | 3. the manifest is replaced durably | renames the staged files: the new backup is whole |
/// | 4. `reconcile` renames the staged files and removes the unlisted ones | does the rest |
///
/// Both the next backup and `LogDirectory.open` begin with `reconcile`. The caller holds the directory's
/// lock.
struct BackupDirectory {
    let path: String
    let files: any FileSystem

    private var manifestPath: String { path + "/" + BackupManifest.fileName }

    /// Makes a backup ready to be opened as a log directory. Does nothing to any other directory.
    ///
    /// - Throws: `corrupt` if the backup never finished, or has lost a file; `io`.
    func prepareForOpening() throws(LogError) {
        guard var manifest = try BackupManifest.read(in: path, files), manifest.state != .opened
        else { return }
        try requireFinished(manifest)
        let lost: [String]
        do throws(FileError) {
            lost = try reconcile(with: manifest)
            if lost.isEmpty {
                // An earlier process may have died between truncating a file and syncing it.
                try synchronizeFiles(of: manifest)
                manifest.state = .opened
                try save(manifest)
            }
        } catch {
            throw .io(error)
        }
        if let first = lost.first {
            throw .corrupt(
                file: path + "/" + first, position: 0,
                reason: "this file of the backup is missing or has the wrong size; remove "
                    + "\(manifestPath) to open what is left")
        }
    }

    /// Checks that a backup can be read without `reconcile`. Needs no lock, and accepts any directory
    /// that is not a backup.
    ///
    /// - Throws: `corrupt` if the files are not those of the manifest; `io`.
    func requireReconciled() throws(LogError) {
        guard let manifest = try BackupManifest.read(in: path, files), manifest.state != .opened
        else { return }
        try requireFinished(manifest)
        let name: String?
        do throws(FileError) { name = try firstDifference(from: manifest) } catch {
            throw .io(error)
        }
        // A store may have opened the directory meanwhile.
        guard let name, try BackupManifest.read(in: path, files)?.state != .opened else { return }
        throw .corrupt(
            file: path + "/" + name, position: 0,
            reason: "this file does not match the backup's list: a backup is running or was "
                + "interrupted; finish one, or open the directory with LogStore.open")
    }

    private func requireFinished(_ manifest: BackupManifest) throws(LogError) {
        guard manifest.state == .begun else { return }
        throw .corrupt(
            file: manifestPath, position: 0,
            reason: "the first backup to this directory did not finish")
    }

    /// A listed file that is missing or has the wrong size, a staged file, or an unlisted segment.
    private func firstDifference(from manifest: BackupManifest) throws(FileError) -> String? {
        for name in manifest.paths
        where try files.attributes(path + "/" + name)?.size != manifest.entries[name]?.size {
            return name
        }
        for item in try files.list(path) {
            if OwnFileName.isStaged(item) { return item }
            guard try isLog(item) else { continue }
            for name in try files.list(path + "/" + item)
            where manifest.entries[item + "/" + name] == nil {
                if case .live(_, .log) = LogFileName(name) { return item + "/" + name }
                if OwnFileName.isStaged(name) { return item + "/" + name }
            }
        }
        return nil
    }

    private func isLog(_ name: String) throws(FileError) -> Bool {
        guard case .live = PartitionDirectoryName(name) else { return false }
        return try PartitionFolder(name, in: path, files).isLog()
    }

    func save(_ manifest: BackupManifest) throws(FileError) {
        try files.replaceDurably(manifestPath, with: manifest.encoded, directory: path)
    }

    /// Makes the directory match the manifest, which is the one in it. The names are on disk when this
    /// returns. Returns the listed files that are missing or have the wrong size.
    @discardableResult
    func reconcile(with manifest: BackupManifest) throws(FileError) -> [String] {
        // Nothing of the last backup may go before the manifest is durable.
        try files.synchronizeDirectory(path)
        var lost: [String] = []
        for name in manifest.paths {
            if try !restore(name, manifest) { lost.append(name) }
        }
        let partitions = Self.partitions(of: manifest)
        for name in try files.list(path) {
            if partitions.contains(name) {
                try removeUnlisted(in: name, manifest)
            } else {
                try removeIfLeftOver(name, manifest)
            }
        }
        try files.synchronizeDirectory(path)
        return lost
    }

    /// Returns the manifest of a backup that has been opened as a store, as the files are now. Returns
    /// nil if the store has changed any records.
    func reclaim(_ opened: BackupManifest) throws(FileError) -> BackupManifest? {
        guard try files.attributes(JournalFile.path(in: path)) == nil else { return nil }
        var manifest = opened
        manifest.state = .complete
        for (name, entry) in opened.entries.sorted(by: { $0.key < $1.key }) {
            let size = try files.attributes(path + "/" + name)?.size
            if name.hasSuffix(".log"), size != entry.size { return nil }
            manifest.entries[name] = size.map { .init(size: $0, isLinked: entry.isLinked) }
        }
        let partitions = Self.partitions(of: opened)
        for partition in try files.list(path) {
            guard try isLog(partition) else { continue }
            guard partitions.contains(partition) else { return nil }
            let own = try files.list(path + "/" + partition).filter(OwnFileName.isOfLog)
            for name in own.map({ partition + "/" + $0 })
            where name.hasSuffix(".log") && opened.entries[name] == nil {
                if try files.attributes(path + "/" + name)?.size != 0 { return nil }
            }
        }
        try synchronizeFiles(of: manifest)
        try synchronizeDirectories(of: manifest)
        return manifest
    }

    /// Where the last batch of a listed segment begins that its index names; zero if there is none.
    func lastIndexedPosition(in segment: String, _ entries: [String: BackupManifest.Entry])
        throws(FileError) -> Int
    {
        let index = String(segment.dropLast("log".utf8.count)) + "index"
        let count = (entries[index]?.size ?? 0) / OffsetIndexEntry.size
        guard count > 0 else { return 0 }
        let bytes = try files.open(path + "/" + index, .read).read(
            count: OffsetIndexEntry.size, at: (count - 1) * OffsetIndexEntry.size)
        let position = Int(OffsetIndexEntry(from: bytes, at: 0).position)
        return position > 0 && position < entries[segment]?.size ?? 0 ? position : 0
    }

    func synchronizeDirectories(of manifest: BackupManifest) throws(FileError) {
        for name in Self.partitions(of: manifest).sorted() {
            try files.synchronizeDirectory(path + "/" + name)
        }
        try files.synchronizeDirectory(path)
    }

    private func synchronizeFiles(of manifest: BackupManifest) throws(FileError) {
        for name in manifest.paths where manifest.entries[name]?.isLinked == false {
            try files.open(path + "/" + name, .readWrite).synchronize()
        }
    }

    private static func partitions(of manifest: BackupManifest) -> Set<String> {
        Set(
            manifest.entries.keys.compactMap { $0.firstIndex(of: "/").map($0.prefix(upTo:)) }
                .map { String($0) })
    }

    /// Gives a listed file its name and its size. Returns whether it has both.
    private func restore(_ name: String, _ manifest: BackupManifest) throws(FileError) -> Bool {
        let file = path + "/" + name
        if try files.attributes(manifest.staged(file)) != nil {
            try files.rename(manifest.staged(file), to: file)
        }
        guard let entry = manifest.entries[name], let size = try files.attributes(file)?.size else {
            return false
        }
        if size <= entry.size || entry.isLinked { return size == entry.size }
        try files.open(file, .readWrite).truncate(to: entry.size)
        return true
    }

    private func removeUnlisted(in partition: String, _ manifest: BackupManifest) throws(FileError)
    {
        let directory = path + "/" + partition
        for name in try files.list(directory)
        where manifest.entries[partition + "/" + name] == nil && OwnFileName.isOfLog(name) {
            try removeIfFile(directory + "/" + name)
        }
        try files.synchronizeDirectory(directory)
    }

    /// Removes an unlisted name in the backup's own directory, unless somebody else has put it there.
    private func removeIfLeftOver(_ name: String, _ manifest: BackupManifest) throws(FileError) {
        let item = path + "/" + name
        guard try files.attributes(item)?.kind == .directory else {
            let ofOpening = [
                InventoryLine.fileName,
                LogDirectory.markerName, HousekeepingBacklog.fileName, DirectoryClaim.witnessName,
            ]
            if OwnFileName.isStaged(name) || ofOpening.contains(name) { try removeIfFile(item) }
            return
        }
        let folder = PartitionFolder(item, files)
        // A backup creates no link, and this one may lead to a store.
        if folder.isLink { return }
        switch PartitionDirectoryName(name) {
        case .other: return
        case .deleted: try folder.remove()
        case .live(let partition):
            guard try folder.contents() == .log else { return }
            let deleted = PartitionFolder(
                PartitionDirectoryName.deletedName(of: partition, unique: manifest.run), in: path,
                files)
            if try files.attributes(deleted.path) != nil, try !deleted.remove() {
                // A user's files keep that name in use.
                try folder.remove()
                return
            }
            // Renamed first, so that a crash cannot leave a part of it as a partition.
            try files.rename(item, to: deleted.path)
            try files.synchronizeDirectory(path)
            try deleted.remove()
        }
    }

    private func removeIfFile(_ file: String) throws(FileError) {
        if try files.attributes(file)?.kind == .file { try files.remove(file) }
    }
}
