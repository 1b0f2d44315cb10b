internal import ApusPrimitives
internal import Synchronization

/// Writes the growing segments of one directory back steadily, and frees the pages that their logs give up.
/// Left to itself, the kernel gathers gigabytes, and each small sync then waits for them.
///
/// States: *gathering* less than a step; *running*, with one job on the lane `writeBack`; *stopped*.
/// Inputs: a range of a segment is complete; a segment's first bytes are no longer needed; a log has a reader again;
/// writers wait for a sync; the stop.
/// Effects: each round writes back one step, waits for it, and then frees pages. Segments take turns. During a burst in a directory
/// where no writer waits for syncs, rounds wait for a pause or a large backlog, because a busy disk would slow the appends.
///
/// Nothing here counts as a sync, and no append waits for it. If the disk is slower than the appends, the
/// backlog grows and the kernel's own limits apply. A failed write-back takes the directory offline.
///
/// Each file is opened again by its path. Linux reports a failed write-back once to each descriptor, so
/// waiting on the segment's own could hide the error from a sync that runs at the same time. If the path
/// names another file by then, that one is written back or loses clean pages, as it might at any time.
///
/// Any thread may call it, also under a log's lock. Bound: 10,000 files; further ones are left to the kernel.
final class WriteBehind: Sendable {
    private struct Work: Sendable {
        var unwritten = 0..<0
        /// Pages below this position are freed once they are written.
        var unneededEnd = 0
    }
    private enum Phase { case gathering, running, stopped }
    private struct State: Sendable {
        var phase = Phase.gathering
        var work: [String: Work] = [:]
        /// The keys of `work`, in the order of their turns.
        var turns = Queue<String>()
        /// The sum of all `unwritten` ranges.
        var backlog = 0
        /// A range has come since the last look at this.
        var isBursting = false
    }

    private static let fileLimit = 10_000
    /// Each takes a descriptor during its round.
    private static let filesInRound = 8

    private static let pauseNanoseconds = 50_000_000
    /// For so long after a sync, the next one is expected. Consumers commit every five seconds.
    private static let syncingMilliseconds: Int64 = 10_000

    private let step: Int
    private let burst: Int
    private let state = Guarded(State())
    private let syncingUntil = Atomic(Int64.min)

    init(_ sizes: PageCacheSizes) { (step, burst) = (sizes.step, sizes.burst) }

    /// Nothing more will be written to this range of the file.
    ///
    /// - Parameter unneededEnd: replaces an earlier value, so 0 keeps the pages that were not freed yet.
    func add(_ range: Range<Int>, of path: String, unneededEnd: Int, _ context: DirectoryContext) {
        let starts = state.withLock { state in
            if state.phase == .stopped { return false }
            state.isBursting = true
            if state.work[path] == nil {
                if state.work.count >= Self.fileLimit { return start(&state) }
                state.turns.append(path)
            }
            var work = state.work[path] ?? Work()
            state.backlog -= work.unwritten.count
            work.unwritten = work.unwritten.extended(by: range)
            work.unneededEnd = unneededEnd
            state.backlog += work.unwritten.count
            state.work[path] = work
            return start(&state)
        }
        if starts { submit(context) }
    }

    /// Writers wait for a sync. Nothing is held back then, because they would wait for the flush of a backlog too.
    func noteSync(at now: MonotonicTime) {
        syncingUntil.store(
            now.adding(milliseconds: Self.syncingMilliseconds).nanoseconds, ordering: .relaxed)
    }

    /// Frees no more pages of the files in this directory, until `add` gives them up again.
    func keepPages(in directory: String) {
        let prefix = directory + "/"
        state.withLock { state in
            for index in state.work.indices
            where state.work.values[index].unneededEnd > 0
                && state.work.keys[index].hasPrefix(prefix)
            {
                state.work.values[index].unneededEnd = 0
            }
        }
    }

    /// Forgets all work, because the directory may get another owner. A round that has begun goes on.
    func stop() { state.withLock { $0 = State(phase: .stopped) } }

    private func isDue(_ state: State) -> Bool {
        state.backlog >= step || state.work.count >= Self.fileLimit
    }

    private func start(_ state: inout State) -> Bool {
        guard state.phase == .gathering, isDue(state) else { return false }
        state.phase = .running
        return true
    }

    private func submit(_ context: DirectoryContext) {
        let isTaken = context.world.background.submit(to: .writeBack) { [self] in
            while let round = nextRound(context.world.clock) {
                do throws(FileError) {
                    try Self.run(round, context.world.files)
                } catch {
                    _ = context.fail(error)
                    stop()
                }
            }
        }
        // The next piece tries again.
        if !isTaken { state.withLock { if $0.phase == .running { $0.phase = .gathering } } }
    }

    /// Takes at most a step out of the backlog. Returns nil, and ends the job, if less than that waits.
    private func nextRound(_ clock: any Clock) -> [(path: String, work: Work)]? {
        while clock.monotonic().nanoseconds >= syncingUntil.load(ordering: .relaxed),
            state.withLock({ exchange(&$0.isBursting, with: false) && $0.backlog < burst })
        {
            clock.linger(nanoseconds: Self.pauseNanoseconds)
        }
        return state.withLock { state in
            guard state.phase == .running else { return nil }
            guard isDue(state) else {
                state.phase = .gathering
                return nil
            }
            var round: [(path: String, work: Work)] = []
            var room = step
            while room > 0, round.count < Self.filesInRound, let path = state.turns.popFirst(),
                var work = state.work.removeValue(forKey: path)
            {
                let rest = work.unwritten.dropFirst(room)
                if !rest.isEmpty {
                    state.work[path] = Work(unwritten: rest, unneededEnd: work.unneededEnd)
                    state.turns.append(path)
                    work.unwritten = work.unwritten.prefix(room)
                    // Freeing a changed page would start its write-back.
                    work.unneededEnd = min(work.unneededEnd, rest.lowerBound)
                }
                room -= work.unwritten.count
                state.backlog -= work.unwritten.count
                round.append((path, work))
            }
            return round
        }
    }

    private static func run(_ round: [(path: String, work: Work)], _ files: any FileSystem)
        throws(FileError)
    {
        // A file that cannot be opened has been deleted, or descriptors are short. No error is consumed then.
        let opened = round.compactMap { path, work in
            ((try? files.open(path, .read)) as? any CachedFile).map { (file: $0, work: work) }
        }
        // The last one starts when it is waited for.
        for (file, work) in opened.dropLast() { try file.startWriteBack(work.unwritten) }
        for (file, work) in opened.reversed() { try file.finishWriteBack(work.unwritten) }
        for (file, work) in opened { file.dropPages(0..<work.unneededEnd) }
    }
}

extension Range<Int> {
    /// This range, up to the end of a later one. After a truncation the later one lies before it, and replaces it.
    fileprivate func extended(by later: Self) -> Self {
        if later.isEmpty { return self }
        return isEmpty || later.lowerBound < lowerBound ? later : lowerBound..<later.upperBound
    }
}
