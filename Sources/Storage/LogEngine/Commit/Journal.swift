internal import ApusPrimitives
internal import Synchronization

/// Makes the appends to many logs of a directory durable with one sync, of a file that holds copies of them. That
/// file does not grow, so its sync is also cheaper than that of a single segment, whose new size has to be written.
///
/// A synced entry stands in for a sync of its segment. `JournalReplay` writes the entries back before any
/// log is recovered, so nothing else tells the two apart.
///
/// It has two halves (`JournalHalf`). The *active* one takes entries, while another thread *retires* the *resting* one.
/// So no round waits for the segments of other logs.
///
/// Invariants:
/// 1. An entry is a copy of bytes of an active segment. That file's name, and all before these bytes, is
///    durable already (`LogContents.unsyncedTail`).
/// 2. While a segment has entries, it is only appended to. Whoever truncates, rewrites, renames or removes
///    it first keeps new entries out (`Flushable.admitToJournal`), and then calls `release`.
/// 3. The entries of a half end all at once: their segments are synced, and then its next generation.
/// 4. The halves swap only while the resting one is empty. So older entries end first.
/// 5. While there are entries, the barrier (`CleanShutdownMarker`) keeps out releases that would ignore them.
///
/// States: *absent*, until a round has tails of two logs, or one log is synced often; *open*; *closed*, for good.
/// Inputs: a round's tails, `release`, the job that retires, housekeeping, the directory's close.
///
/// Without room it takes nothing, and the round syncs the segments. Any other failure takes the directory
/// offline, and leaves the files for the next start.
///
/// Bound, for each half: `limit` bytes and a tenth of the free space; an eighth as many descriptors as the pool.
final class Journal: Sendable {
    private struct State: Sendable {
        /// Both are nil while it is absent.
        var active: JournalHalf?
        var resting: JournalHalf?
        /// The threads that retire the resting half or wait to, and the submitted job. With none, a round submits a job.
        var retirerCount = 0
        /// Its directory may exist, also after a creation that failed.
        var mayExist = false
        var wasUsedSinceHousekeeping = false
        /// Rounds with one short tail while it is absent, since the last housekeeping.
        var loneRoundCount = 0

        var isRestingInUse: Bool { resting?.segments.isEmpty == false }

        /// Returns false, and changes nothing, unless only the active half has entries.
        @discardableResult
        mutating func swapHalves() -> Bool {
            guard active?.segments.isEmpty == false, !isRestingInUse else { return false }
            resting = exchange(&active, with: resting)
            return true
        }
    }

    private typealias Tails = [(log: any Flushable, tail: SegmentTail)]

    /// A longer tail is synced in its segment, because writing it twice costs more than that sync.
    private static let longestTail = 256 << 10
    private static let longestFrame = 4 << 20
    /// The same for the only tail of a round, which saves just the write of the segment's size.
    private static let longestLoneTail = 32 << 10
    /// So many such tails pay for creating and removing the files.
    private static let loneRoundsToCreate = 64

    private let context: DirectoryContext
    private let limit: Int
    /// Held while the resting half is retired. No round takes it.
    private let retiring = Guarded((), rank: .epochFile)
    /// Held while the active half is written. It is taken before a log's `state`.
    private let state = Guarded(State(), rank: .checkpoint)
    private let isClosed: Atomic<Bool>
    /// On another lane than the rounds' syncs, which would otherwise find no thread.
    private let waits: OverlappedWaits

    private var files: any FileSystem { context.unpooledFiles }

    init(_ context: DirectoryContext, limit: Int) {
        self.context = context
        self.limit = min(limit, JournalFile.sizeLimit)
        waits = OverlappedWaits(context.world.background, lane: .writeBack)
        // A sync costs nothing in memory.
        isClosed = Atomic(context.world.files is MemoryFileSystem)
    }

    // MARK: Appending

