internal import ApusPrimitives
internal import Synchronization

/// Makes the appends to many logs of a directory durable with one sync, of a file that holds copies of them.
///
/// A synced entry stands in for a sync of its segment. `JournalReplay` writes the entries back before any
/// log is recovered, so nothing else tells the two apart.
///
/// Invariants:
/// 1. An entry is a copy of bytes of an active segment. That file's name, and all before these bytes, is
///    durable already (`LogContents.unsyncedTail`).
/// 2. While a segment has entries, it is only appended to. Whoever truncates, rewrites, renames or removes
///    it first keeps new entries out (`Flushable.admitToJournal`), and then calls `release`.
/// 3. Entries end only all at once, in `retire`: their segments are synced, and then the next generation.
/// 4. While there are entries, the barrier (`CleanShutdownMarker`) keeps out releases that would ignore them.
///
/// States: *absent*, until a round has tails of two logs; *open*; *closed*, for good.
/// Inputs: a round's tails, `release`, housekeeping, the directory's close.
///
/// The file is filled with zeros ahead of its frames, so that a sync has no metadata to write. Without room or
/// descriptors it takes nothing, and the round syncs the segments. Any other failure takes the directory
/// offline, and leaves the file for the next start.
///
/// Bound: `limit` bytes and a twentieth of the free space; a quarter as many descriptors as the pool.
final class Journal: Sendable {
    private struct OpenFile: Sendable {
        let file: any File
        /// With a descriptor of the file system that is the journal's own, for the reason given at `held`.
        let syncs: SharedSyncs
        var generation: UInt64
        var size = JournalFile.firstFrame
        /// Where the next frame goes.
        var end = JournalFile.firstFrame
    }

    /// The segments that may have entries.
    private struct Covered: Sendable {
        var segments: Set<JournalFile.SegmentID> = []
        /// The lowest base offset of each log.
        var oldest: [TopicPartition: Offset] = [:]
        /// Opened for the journal alone. The kernel reports a failed write-back once to each descriptor, so
        /// no other thread's sync can take the error away. The other segments need a sync of the file system.
        var held: [any File] = []
    }

    private struct State: Sendable {
        var open: OpenFile?
        var covered = Covered()
        /// Its directory may exist, also after a creation that failed.
        var mayExist = false
        var wasUsedSinceHousekeeping = false
    }

    /// A longer tail is synced in its segment, because writing it twice costs more than that sync.
    private static let longestTail = 256 << 10
    private static let longestFrame = 4 << 20
    /// The room for frames doubles until it grows by `longestStep` at a time.
    private static let shortestStep = 1024
    private static let longestStep = 1 << 20

    private let context: DirectoryContext
    private let limit: Int
    /// Held while the disk works. It is taken before a log's `state`.
    private let state = Guarded(State(), rank: .checkpoint)
    private let isClosed: Atomic<Bool>

    private var files: any FileSystem { context.unpooledFiles }

    init(_ context: DirectoryContext, limit: Int) {
        self.context = context
        self.limit = min(limit, JournalFile.sizeLimit)
        // A sync costs nothing in memory.
        isClosed = Atomic(context.world.files is MemoryFileSystem)
    }

    // MARK: Appending

    /// Copies tails to the journal, and syncs it. Returns the indices of those that are durable now. Blocks.
    func append(_ tails: [(log: any Flushable, tail: SegmentTail)]) throws(LogError) -> [Int] {
        let room = min(Self.longestFrame, limit - JournalFile.firstFrame)
        var size = JournalFile.frameOverhead
        var chosen: [Int] = []
        chosen.reserveCapacity(tails.count)
        for (index, (_, tail)) in tails.enumerated() where tail.range.count <= Self.longestTail {
            let more = JournalFile.entrySize(of: tail.segment, byteCount: tail.range.count)
            if JournalFile.padded(size + more) > room { continue }
            size += more
            chosen.append(index)
        }
        if chosen.isEmpty { return [] }
        return try state.withLock { [chosen, size] (state) throws(LogError) -> [Int] in
            try context.requireOnline()
            if isClosed.load(ordering: .acquiring) { return [] }
            if state.open == nil, chosen.count > 1 { try create(&state) }
            guard try makeRoom(for: JournalFile.padded(size), &state) else { return [] }
            var taken: [Int] = []
            var entries: [(id: JournalFile.SegmentID, run: JournalFile.Run)] = []
            taken.reserveCapacity(chosen.count)
            entries.reserveCapacity(chosen.count)
            for index in chosen {
                let (log, tail) = tails[index]
                guard log.admitToJournal(tail), let bytes = Self.batches(of: tail),
                    cover(tail.segment, &state)
                else { continue }
                taken.append(index)
                entries.append((tail.segment, .init(position: tail.range.lowerBound, bytes: bytes)))
            }
            if entries.isEmpty { return [] }
            return try write(entries, &state) ? taken : []
        }
    }

