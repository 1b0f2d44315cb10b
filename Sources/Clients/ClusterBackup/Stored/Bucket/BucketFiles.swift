internal import ApusObjectStorage
internal import ApusPrimitives
internal import Synchronization

/// The files of a backup as objects, under the names that they have in a directory.
///
/// An object cannot grow, so a file of records is collected in memory and written once. The next run begins a new one,
/// and moves a short last file into it. Only the manifests are ever replaced, and only under the `BucketLock`.
///
/// Bound: `memoryBytes` wait for upload. Beyond that the longest files are written, until half of it is free.
final class BucketFiles: BackupFiles {
    struct Sizes {
        var fileBytes = 32 << 20
        var memoryBytes = 128 << 20
        var shortFileBytes = 256 << 10
    }

    private struct State {
        /// Of the objects that were there at the start, and of those written since. The names are ASCII.
        var stored: [String: Int]
        var unwritten: [String: (chunks: [Bytes], size: Int)] = [:]
        var unwrittenBytes = 0
        /// Starts anywhere, so that a run that has lost its lock does not overwrite its successor's objects.
        var nextNumber = UInt32(truncatingIfNeeded: PosixRandom().next())
        /// The files that this run has begun.
        var begun: Set<UInt32> = []
        var hasSparedRecords = false
    }

    private let store: any ObjectStore
    /// nil for a reader.
    private let lock: BucketLock?
    private let sizes: Sizes
    private let state: Mutex<State>

    var path: String { store.location }
    var readBytes: Int { 4 << 20 }
    /// Whether the last `remove` of records has left them to a restore that holds a `BucketLease`.
    var hasSparedRecords: Bool { state.withLock { $0.hasSparedRecords } }

    init(_ store: any ObjectStore, lock: BucketLock?, sizes: Sizes = Sizes()) throws {
        let entries =
            try store.entries(under: ClusterBackupDirectory.manifestName)
            + store.entries(under: ClusterBackup.RecordFile.folder + "/")
        self.store = store
        self.lock = lock
        self.sizes = sizes
        state = Mutex(State(stored: Dictionary(entries.map { ($0.key, $0.size) }) { $1 }))
    }

    func size(of name: String) -> Int? {
        state.withLock { $0.unwritten[name]?.size ?? $0.stored[name] }
    }

    func names(in folder: String) -> [String] {
        let start = folder + "/"
        return state.withLock { Array($0.stored.keys) }.filter { $0.hasPrefix(start) }
            .map { String($0.dropFirst(start.count)) }.sorted()
    }

    func read(_ name: String, count: Int, at position: Int) throws -> Bytes {
        if count == 0 { return .empty }
        let data = try store.wait { store.get(name, range: position..<position + count, then: $0) }
        guard data.count == count else {
            throw BackupFailure.damaged("\(path)/\(name)", "it is too short")
        }
        return data.bytes
    }

    func replace(_ name: String, with content: Bytes) throws {
        try lock?.renew()
        do { try store.wait { store.put(name, ObjectData(bytes: content), then: $0) } } catch {
            // It may still arrive, so the files that it lists must not be removed yet.
            lock?.abandon()
            throw error
        }
        state.withLock { $0.stored[name] = content.count }
    }

    func mark(_ name: String) throws { try replace(name, with: .empty) }

    func remove(_ names: [String]) throws {
        if names.isEmpty { return }
        try lock?.renew()
        if names.contains(where: { $0.hasPrefix(ClusterBackup.RecordFile.folder + "/") }) {
            let isRead = try BucketLease.isHeld(in: store)
            state.withLock { $0.hasSparedRecords = isRead }
            if isRead { return }
        }
        try store.waitForAll(names) { store.delete($0, then: $1) }
        state.withLock { state in for name in names { state.stored[name] = nil } }
    }

    func fileToAppend(to files: inout [ClusterBackup.RecordFile], next _: inout UInt32) throws
        -> ClusterBackup.RecordFile
    {
        var file = ClusterBackup.RecordFile(number: 0)
        var content = Bytes.empty
        if let last = files.last {
            let (isOpen, isOwn) = state.withLock {
                ($0.unwritten[last.name] != nil, $0.begun.contains(last.number))
            }
            if isOpen { return files.removeLast() }
            // Else every run would add an object for each partition that has changed at all.
            if !isOwn, last.size < sizes.shortFileBytes {
                content = try read(last.name, count: last.size, at: 0)
                file = files.removeLast()
            }
        }
        file.number = state.withLock { state in
            repeat {
                state.nextNumber &+= 1
            } while state.stored[
                ClusterBackup.RecordFile(number: state.nextNumber).name] != nil
            state.begun.insert(state.nextNumber)
            return state.nextNumber
        }
        _ = collect(content, for: file.name)
        return file
    }

    func append(_ bytes: Bytes, to file: ClusterBackup.RecordFile) throws {
        try upload(collect(bytes, for: file.name))
    }

    func synchronize(_ files: [ClusterBackup.RecordFile]) throws { try upload(files.map(\.name)) }

    func synchronizeTop() {}

    func truncate(_: String, to _: Int) {}

    /// Returns the files that are to be written now.
    private func collect(_ bytes: Bytes, for name: String) -> [String] {
        state.withLock { state in
            state.unwritten[name, default: ([], 0)].chunks.append(bytes)
            state.unwritten[name]?.size += bytes.count
            state.unwrittenBytes += bytes.count
            guard state.unwrittenBytes > sizes.memoryBytes else {
                return state.unwritten[name]?.size ?? 0 >= sizes.fileBytes ? [name] : []
            }
            var excess = state.unwrittenBytes - sizes.memoryBytes / 2
            let longest = state.unwritten.sorted { $0.value.size > $1.value.size }.prefix { file in
                defer { excess -= file.value.size }
                return excess > 0
            }
            return longest.map(\.key)
        }
    }

    private func upload(_ names: [String]) throws {
        let objects: [(name: String, data: ObjectData)] = state.withLock { state in
            names.compactMap { name in
                state.unwritten[name].map { (name, ObjectData(chunks: $0.chunks)) }
            }
        }
        try store.waitForAll(objects) { store.put($0.name, $0.data, then: $1) }
        state.withLock { state in
            for (name, data) in objects {
                state.unwritten[name] = nil
                state.unwrittenBytes -= data.count
                state.stored[name] = data.count
            }
        }
    }
}
