internal import ApusLogEngine
internal import ApusPrimitives
internal import Glibc
internal import Synchronization

/// An open file of a simulated disk, whatever its name is by now.
final class SimulatedFile: File {
    private typealias Core = SimulatedDisk.Core
    private typealias Refusal = SimulatedDisk.Refusal

    let path: String
    private let id: Int
    /// The number of the disk's last change when the file was opened, or last heard of a failed write-back.
    private let informedAt: Atomic<Int>
    private let disk: SimulatedDisk
    /// The position of the last write through this descriptor; -1 before the first.
    private let lastWrite = Atomic(-1)
    private let wasSynced = Atomic(false)

    init(path: String, id: Int, openedAt: Int, disk: SimulatedDisk) {
        informedAt = Atomic(openedAt)
        self.path = path
        self.id = id
        self.disk = disk
    }

    deinit { disk.close(file: id) }

    var descriptor: CInt? { nil }

    private var isSegment: Bool { path.hasSuffix(".log") && !path.contains("/__") }

    private var isJournal: Bool { JournalFile.paths(in: "").contains { path.hasSuffix($0) } }

    private func ignoresSync(_ defects: DiskDefects) -> Bool {
        let position = lastWrite.load(ordering: .relaxed)
        let hasSynced = wasSynced.exchange(true, ordering: .relaxed)
        return defects.contains(.fileSyncIsIgnored)
            || defects.contains(.segmentSyncIsIgnored) && isSegment
            || defects.contains(.journalResetIsNotSynced) && isJournal && position == 0 && hasSynced
            || defects.contains(.journaledSegmentsAreNotSynced) && isSegment && position < 0
    }

    private static func check(_ position: Int, _ count: Int) throws(SimulatedDisk.Refusal) {
        guard position >= 0 else { throw Refusal(code: EINVAL) }
        let limit = SimulatedDisk.fileSizeLimit
        guard position <= limit, count <= limit - position else { throw Refusal(code: ENOSPC) }
    }

    func size() throws(FileError) -> Int {
        try disk.look("stat", path) { (core) throws(Refusal) in
            if core.defects.contains(.journalReadsEmpty), isJournal { return 0 }
            return core.state.files[id]?.current.size ?? 0
        }
    }

    func read(
        into buffer: UnsafeMutableRawBufferPointer, at position: Int
    ) throws(FileError) -> Int {
        let content = try disk.look("read \(buffer.count) bytes at \(position)", path) {
            (core) throws(Refusal) in
            guard position >= 0 else { throw Refusal(code: EINVAL) }
            if core.failsBySeed(core.faults.failingReads) { throw Refusal(code: EIO) }
            if let oneIn = core.faults.failingSegmentReads, path.hasSuffix(".log"),
                !path.contains("/__cluster_metadata"), core.random.chance(oneIn)
            {
                throw Refusal(code: EIO)
            }
            return core.state.visibleContent(ofFile: id)
        }
        return unsafe content.read(into: buffer, at: position)
    }

    func write(_ chunks: [Bytes], at position: Int) throws(FileError) {
        // A copy: who wrote may use the memory again.
        let bytes = chunks.count == 1 ? chunks[0].detached : Bytes(chunks.flatMap(\.array))
        if bytes.isEmpty { return }
        lastWrite.store(position, ordering: .relaxed)
        try disk.change("write \(bytes.count) bytes at \(position)", path) {
            (core) throws(Refusal) in
            try Self.check(position, bytes.count)
            try core.begin("write \(bytes.count) bytes at \(position)", path)
            core.spendWrite(of: bytes.count)
            if position >= core.state.files[id]?.current.size ?? 0 {
                core.whenAppending?(path, bytes)
            }
            let (count, code) = core.fate(ofWrite: bytes.count, at: position, file: id)
            if count > 0 {
                core.state.touch(file: id, core.now)
                core.state.change(file: id, .write(bytes.slice(0..<count), at: position))
            } else {
                core.state.skipChange()
            }
            core.failedWrites[id] = code.map { _ in position }
            if let code { throw Refusal(code: code) }
        }
    }