    /// nil unless they are intact. The segment's own sync then reports a write-back that has failed.
    private static func batches(of tail: SegmentTail) -> Bytes? {
        guard
            let bytes = tail.copy
                ?? (try? tail.file.read(count: tail.range.count, at: tail.range.lowerBound))
        else { return nil }
        return JournalFile.areSoundBatches(bytes) ? bytes : nil
    }

    /// Returns false if `retire` could not sync the segment.
    private func cover(_ id: JournalFile.SegmentID, _ state: inout State) -> Bool {
        if state.covered.segments.contains(id) { return true }
        if state.covered.held.count < context.pool.limit / 4,
            let file = try? files.open(context.path + "/" + id.path, .readWrite)
        {
            state.covered.held.append(file)
        } else if state.open?.syncs.hasVolume != true {
            return false
        }
        state.covered.segments.insert(id)
        state.covered.oldest[id.partition] = min(
            id.baseOffset, state.covered.oldest[id.partition] ?? id.baseOffset)
        return true
    }

    private func write(
        _ entries: [(id: JournalFile.SegmentID, run: JournalFile.Run)], _ state: inout State
    ) throws(LogError) -> Bool {
        guard let open = state.open else { return false }
        let frame = JournalFile.frame(of: entries, generation: open.generation)
        precondition(open.end + frame.count <= open.size, "a frame does not fit in the journal")
        let isWritten = try succeedsUnlessShort { () throws(FileError) in
            try open.file.write(frame, at: open.end)
        }
        guard isWritten else { return false }
        try context.committing { () throws(FileError) in try open.file.synchronize() }
        state.open?.end += JournalFile.padded(frame.count)
        state.wasUsedSinceHousekeeping = true
        return true
    }

    /// Returns false if room or descriptors are short. The directory does not count as full for that.
    private func succeedsUnlessShort(_ body: () throws(FileError) -> Void) throws(LogError) -> Bool
    {
        do { try body() } catch {
            if error.isShortage { return false }
            throw context.fail(error)
        }
        return true
    }

    // MARK: The file

    /// The most bytes that the file may have now.
    private var allowedSize: Int {
        min(limit, ((try? files.capacity(context.path).free) ?? 0) / 20)
    }

    /// The file and its name are on disk afterwards, unless room or descriptors are short.
    private func create(_ state: inout State) throws(LogError) {
        guard allowedSize >= JournalFile.firstFrame + Self.shortestStep else { return }
        let directory = context.path + "/" + JournalFile.directoryName
        let generation = context.world.random.next()
        var created: OpenFile?
        state.mayExist = true
        _ = try succeedsUnlessShort { () throws(FileError) in
            let syncs = SharedSyncs(world: context.world, volume: try files.volume(context.path))
            try CleanShutdownMarker.createBarrier(in: context.path, files)
            try files.createDirectory(directory)
            let file = try files.open(JournalFile.path(in: context.path), .replace)
            try file.write(JournalFile.header(generation: generation), at: 0)
            created = OpenFile(file: file, syncs: syncs, generation: generation)
        }
        guard let created else { return }
        do throws(FileError) {
            try created.file.synchronize()
            try files.synchronizeDirectory(directory)
            try files.synchronizeDirectory(context.path)
        } catch {
            if error.isOutOfDescriptors { return }
            throw context.fail(error)
        }
        state.open = created
    }

