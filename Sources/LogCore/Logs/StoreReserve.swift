internal import ApusLogEngine
internal import ApusPrimitives
internal import Synchronization

/// Keeps a store usable on a full disk, so that a program can make room.
///
/// The file `apus-reserve` holds disk space, and its content means nothing. A write that makes room, or that
/// finishes a change, is tried again with more space: first that of deleted files which wait for their
/// removal, then a part of the reserve. What the write leaves over is
/// taken back at once. Appends fail until the reserve is whole again, so that none begins with its space.
///
/// Bound: `baseBytes` and 4 KiB a partition; at most 4 MiB, and an eighth of the disk.
final class StoreReserve: Sendable {
    /// How much of the reserve a write may use.
    enum Share {
        /// For what a program may do over and over: cursor commits, syncs, markers, the rest of an append.
        case half
        /// For what makes room or saves the records: settings, deletions, backups, opening.
        case all
    }

    static let fileName = "apus-reserve"
    static let defaultBytes = 256 << 10
    /// For what has no store around it.
    static let none = StoreReserve(in: nil, baseBytes: 0)

    private static let bytesPerLog = 4 << 10
    private static let limit = 4 << 20
    /// Bytes released for the first retry of a write. Each further retry doubles it.
    private static let firstStep = 16 << 10

    /// Bytes that do not compress, as many as Btrfs and ZFS compress at a time.
    static let filler: Bytes = {
        var writer = ByteWriter(capacity: 128 << 10)
        var word: UInt64 = 1
        while writer.count < 128 << 10 {
            word = word &* 0x5851_f42d_4c95_7f2d &+ 0x1405_7b7e_f767_814f
            writer.write(word ^ (word >> 32))
        }
        return writer.finish()
    }()

    private let directory: LogDirectory?
    private let baseBytes: Int
    /// How many writes use released space. Held while the file's size changes.
    private let borrowers = Guarded(0, rank: .branch)
    /// Space has been released, and not all of it is back.
    private let isLent = Atomic(false)
    /// Held by an append that has secured scarce room. See `securing`.
    let turn = Guarded((), rank: .storeCall)
    let isTurnTaken = Atomic(false)

    /// - Parameter baseBytes: zero for a store that keeps no reserve.
    init(in directory: LogDirectory?, baseBytes: Int) {
        self.directory = directory
        self.baseBytes = baseBytes
    }

    /// Runs `write`, and repeats it with more space while it throws `storageFull` and there is any.
    func spend<Success>(
        _ share: Share, on write: () throws(LogStoreError) -> Success
    ) throws(LogStoreError) -> Success {
        var step: Int?
        defer {
            if step != nil {
                borrowers.withLock { $0 -= 1 }
                refill()
            }
        }
        while true {
            do throws(LogStoreError) {
                return try write()
            } catch {
                guard case .storageFull = error else { throw error }
                if step == nil {
                    borrowers.withLock { $0 += 1 }
                    step = Self.firstStep
                    if removeDeletedFiles() { continue }
                }
                guard release(step ?? 0, of: share) else { throw error }
                step = step.map { min(2 * $0, Self.limit) }
            }
        }
    }

    /// Call this before an append, without a lock. It waits for one that has secured scarce room.
    ///
    /// - Throws: `storageFull` while the only free space may be the reserve's.
    @inline(__always)
    func requireWhole() throws(LogStoreError) {
        if isTurnTaken.load(ordering: .relaxed) { turn.withLock { _ in } }
        try requireNothingLent()
    }

    @inline(__always)
    func requireNothingLent() throws(LogStoreError) {
        if isLent.load(ordering: .relaxed) { try takeBack() }
    }

    @inline(never)
    private func takeBack() throws(LogStoreError) {
        reclaimSpace()
        if isLent.load(ordering: .relaxed), let owned { throw .storageFull(path: owned.path) }
    }

    /// What a write may use of the remedies' half, if it frees more than that afterwards.
    var spareBytes: Int { fullSize / 4 }

    /// If the disk is short of space, removes deleted files without waiting for their time. Then refills
    /// the reserve.
    func reclaimSpace() {
        if isShortOfSpace {
            removeDeletedFiles()
            owned?.checkRoom()
        }
        refill()
    }

    /// Makes room for a clean stop, which cannot be tried twice. The next opening takes the rest back.
    func releaseForClosing() {
        guard isShortOfSpace else { return }
        removeDeletedFiles()
        release(Self.limit, of: .half)
    }

    /// Grows the file to its full size, or as far as the disk has room. It is not synced: the next
    /// opening writes again what a power cut takes.
    func refill() {
        let wanted = fullSize
        guard wanted > 0 else { return }
        borrowers.withLock { borrowers in
            guard borrowers == 0, let file = open(.create), var size = try? file.size() else {
                return
            }
            var step = Self.filler.count
            // A write that does not fit may leave nothing, so smaller ones are tried.
            while size < wanted, step >= 64 {
                let start = size % Self.filler.count
                let count = min(step, wanted - size, Self.filler.count - start)
                if (try? file.write(Self.filler.slice(start..<start + count), at: size)) == nil {
                    step = count / 2
                } else {
                    size += count
                }
            }
            if size >= wanted { isLent.store(false, ordering: .relaxed) }
        }
    }

    /// nil once the store has let the directory go, because it may have another owner.
    var owned: LogDirectory? {
        directory?.isLocked == true ? directory : nil
    }

    var capacity: (total: Int, free: Int)? {
        owned.flatMap { try? $0.context.world.files.capacity($0.path) }
    }

    private var fullSize: Int {
        guard baseBytes > 0, let logs = owned?.logCount, let total = capacity?.total else {
            return 0
        }
        return min(baseBytes + logs * Self.bytesPerLog, Self.limit, total / 8)
    }

    var isShortOfSpace: Bool {
        owned?.isFull == true || (baseBytes > 0 && capacity?.free ?? .max < fullSize)
    }

    private func open(_ mode: OpenMode) -> (any File)? {
        owned.flatMap { try? $0.context.world.files.open($0.path + "/" + Self.fileName, mode) }
    }

    @discardableResult
    private func removeDeletedFiles() -> Bool {
        owned?.removeDeletedFiles() ?? false
    }

    /// Returns false if the share is used up.
    @discardableResult
    private func release(_ bytes: Int, of share: Share) -> Bool {
        guard baseBytes > 0 else { return false }
        let kept = share == .half ? fullSize / 2 : 0
        return borrowers.withLock { _ in
            guard let file = open(.readWrite), let size = try? file.size(), size > kept else {
                return false
            }
            isLent.store(true, ordering: .relaxed)
            return (try? file.truncate(to: max(size - bytes, kept))) != nil
        }
    }
}