    func truncate(to size: Int) throws(FileError) {
        try disk.change("truncate to \(size)", path) { (core) throws(Refusal) in
            try Self.check(size, 0)
            try core.begin("truncate to \(size)", path)
            // What a failed write left behind was never stored.
            if size < core.failedWrites[id] ?? .max {
                core.whenDiscarding?(Discard(path: path, position: size), core.state)
            }
            core.state.touch(file: id, core.now)
            core.state.change(file: id, .resize(size))
        }
    }

    func synchronize() throws(FileError) {
        disk.faults.willSync?(path)
        try disk.change("sync", path) { (core) throws(Refusal) in
            try core.begin("sync", path)
            core.spendSync()
            // As on Linux, each descriptor reports a failed write-back once.
            let failure = core.failedWriteBacks[id] ?? 0
            if informedAt.max(failure, ordering: .relaxed).oldValue < failure {
                throw Refusal(code: EIO)
            }
            try core.failSyncBySeed(of: [id])
            if ignoresSync(core.defects) { return }
            core.state.synchronize(file: id)
        }
    }
}

/// Writing back is not syncing: the changes stay as unsynced as they were, and a power cut may take each of them.
/// It can fail as a sync does, and then the descriptors that were open fail their next syncs too.
/// No page counts as cached, and there is little room for old ones.
extension SimulatedFile: CachedFile {
    func startWriteBack(_: Range<Int>) {}

    func finishWriteBack(_ range: Range<Int>) throws(FileError) {
        if range.isEmpty { return }
        let operation = "write back \(range.count) bytes at \(range.lowerBound)"
        try disk.change(operation, path) { (core) throws(Refusal) in
            try core.begin(operation, path)
            do throws(Refusal) { try core.failSyncBySeed(of: [id]) } catch {
                core.failedWriteBacks[id] = core.state.changeCount
                throw error
            }
            core.state.skipChange()
        }
    }

    func dropPages(_ range: Range<Int>) {
        disk.edit { state in
            let size = state.files[id]?.current.size ?? 0
            if range.lowerBound == 0, range.upperBound >= size { state.dropPages(file: id) }
        }
    }

    func isCached(_: Range<Int>) -> Bool? { false }
    var roomForOldPages: Int { 1000 }
}

extension SimulatedDisk {
    /// The kernel writes a file back by itself, and none of its unsynced changes arrive. Only the descriptors that are
    /// open report it.
    ///
    /// - Parameter isEvicted: the kernel also drops the file's pages.
    func failWriteBack(of path: String, isEvicted: Bool = false) throws(FileError) {
        try change("write back", path) { (core) throws(Refusal) in
            guard case .file(let id) = core.state.node(path) else { throw Refusal(code: ENOENT) }
            core.state.failSynchronizing(file: id) { _ in false }
            core.failedWriteBacks[id] = core.state.changeCount
            if isEvicted { core.state.dropPages(file: id) }
        }
    }

    /// A broker's setting. With every third seed, the few bytes of a simulation are enough for write-behind.
    static func writeBehindSetting(for seed: UInt64) -> String {
        "internal.log.page.cache.step.bytes=\(seed % 3 == 0 ? 1000 : 8 << 20)"
    }
}

extension SimulatedDisk.Core {
    /// If the seed says so, some unsynced changes of the files arrive, the others are forgotten, and this throws.
    mutating func failSyncBySeed(of files: [Int]) throws(SimulatedDisk.Refusal) {
        guard failsBySeed(faults.failingSyncs) else { return }
        var fates = SeededRandom(seed: random.next())
        for id in files { state.failSynchronizing(file: id) { _ in fates.chance(2) } }
        throw SimulatedDisk.Refusal(code: EIO)
    }

    /// How many bytes of a write happen, and the error it ends with.
    fileprivate mutating func fate(
        ofWrite count: Int, at position: Int, file: Int
    ) -> (count: Int, code: CInt?) {
        switch faults.failures[state.changeCount + 1] {
        case .short(let bytes): return (min(bytes, count), EIO)
        case .full(let bytes): return (min(bytes, count), ENOSPC)
        case .io, nil: break
        }
        if failsBySeed(faults.failingWrites) { return (random.below(count + 1), EIO) }
        guard let capacity = faults.capacity else { return (count, nil) }
        let growth = position + count - (state.files[file]?.current.size ?? 0)
        let missing = growth - max(capacity - state.usedBytes, 0)
        if missing <= 0 { return (count, nil) }
        refusedForRoom += 1
        return (max(count - missing, 0), ENOSPC)
    }
}