    /// Copies tails to the journal, and syncs it. Returns the indices of those that are durable now. Blocks.
    func append(_ tails: [(log: any Flushable, tail: SegmentTail)]) throws(LogError) -> [Int] {
        let room = min(Self.longestFrame, JournalHalf.share(of: limit))
        var size = JournalFile.frameOverhead
        var chosen: [Int] = []
        chosen.reserveCapacity(tails.count)
        let longest = tails.count == 1 ? Self.longestLoneTail : Self.longestTail
        for (index, (_, tail)) in tails.enumerated() where tail.range.count <= longest {
            let more = JournalFile.entrySize(of: tail.segment, byteCount: tail.range.count)
            if JournalFile.padded(size + more) > room { continue }
            size += more
            chosen.append(index)
        }
        if chosen.isEmpty { return [] }
        let (taken, needsJob) = try state.withLock {
            [chosen, size] (state) throws(LogError) -> ([Int], Bool) in
            try context.requireOnline()
            if isClosed.load(ordering: .acquiring) { return ([], false) }
            if state.active == nil {
                state.loneRoundCount += 1
                let isOften = state.loneRoundCount.isMultiple(of: Self.loneRoundsToCreate)
                if chosen.count > 1 || isOften { try create(&state) }
            }
            let fits = try makeRoom(for: JournalFile.padded(size), entries: chosen.count, &state)
            let taken = try fits ? write(chosen, of: tails, &state) : []
            let needsJob = state.isRestingInUse && state.retirerCount == 0
            if needsJob { state.retirerCount += 1 }
            return (taken, needsJob)
        }
        if needsJob { retireInBackground() }
        return taken
    }

    private func write(
        _ chosen: [Int], of tails: Tails, _ state: inout State
    ) throws(LogError) -> [Int] {
        var taken: [Int] = []
        var entries: [(id: JournalFile.SegmentID, run: JournalFile.Run)] = []
        taken.reserveCapacity(chosen.count)
        entries.reserveCapacity(chosen.count)
        for index in chosen {
            let (log, tail) = tails[index]
            guard log.admitToJournal(tail), let bytes = Self.batches(of: tail) else { continue }
            state.active?.segments.add(tail.range, of: tail.segment, context)
            taken.append(index)
            entries.append((tail.segment, .init(position: tail.range.lowerBound, bytes: bytes)))
        }
        guard !entries.isEmpty, try state.active?.write(entries, context) == true else { return [] }
        state.wasUsedSinceHousekeeping = true
        return taken
    }

    /// nil unless they are intact. The segment's own sync then reports a write-back that has failed.
    private static func batches(of tail: SegmentTail) -> Bytes? {
        guard
            let bytes = tail.copy
                ?? (try? tail.file.read(count: tail.range.count, at: tail.range.lowerBound))
        else { return nil }
        return JournalFile.areSoundBatches(bytes) ? bytes : nil
    }

    // MARK: The files

    /// The most bytes that a half may have now.
    private func allowedSize() -> Int {
        min(limit, ((try? files.capacity(context.path).free) ?? 0) / 10)
    }

    /// The files and their names are on disk afterwards, unless room or descriptors are short.
    private func create(_ state: inout State) throws(LogError) {
        let allowed = allowedSize()
        guard JournalHalf.share(of: allowed) >= JournalFile.padded(1) else { return }
        let directory = context.path + "/" + JournalFile.directoryName
        var halves: [JournalHalf] = []
        state.mayExist = true
        let isCreated = try context.succeedsUnlessShort { () throws(FileError) in
            try CleanShutdownMarker.createBarrier(in: context.path, files)
            try files.createDirectory(directory)
            for path in JournalFile.paths(in: context.path) {
                halves.append(try JournalHalf(creating: path, allowedSize: allowed, context))
            }
        }
        guard isCreated else { return }
        do throws(FileError) {
            for half in halves { try half.file.synchronize() }
            try files.synchronizeDirectory(directory)
            try files.synchronizeDirectory(context.path)
        } catch {
            if error.isOutOfDescriptors { return }
            throw context.fail(error)
        }
        state.active = halves.first
        state.resting = halves.last
    }

    /// Returns whether a frame of `count` bytes fits in the active half, which may be the other one afterwards.
    private func makeRoom(
        for count: Int, entries: Int, _ state: inout State
    ) throws(LogError) -> Bool {
        func grow(_ state: inout State) throws(LogError) -> Bool {
            try state.active?.grow(toFit: count, entries: entries, allowedSize, context) == true
        }
        if state.active?.hasItsShare == true { state.swapHalves() }
        if try grow(&state) { return true }
        return try state.swapHalves() ? grow(&state) : false
    }

