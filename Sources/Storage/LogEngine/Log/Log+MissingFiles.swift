internal import ApusPrimitives

/// Notices files that were removed, truncated or put back while a broker has the log.
///
/// | What has changed | Effect |
/// |---|---|
/// | a closed segment with committed records | the log goes on without them, and has a gap (`LogLoss`) |
/// | the directory, the active segment, or records that are not committed | the log is interrupted (`Interruption`) |
/// | the whole log directory | it goes offline |
/// | an index, or the file of an empty segment | it is written again |
/// | a producer snapshot | it is forgotten |
/// | a segment is back, and ends where a gap does | the log serves it again |
extension Log {
    /// What the files should be.
    private enum Expectation: Sendable {
        case open([ExpectedSegment], snapshots: [Offset], committed: Offset)
        /// The version is known if housekeeping has closed the log.
        case unopened(LogContents.Version?)
    }

    private var expectation: Expectation? {
        state.withLock { state in
            interruptIfWriteFailed(&state)
            if state.isMoving || state.isEnding { return nil }
            if let contents = state.contents {
                return .open(
                    contents.expectedSegments, snapshots: contents.snapshots,
                    committed: contents.highWatermark ?? contents.endOffset)
            }
            guard case .unopened = state.phase else { return nil }
            return .unopened(state.found)
        }
    }

    /// Puts the log under suspicion if its files differ, and returns about how many it has looked at. It does not
    /// wait for retention or compaction, whose work may look like a difference. Blocks.
    func compareWithFiles() -> Int {
        // A log that belongs to no replica may be removed by hand, and nobody would reopen it.
        guard isClaimed, let expectation else { return 1 }
        if loss != nil, let inventory = context.inventory { _ = updateInventory(inventory) }
        do throws(FileError) {
            let names = try context.files.list(directoryPath)
            if try differs(from: expectation, names) { context.suspect(topicPartition) }
            return 1 + names.count
        } catch {
            guard error.isMissing else { return 1 }
            // Appends to files that are still open would succeed, and be lost.
            if context.isPresent {
                context.suspect(topicPartition)
            } else {
                _ = context.fail(error)
            }
            return 1
        }
    }

    private func differs(from expectation: Expectation, _ names: [String]) throws(FileError) -> Bool
    {
        switch expectation {
        case .unopened(nil): return false
        case .unopened(let version?): return try differs(from: version, names)
        case .open(let segments, let snapshots, _):
            for segment in segments where try !segment.shortfall(context.files).isEmpty {
                return true
            }
            return try returnedSegment(among: names, segments) != nil
                || !Self.missing(snapshots, among: names).isEmpty
        }
    }

    /// For a log that is not open.
    private func differs(
        from version: LogContents.Version, _ names: [String]
    ) throws(FileError) -> Bool {
        let (directory, present) = (directoryPath + "/", Set(names))
        func size(_ base: Offset, _ kind: LogFileName.Kind) throws(FileError) -> Int {
            try context.files.attributes(directory + LogFileName.name(base, kind))?.size ?? 0
        }
        let bases = Self.segmentBases(among: names)
        var total = 0
        for base in bases {
            let bytes = try size(base, .log)
            let indexes = [LogFileName.name(base, .index), LogFileName.name(base, .timeindex)]
            if bytes > 0, !indexes.allSatisfy(present.contains) { return true }
            total += bytes
        }
        for index in context.inventory?.transactionIndexes(of: topicPartition) ?? []
        where try size(index.segment, .txnindex) < index.size { return true }
        return bases.count != version.segmentCount || total != version.sizeInBytes
    }

    static func segmentBases(among names: [String]) -> [Offset] {
        names.compactMap { if case .live(let base, .log) = LogFileName($0) { base } else { nil } }
    }

    private static func missing(_ snapshots: [Offset], among names: [String]) -> [Offset] {
        let present = Set(names)
        return snapshots.filter { !present.contains(LogFileName.name($0, .snapshot)) }
    }

    // MARK: Adopting changes

    /// Compares the log with its files while nothing else changes them, and acts on each difference. Blocks.
    func adoptFileChanges() throws(LogError) {
        let damaged = try restructure { () throws(LogError) -> [ExpectedSegment] in
            guard var names = try listOrInterrupt() else { return [] }
            if case .unopened(let version?) = expectation,
                try context.reading({ () throws(FileError) in try differs(from: version, names) })
            {
                // Opening compares the log with the inventory.
                _ = try logEndOffset
            }
            guard case .open(let segments, let snapshots, let committed) = expectation else {
                return []
            }
            guard try dropLostRecords(of: segments, committed: committed) else { return [] }
            names = try listOrInterrupt() ?? names
            let gone = Self.missing(snapshots, among: names)
            try withContents { (contents, _) throws(LogError) in
                _ = contents.forgetSnapshots(where: gone.contains)
            }
            while try takeBackSegment(among: names) {}
            return try forgetDamagedIndexes()
        }
        // One at a time, so that a deletion or a check of records waits for one at most.
        for segment in damaged where !isEnding { try rebuildIndexes(of: segment) }
    }

    /// nil if the log's directory is gone.
    private func listOrInterrupt() throws(LogError) -> [String]? {
        let directory = directoryPath
        do throws(FileError) {
            return try context.files.list(directory)
        } catch {
            guard error.isMissing, context.isPresent else { throw .io(error) }
            state.withLock { state in
                let lost = state.contents?.expectedSegments.filter { $0.size > 0 }
                interrupt(&state, for: error, lacking: lost?.map { ($0.path(.log), $0.size) } ?? [])
            }
            return nil
        }
    }