    /// Grows the file, or else starts it over. Returns whether a frame of `count` bytes fits.
    private func makeRoom(for count: Int, _ state: inout State) throws(LogError) -> Bool {
        if try grow(toFit: count, &state) { return true }
        if state.covered.segments.isEmpty { return false }
        try retire(&state)
        return try grow(toFit: count, &state)
    }

    private func grow(toFit count: Int, _ state: inout State) throws(LogError) -> Bool {
        guard let open = state.open else { return false }
        let needed = open.end + count
        if needed <= open.size { return true }
        let step = min(open.size - JournalFile.firstFrame + Self.shortestStep, Self.longestStep)
        let size = min(max(needed, open.size + step), allowedSize)
        guard needed <= size else { return false }
        let isGrown = try succeedsUnlessShort { () throws(FileError) in
            try open.file.write(
                Bytes([UInt8](repeating: 0, count: size - open.size)), at: open.size)
        }
        if isGrown { state.open?.size = size }
        return isGrown
    }

    // MARK: Ending entries

    /// Returns when no segment of the log with a base offset below `bound` has entries. It needs no room
    /// on the disk. Blocks.
    func release(_ partition: TopicPartition, below bound: Offset) throws(LogError) {
        try state.withLock { (state) throws(LogError) in
            if let oldest = state.covered.oldest[partition], oldest < bound { try retire(&state) }
        }
    }

    private func retire(_ state: inout State) throws(LogError) {
        guard let open = state.open else { return }
        try synchronizeSegments(state)
        let isWritten = try succeedsUnlessShort { () throws(FileError) in
            try open.file.write(JournalFile.header(generation: open.generation &+ 1), at: 0)
        }
        // A file system that copies on write needs room even to overwrite.
        guard isWritten else { return try remove(&state) }
        try context.committing { () throws(FileError) in try open.file.synchronize() }
        state.open?.generation &+= 1
        state.open?.end = JournalFile.firstFrame
        state.covered = Covered()
    }

    private func synchronizeSegments(_ state: State) throws(LogError) {
        try context.requireOnline()
        let (held, count) = (state.covered.held, state.covered.segments.count)
        guard let syncs = state.open?.syncs, count > 0 else { return }
        try context.committing { () throws(FileError) in
            try syncs.synchronize(files: count, inSteps: held.count, isWhole: held.count < count) {
                (number) throws(FileError) in try held[number].synchronize()
            }
        }
        // Another sync may have failed meanwhile, and then the entries may be the only copies.
        try context.requireOnline()
    }

    /// - Precondition: the segments are synced.
    private func remove(_ state: inout State) throws(LogError) {
        if state.mayExist { try Self.remove(from: context) }
        state = State()
    }

    /// Durably removes a journal whose segments are synced, and the barrier.
    static func remove(from context: DirectoryContext) throws(LogError) {
        try context.committing { () throws(FileError) in
            let (files, directory) = (context.files, context.path + "/" + JournalFile.directoryName)
            let exists = try files.attributes(directory) != nil
            if exists {
                try files.removeIfPresent([JournalFile.path(in: context.path)])
                try files.removeDirectory(directory)
            }
            if try CleanShutdownMarker.removeBarrier(in: context.path, files) || exists {
                try files.synchronizeDirectory(context.path)
            }
        }
    }

    /// Ends the entries, which closes their descriptors. Removes a file that was not used since the last call.
    /// Blocks.
    func housekeeping() throws(LogError) {
        try state.withLock { (state) throws(LogError) in
            if isClosed.load(ordering: .acquiring) { return }
            if !state.covered.segments.isEmpty { try retire(&state) }
            if !exchange(&state.wasUsedSinceHousekeeping, with: false) { try remove(&state) }
        }
    }

    /// Syncs the segments and removes the file. Blocks.
    func close() throws(LogError) {
        abandon()
        try state.withLock { (state) throws(LogError) in
            try synchronizeSegments(state)
            try remove(&state)
        }
    }

    /// Takes no more entries, and leaves the file to the directory's next owner.
    func abandon() { isClosed.store(true, ordering: .releasing) }
}
