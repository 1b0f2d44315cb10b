internal import ApusPrimitives

/// One round of group commit: its waiters, and what each of their logs has to sync.
struct CommitRound {
    /// One log's work. Its plan is nil if everything is on disk already.
    private struct Part: Sendable {
        let log: any Flushable
        var depth: CommitDepth
        var plan: FlushPlan?
        /// The next `leader-epoch-checkpoint`, written under its temporary name.
        var epochFile: (any File)?
        var isGathered = false
        var error: LogError?
        var progress: CommitProgress?
    }

    /// With so many logs, a commit leaves new leader epochs to housekeeping. They would cost two more syncs for each
    /// log, and keep it out of the journal, just when a broker has taken over many partitions.
    private static let leastLogsToDeferEpochs = 2

    private let waiters: [CommitWaiter]
    /// In the order in which the logs were first waited for.
    private var parts: [Part] = []
    /// For each waiter, the index of its part.
    private var numbers: [Int] = []

    init(_ waiters: [CommitWaiter]) {
        self.waiters = waiters
        parts.reserveCapacity(waiters.count)
        numbers.reserveCapacity(waiters.count)
        var known = [ObjectIdentifier: Int](minimumCapacity: waiters.count)
        for waiter in waiters {
            if let number = known[ObjectIdentifier(waiter.log)] {
                parts[number].depth = max(parts[number].depth, waiter.depth)
                numbers.append(number)
            } else {
                known[ObjectIdentifier(waiter.log)] = parts.count
                numbers.append(parts.count)
                parts.append(Part(log: waiter.log, depth: waiter.depth))
            }
        }
    }

    /// Collects the files to sync, log by log, until about `descriptors` are open. The rest waits for
    /// the next round.
    mutating func plan(descriptors: Int, alwaysDefersEpochs: Bool) {
        var held = 0
        for index in parts.indices where held < descriptors {
            do throws(LogError) {
                parts[index].plan = try parts[index].log.planFlush(
                    parts[index].depth, descriptors: descriptors - held,
                    defersEpochs: alwaysDefersEpochs || parts.count >= Self.leastLogsToDeferEpochs)
                parts[index].isGathered = true
                held += parts[index].plan?.syncCount ?? 0
                // A plan has a tail only if it has no epochs to write.
                guard let plan = parts[index].plan, plan.tail == nil, !plan.isRecordsOnly else {
                    continue
                }
                parts[index].epochFile = try parts[index].log.stageEpochs()
                if parts[index].epochFile != nil { held += 1 }
            } catch {
                parts[index].error = error
            }
        }
    }

    /// Writes the leader epochs of the planned records, because recovery does not rebuild them below
    /// the checkpoint. Without room for them, the plan goes on with the records alone.
    mutating func writeEpochs(_ syncs: SharedSyncs) {
        defer {
            for index in parts.indices {
                guard let error = parts[index].error, parts[index].plan != nil else { continue }
                if (try? parts[index].plan?.goOn(after: error)) != nil { parts[index].error = nil }
            }
        }
        let staged = parts.indices.filter { parts[$0].epochFile != nil }
        if staged.isEmpty { return }
        run(staged, files: staged.count, syncs, isWhole: false) { (part) throws(LogError) in
            try part.log.context.writing { () throws(FileError) in
                try part.epochFile?.synchronize()
            }
        }
        for index in staged where parts[index].error == nil {
            do throws(LogError) {
                try parts[index].log.installEpochs(
                    isNameSynced: parts[index].plan?.syncsNames ?? false)
            } catch {
                parts[index].error = error
            }
        }
    }

    /// Offers the plans' tails to the journal. Those that it takes have nothing left to sync.
    mutating func writeTails(to journal: Journal) {
        var offered: [Int] = []
        var tails: [(log: any Flushable, tail: SegmentTail)] = []
        offered.reserveCapacity(parts.count)
        tails.reserveCapacity(parts.count)
        for index in parts.indices where parts[index].error == nil {
            guard let tail = parts[index].plan?.tail else { continue }
            offered.append(index)
            tails.append((parts[index].log, tail))
        }
        // After an error the directory is offline, so `conclude` fails every log.
        for number in (try? journal.append(tails)) ?? [] { parts[offered[number]].plan?.files = [] }
    }

    /// The number of files and directories to sync.
    var syncCount: Int { parts.indices.reduce(0) { $0 + (parts[$1].plan?.syncCount ?? 0) } }

    /// Syncs the planned files. It stops once the directory is offline.
    mutating func synchronize(_ syncs: SharedSyncs, isWhole: Bool) {
        let planned = parts.indices.filter { parts[$0].plan?.syncCount ?? 0 > 0 }
        run(planned, files: syncCount, syncs, isWhole: isWhole) { (part) throws(LogError) in
            do throws(FileError) {
                try part.plan?.synchronize(part.log.context.unpooledFiles)
            } catch  where error.isMissing && part.log.isClosed {
                // The log was deleted meanwhile, so its records no longer matter.
                throw .closed(part.log.topicPartition)
            } catch  where error.isOutOfDescriptors {
                // The files are synced. Only the directory could not be opened.
                part.log.noteUnsyncedNames()
                throw .io(error)
            } catch {
                throw part.log.context.fail(error)
            }
        }
    }

    /// Syncs the `chosen` parts, each with `sync` or all with the whole file system. If the directory
    /// is offline, `conclude` fails every log.
    private mutating func run(
        _ chosen: [Int], files: Int, _ syncs: SharedSyncs, isWhole: Bool,
        _ sync: @escaping @Sendable (Part) throws(LogError) -> Void
    ) {
        guard let context = parts.first?.log.context, context.failure == nil else { return }
        let errors = Guarded<[(index: Int, error: LogError)]>([])
        do throws(FileError) {
            try syncs.synchronize(files: files, inSteps: chosen.count, isWhole: isWhole) {
                [parts] (step) throws(FileError) in
                if let failure = context.failure { throw failure }
                do throws(LogError) {
                    try sync(parts[chosen[step]])
                } catch {
                    errors.withLock { $0.append((chosen[step], error)) }
                }
            }
        } catch {
            _ = context.fail(error)
        }
        for (index, error) in errors.withLock({ $0 }) { parts[index].error = error }
    }

    /// Raises the recovery points, and resolves the waiters. Returns those that need another round,
    /// because the plan did not cover all of their records or a truncation replaced them.
    mutating func conclude() -> [CommitWaiter] {
        for index in parts.indices where parts[index].isGathered && parts[index].error == nil {
            do throws(LogError) {
                parts[index].progress = try parts[index].log.finish(parts[index].plan)
            } catch {
                parts[index].error = error
            }
        }
        var unresolved: [CommitWaiter] = []
        var results = CommitResults()
        for (waiter, number) in zip(waiters, numbers) {
            if let error = parts[number].error {
                results.resolve(waiter, error)
                continue
            }
            if waiter.depth == .everything, let shortage = parts[number].plan?.shortage {
                results.resolve(waiter, shortage)
                continue
            }
            guard let progress = parts[number].progress else {
                unresolved.append(waiter)
                continue
            }
            if waiter.target <= progress.flushedEnd {
                results.resolve(waiter, nil)
            } else if waiter.target > progress.end {
                results.resolve(
                    waiter,
                    .offsetOutOfRange(
                        requested: waiter.target, start: progress.start, end: progress.end))
            } else {
                unresolved.append(waiter)
            }
        }
        results.deliver()
        return unresolved
    }
}