    /// Returns false if the log is interrupted.
    private func dropLostRecords(
        of segments: [ExpectedSegment], committed: Offset
    ) throws(LogError) -> Bool {
        var short: [ExpectedSegment] = []
        for segment in segments
        where try context.reading({ () throws(FileError) in
            try segment.shortfall(context.files).records
        }) {
            let isRecreated = try withContents { (contents, _) throws(LogError) in
                try contents.recreateEmptySegment(at: segment.offsets.lowerBound)
            }
            if !isRecreated { short.append(segment) }
        }
        if short.isEmpty { return true }
        guard context.isPresent else { return false }
        // Followers would skip records that no replica has, and then they would count as committed.
        let newest = short.first {
            $0.offsets.upperBound > committed || $0.offsets == segments.last?.offsets
        }
        if let newest {
            let cause = FileError(
                operation: "find all its records", path: newest.path(.log),
                code: FileError.shortRead)
            state.withLock { state in
                interrupt(
                    &state, for: cause, lacking: short.map { ($0.path(.log), max($0.size, 1)) },
                    trustingBelow: newest.offsets.lowerBound)
            }
            return false
        }
        for segment in short { try dropLostRecords(of: segment) }
        return true
    }

    /// Keeps the whole batches of a closed segment. The rest of its offsets become a gap.
    ///
    /// - Precondition: `restructuring` is held.
    func dropLostRecords(of segment: ExpectedSegment) throws(LogError) {
        let found = try wholeBatches(at: segment.offsets.lowerBound)
        if found.size >= segment.size { return }
        try releaseJournal(below: segment.offsets.upperBound)
        let now = context.world.clock.wall()
        // In one step, so that no reader finds the segment gone and the gap unknown.
        let lost = try withContents { (contents, _) throws(LogError) in
            let end = segment.offsets.upperBound
            let lost = min(max(found.offsets.upperBound, contents.startOffset), end)..<end
            contents.replaceSegment(with: found, now: now)
            context.inventory?.update(topicPartition) { _, loss in
                loss.add(lost, firstSegment: contents.segments[0].baseOffset)
            }
            return lost
        }
        resumeCleaning()
        if !lost.isEmpty { reportLoss(of: [lost]) }
        try context.committing { () throws(FileError) in
            try context.files.removeIfPresent(
                [.index, .timeindex, .txnindex].map(segment.path))
            guard found.size > 0 else {
                return try context.files.removeIfPresent([segment.path(.log)])
            }
            let file = try context.files.open(segment.path(.log), .readWrite)
            try file.truncate(to: found.size)
            try file.synchronize()
        }
    }

    private func wholeBatches(at base: Offset) throws(LogError) -> WholeBatches {
        let directory = directoryPath
        return try context.reading { () throws(FileError) in
            try WholeBatches(at: base, in: directory, context.files)
        }
    }

    // MARK: Files that are back

    /// A `.log` file that may hold the last records of a hole, and that has not been tried with its present size.
    private func returnedSegment(
        among names: [String], _ segments: [ExpectedSegment]
    ) throws(FileError) -> (base: Offset, size: Int, hole: Range<Offset>)? {
        guard let holes = loss?.holes, !holes.isEmpty else { return nil }
        let bases = Self.segmentBases(among: names)
        for hole in holes
        where segments.contains(where: { $0.offsets.lowerBound == hole.upperBound }) {
            let before = segments.last { $0.offsets.lowerBound < hole.upperBound }
            guard let base = bases.filter({ $0 < hole.upperBound }).max(),
                let size = try context.files.attributes(
                    directoryPath + "/" + LogFileName.name(base, .log))?.size,
                state.withLock({ $0.unfitSegments[base] != size })
            else { continue }
            // It must not overlap the segment before it, unless it is that one and has grown.
            let fits =
                before.map {
                    $0.offsets.lowerBound == base ? size > $0.size : base >= hole.lowerBound
                } ?? true
            if fits { return (base, size, hole) }
        }
        return nil
    }

    /// Returns whether there may be another one.
    private func takeBackSegment(among names: [String]) throws(LogError) -> Bool {
        guard case .open(let segments, _, _) = expectation,
            let (base, size, hole) = try context.reading({ () throws(FileError) in
                try returnedSegment(among: names, segments)
            })
        else { return false }
        let found = try wholeBatches(at: base)
        // Somebody may still be copying it.
        guard found.size == size, found.offsets.upperBound == hole.upperBound else {
            state.withLock { $0.unfitSegments[base] = size }
            return true
        }
        let (now, directory) = (context.world.clock.wall(), directoryPath)
        try context.committing { () throws(FileError) in
            try context.files.removeIfPresent(
                [.index, .timeindex, .txnindex].map { directory + "/" + LogFileName.name(base, $0) }
            )
            try context.files.open(directory + "/" + LogFileName.name(base, .log), .readWrite)
                .synchronize()
        }
        try withContents { (contents, _) throws(LogError) in
            contents.replaceSegment(with: found, now: now)
            contents.hasUnsyncedNames = true
            if contents.startOffset == hole.upperBound, loss?.start == hole {
                contents.restoreStart(to: hole.lowerBound, epochs: found.epochs)
            }
            context.inventory?.update(topicPartition) { _, loss in loss.remove(found.offsets) }
            try contents.replayProducers(across: found.offsets, now: now)
        }
        resumeCleaning()
        context.world.log(.info, "log \(topicPartition) has its segment \(base) again")
        context.troubleObserver.withLock { $0 }()
        return true
    }
}