    // MARK: Ending entries

    /// Returns when no segment of the log with a base offset below `bound` has entries. It needs no room
    /// on the disk. Blocks, but not the rounds.
    func release(_ partition: TopicPartition, below bound: Offset) throws(LogError) {
        try retire { $0.hasEntries(of: partition, below: bound) }
    }

    /// Ends the entries that a half has now, if `isWanted` says so of its segments, and all older entries.
    private func retire(where isWanted: (JournaledSegments) -> Bool) throws(LogError) {
        func hasWanted(_ state: State) -> Bool {
            [state.active, state.resting].contains { $0.map { isWanted($0.segments) } ?? false }
        }
        guard state.withLock({ hasWanted($0) }) else { return }
        state.withLock { $0.retirerCount += 1 }
        defer { state.withLock { $0.retirerCount -= 1 } }
        try retiring.withLock { (_) throws(LogError) in
            // Once for each half.
            for _ in 0..<2 {
                let isDue = state.withLock { state in
                    hasWanted(state) && (state.isRestingInUse || state.swapHalves())
                }
                if isDue { try retireResting() }
            }
        }
    }

    /// If the job is refused or finds no descriptor, the next append submits another.
    private func retireInBackground() {
        let isTaken = context.world.background.submit(to: .writeBack) { [self] in
            retiring.withLock { _ in
                if !isClosed.load(ordering: .acquiring) { try? retireResting() }
                state.withLock { $0.retirerCount -= 1 }
            }
        }
        if !isTaken { state.withLock { $0.retirerCount -= 1 } }
    }

    /// - Precondition: `retiring` is held.
    private func retireResting() throws(LogError) {
        guard var half = state.withLock({ $0.isRestingInUse ? $0.resting : nil }) else { return }
        try context.requireOnline()
        // Damage to the last frame would pass for a torn write, although the other half has later ones.
        _ = try half.write([], context)
        try half.segments.synchronize(waits, context)
        let isEmptied = try half.beginNextGeneration(context)
        try state.withLock { [half] (state) throws(LogError) in
            if isEmptied {
                state.resting = half
            } else {
                // A file system that copies on write needs room even to overwrite.
                try state.active?.segments.synchronize(waits, context)
                try remove(&state)
            }
        }
    }

    /// - Precondition: the segments are synced.
    private func remove(_ state: inout State) throws(LogError) {
        if state.mayExist { try Self.remove(from: context) }
        state = State(retirerCount: state.retirerCount)
    }

    /// Durably removes a journal whose segments are synced, and the barrier.
    static func remove(from context: DirectoryContext) throws(LogError) {
        try context.committing { () throws(FileError) in
            let (files, directory) = (context.files, context.path + "/" + JournalFile.directoryName)
            let exists = try files.attributes(directory) != nil
            if exists {
                try files.removeIfPresent(JournalFile.paths(in: context.path))
                try files.removeDirectory(directory)
            }
            if try CleanShutdownMarker.removeBarrier(in: context.path, files) || exists {
                try files.synchronizeDirectory(context.path)
            }
        }
    }

    /// Ends the entries, which closes their descriptors. Removes a journal that was not used since the last call.
    /// Blocks.
    func housekeeping() throws(LogError) {
        if isClosed.load(ordering: .acquiring) { return }
        try retire { !$0.isEmpty }
        try retiring.withLock { (_) throws(LogError) in
            try state.withLock { (state) throws(LogError) in
                if isClosed.load(ordering: .acquiring) { return }
                if !exchange(&state.wasUsedSinceHousekeeping, with: false) { try remove(&state) }
            }
        }
    }

    /// Syncs the segments and removes the files. Blocks.
    func close() throws(LogError) {
        abandon()
        try retiring.withLock { (_) throws(LogError) in
            try state.withLock { (state) throws(LogError) in
                try context.requireOnline()
                for half in [state.resting, state.active] {
                    try half?.segments.synchronize(waits, context)
                }
                try remove(&state)
            }
        }
    }

    /// Takes no more entries, and leaves the files to the directory's next owner.
    func abandon() { isClosed.store(true, ordering: .releasing) }
}
