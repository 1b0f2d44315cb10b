internal import ApusPrimitives
internal import LogCore
internal import Synchronization

/// What a handler or a timer's closure has thrown, and where.
struct CallFailure: Error {
    let error: any Error
    let subject: String
}

/// Ends a stage's rounds after their running calls. Any thread may set it.
final class RoundCancellation: Sendable {
    let isSet = Atomic(false)
}

/// Runs a stage's handlers and timers, in rounds, for one thread's part of an assignment. Blocks.
///
/// A round ends when the merge has to wait, when it is large or has taken long, or at a call that fails.
/// That call is undone, and those before it are committed. Timers that are due fire before the next
/// record, in this round or the next, so results do not depend on where rounds end.
final class StageRounds {
    /// A call that takes a round past this size is undone, and begins the next. A store's transaction
    /// takes 16 MiB for one partition.
    private static let largestCommitBytes = 12 << 20

    /// The keys of so many calls of each round are checked for a second partitioner.
    private static let checkedCalls = 2048
    /// While calls take microseconds, the clock is read only after so many.
    private static let callsBetweenClocks = 8

    /// A partition counts as quiet when the time that it holds is this much older than its delays explain.
    private static let staleHoldMilliseconds: Int64 = 60_000

    /// Undoes the early handling of a record whose handler has asked for its offset.
    private struct NeedsOffset: Error {}

    let merge: InputMerge
    /// By partition number, in order.
    let partitions: [OwnedPartition]
    let context: JobContext
    private let effects: RoundEffects
    private let stage: JobStage
    private let run: JobRun
    private let ownInputs: OwnInputs?
    /// This thread's part of the run's limits.
    private let limits: EventRuntime.JobLimits
    private let largestRoundBytes: Int
    private let reportsHeldTime: Bool
    private let turnUnit: Int64?
    /// A stream time that is held further back is reported; nil if `quietAfter` ends that.
    private let longestHold: Int64?
    private let pace: (lag: Int64, unit: Int64)?
    private let clock: any Clock
    /// One moment by both of the machine's clocks.
    private let loadTime: (monotonic: MonotonicTime, wall: Int64)
    /// The call at which the last round has ended.
    var failure: CallFailure?
    /// Whether the last round has ended at a limit.
    @safe @exclusivity(unchecked) private(set) var isUnfinished = false
    /// When the ends that the merge has were asked for.
    var endsTime = MonotonicTime(nanoseconds: .min)
    /// Where the input of a step ends, if it closes its windows there.
    var closingOffsets: [Place: Int64]?

    /// The partitions whose timers may be due.
    @safe @exclusivity(unchecked) private var due: [OwnedPartition] = []
    @safe @exclusivity(unchecked) private var now: MonotonicTime
    @safe @exclusivity(unchecked) private var deadline: MonotonicTime
    @safe @exclusivity(unchecked) private var calls = 0
    /// The number of the call after which the clock and the cache's size are read next.
    @safe @exclusivity(unchecked) private var nextCheck = 0
    /// nil if the stage keeps nothing by key, or has one partition.
    @safe @exclusivity(unchecked) private var splitKeys: SplitKeyCheck?
    private let cancellation: RoundCancellation

    /// - Parameter threads: how many `StageRounds` share the assignment.
    init(
        _ stage: JobStage, of run: JobRun, _ context: JobContext, _ partitions: [OwnedPartition],
        _ queues: [Inbox.InputQueue], among threads: Int, _ cancellation: RoundCancellation
    ) throws {
        self.stage = stage
        self.run = run
        self.context = context
        effects = context.effects
        loadTime = (run.runtime.now, run.runtime.wallTime)
        self.partitions = partitions
        self.cancellation = cancellation
        var limits = run.runtime.limits
        limits.roundBytes /= threads
        limits.cacheBytes /= threads
        self.limits = limits
        largestRoundBytes = Self.largestCommitBytes / threads
        reportsHeldTime = stage.job.reportsHeldTime
        turnUnit = stage.job.turnUnit
        pace = stage.job.pace
        longestHold =
            stage.job.quietAfter == nil ? stage.job.longestHold + Self.staleHoldMilliseconds : nil
        clock = run.runtime.world.clock
        now = run.runtime.now
        deadline = run.runtime.now
        merge = try InputMerge(
            stage, queues, partitions: Dictionary(partitions.map { ($0.number, $0) }) { $1 },
            isClosing: stage.job.closesWindowsAtEnd && run.stop.isAtEnd)
        ownInputs =
            partitions.isEmpty
            ? nil
            : OwnInputs(
                stage, hasAllPartitions: partitions.count == stage.partitions, run.log.backend,
                run.warnings)
        if partitions.count > 1, !stage.job.states.isEmpty || !stage.job.clocked.isEmpty {
            splitKeys = SplitKeyCheck(partitions: stage.partitions)
        }
        for owned in partitions { owned.clock.hold(at: merge.heldTime(upstreamOf: owned)) }
    }

    private var cachedBytes: Int { partitions.reduce(0) { $0 + $1.state.cachedBytes } }

    @inline(__always) private func roundBytes(in owned: OwnedPartition?) -> Int {
        effects.bytes + (owned?.state.changedBytes ?? 0)
    }

    /// Returns the output with the changes to the state.
    func round() throws -> EventOutput {
        do { return try runRound() } catch is DecodedValues.EncodingFailed {
            throw JobStage.Outdated()
        }
    }

    private func runRound() throws -> EventOutput {
        if cachedBytes > limits.cacheBytes { for owned in partitions { owned.state.trim() } }
        calls = 0
        nextCheck = 0
        isUnfinished = false
        due = partitions.filter(\.mayBeDue)
        context.beginRound(at: run.runtime.wallTime)
        // A partition without schedules is never due, and may not have reported in this assignment.
        for owned in partitions where reportsHeldTime && !owned.mayBeDue {
            try reportHeldTime(of: owned)
        }
        merge.beginRound(horizon: context.horizon)
        ownInputs?.beginRound()
        // The first call sorts all sources. With many, that alone would use up the round's time.
        _ = try merge.next()
        now = clock.monotonic()
        deadline = now.adding(milliseconds: limits.roundMilliseconds)
        do {
            repeat {
                try runCalls()
            } while try !isUnfinished
                && (advanceQuietPartitions() || closeEndedPartitions())
        } catch let failure as CallFailure {
            if failure.error is DecodedValues.EncodingFailed { throw failure.error }
            self.failure = failure
        }
        warnOfStaleHolds()
        return try takeOutput()
    }

    /// Records that are to be handled early keep the round going, because they need its transaction.
    private func runCalls() throws {
        while !isUnfinished || ownInputs?.queue.isEmpty == false {
            if !due.isEmpty {
                if try !handleDue(in: due[due.count - 1]) { due.removeLast() }
            } else if let ownInputs, !ownInputs.queue.isEmpty, let first = ownInputs.queue.first {
                try handleEarly(first, ownInputs)
            } else {
                switch try merge.next() {
                case .record(let source): try handleHead(of: source, in: source.input.owned)
                case .progress: try countCall(in: nil)
                case .none: return
                }
            }
        }
    }

    // MARK: Calls

    /// It has no closures, which would each hold a copy of the record.
    @inline(never) private func handleHead(of source: InputMerge.Source, in owned: OwnedPartition?)
        throws
    {
        if let end = ownInputs?.roundEnd, source.turn > end {
            isUnfinished = true
            return
        }
        if source.isAtHold, let owned { return try handleHold(of: source, in: owned) }
        guard let record = source.head else { return }
        if let owned, try !admit(record, from: source, to: owned) { return }
        let before = beginCall(in: owned)
        context.begin(record, of: source.input.number, at: source.timestamp)
        do {
            if source.error == nil, !context.job.skipsFailedRecords {
                try source.input.handler(record, context)
            } else {
                try handleOrSetAside(record, from: source)
            }
        } catch {
            throw undoCall(to: before, in: owned, because: error)
        }
        effects.counts.handled += 1
        guard try endCall(from: before, in: owned, path: [source.input.number]) else { return }
        try merge.removeHead(of: source)
        if let owned { try didHandleRecord(in: owned) }
    }

    /// Moves the partition to its next record, and checks that record's key. Returns false if timers have
    /// to fire first.
    @inline(never) private func admit(
        _ record: LogRecord, from source: InputMerge.Source, to owned: OwnedPartition
    ) throws -> Bool {
        let input = source.input.number
        let time = source.error == nil ? source.timestamp : nil
        guard advance(owned, to: record, of: input, turn: source.turn, time: time) else {
            return false
        }
        if let ownInputs, ownInputs.watches(input) {
            try ownInputs.note(record, of: input, in: owned)
        }
        if calls < Self.checkedCalls { warnIfSplit(record, of: input, in: owned.number) }
        if context.placement?.wantsKeys(of: input, in: owned.number) == true {
            samplePlacement(of: record, of: input, in: owned.number)
        }
        return true
    }

    @inline(never) private func handleOrSetAside(
        _ record: LogRecord, from source: InputMerge.Source
    )
        throws
    {
        try context.skippingFailure {
            guard let error = source.error else { return try source.input.handler(record, context) }
            guard (error as? EventLogError)?.kind == .decodingFailed else { throw error }
            let _: Void? = try context.orDeadLetter { throw error }
        }
    }

    private func samplePlacement(of record: LogRecord, of input: Int, in partition: Int) {
        guard !stage.job.inputs[input].isTable, let key = record.key?.bytes else { return }
        context.placement?.sample(key, encodedAs: key, of: input, in: partition)
    }

    @inline(__always) private func didHandleRecord(in owned: OwnedPartition) throws {
        owned.clock.didHandleRecord()
        try continueAfterInput(of: owned)
    }

    @inline(__always) private func continueAfterInput(of owned: OwnedPartition) throws {
        if owned.mayBeDue {
            due.append(owned)
        } else if reportsHeldTime {
            try reportHeldTime(of: owned)
        }
    }

    /// A hold has its turn like a record, so stream times move at the same point in every run.
    @inline(never) private func handleHold(of source: InputMerge.Source, in owned: OwnedPartition)
        throws
    {
        let turn = source.turn
        move(owned, toTurn: turn)
        try merge.removeHold(of: source)
        owned.clock.hold(at: merge.heldTime(upstreamOf: owned))
        // It is rounded, so a report that a step repeats after a restart changes nothing.
        if let pace, (0...present).contains(turn) {
            owned.clock.follow(turn / pace.unit * pace.unit - pace.lag)
        }
        try continueAfterInput(of: owned)
        try countCall(in: owned)
    }

    /// Tells all partitions downstream if the held time has changed, or the turn has passed a `turnUnit`.
    ///
    /// - Precondition: nothing is due.
    @inline(never) private func reportHeldTime(of owned: OwnedPartition) throws {
        let time = try owned.clock.heldTime()
        var units = owned.reported.units
        if let turnUnit, owned.turn <= present { units = owned.turn / turnUnit }
        if time == owned.reported.hold, units == owned.reported.units { return }
        owned.reported = (time, units)
        effects.rekeyed.appendHold(
            of: time, upstream: owned.number, turn: owned.turn, readers: stage.outputPartitions)
    }

    /// Later times are in the future.
    @inline(__always) private var present: Int64 {
        context.roundStart + JobContext.clockSkewMilliseconds
    }

    @inline(__always) private func move(_ owned: OwnedPartition, toTurn turn: Int64) {
        // One record from the future must not give that turn to all records after it.
        if turn > owned.turn || (owned.turn > present && (0...present).contains(turn)) {
            owned.turn = turn.asEventTime
        }
    }

    private func warnIfSplit(_ record: LogRecord, of input: Int, in partition: Int) {
        guard let key = record.key?.bytes,
            let other = splitKeys?.otherPartition(
                of: key, input: input, partition: partition, time: record.timestamp)
        else { return }
        run.warnings.warn(
            .splitKey,
            "the job \(stage.job.name) finds the key \(key.quoted) in partitions \(other) and "
                + "\(partition) of \(stage.job.inputs[input].topic), and keeps a state in each; "
                + "unless the key is sent to several partitions on purpose, give all "
                + "writers one partitioner (partitioner=murmur2_random in librdkafka and kcat), or "
                + "read the topic through job.rekey")
    }

    /// Moves a partition's time to that of its next record. Returns false if timers have to fire first.
    @inline(__always) private func advance(
        _ owned: OwnedPartition, to record: LogRecord, of input: Int, turn: Int64, time: Int64?
    ) -> Bool {
        move(owned, toTurn: turn)
        guard let time else { return true }
        var limit = present
        var streamLimit = context.futureLimit
        if time > context.horizon {
            guard owned.isAhead(of: context.horizon) else {
                if owned.clock.hasDeadlines { context.warnOfIgnored(time, of: record, of: input) }
                return true
            }
            context.warnOfClock(in: owned)
            limit = .max
            streamLimit = .max
        }
        if let jump = owned.clock.arrive(at: time, limit: limit, streamLimit: streamLimit, now: now)
        {
            context.warn(of: jump, by: record, of: input, at: time)
        }
        guard owned.mayBeDue else { return true }
        due.append(owned)
        return false
    }

    /// Handles the next thing that is due. Returns false if nothing is.
    private func handleDue(in owned: OwnedPartition) throws -> Bool {
        guard let number = try owned.clock.nextDue() else {
            if reportsHeldTime { try reportHeldTime(of: owned) }
            return false
        }
        owned.clock.feeder = number
        defer { owned.clock.feeder = -1 }
        let schedule = owned.clock.schedules[number]
        let timerTime = schedule.timers.nextTime ?? .max
        if let blocks = schedule.blocks, let join = stage.job.clocked[number].join {
            if let first = blocks.firstUnmatched, first.time <= schedule.now, first.time < timerTime
            {
                let record = try blocks.record(first.number)
                if try call(in: owned, path: [], { try join.reportUnmatched(record, context) }) {
                    blocks.markAsMatched(first.number)
                }
                return true
            }
            if timerTime > schedule.now {
                context.owned = owned
                try join.removeOldestBlock(of: schedule, in: owned.state)
                try effects.settle(in: owned)
                try countCall(in: owned)
                return true
            }
        }
        guard let (time, key) = try schedule.timers.takeFirst() else { return true }
        do {
            let isDone = try call(in: owned, path: []) {
                try stage.job.clocked[number].expire(key, time, context)
            }
            if !isDone { try schedule.timers.add(key, at: time) }
        } catch {
            try schedule.timers.add(key, at: time)
            throw error
        }
        return true
    }

    /// Whatever goes wrong here goes wrong again when the record comes back, with its offset.
    private func handleEarly(_ first: OwnInputs.Appended, _ ownInputs: OwnInputs) throws {
        let (owned, record) = (partitions[first.partition], first.record)
        let input = merge.inputs.first { $0.number == first.input && $0.owned === owned }
        let topic = stage.job.inputs[first.input].topic
        let reader = stage.job.timeReaders[topic]
        // It must not overtake an earlier record in its partition, or one of the job's own.
        if let ahead = input?.first, ahead.timestamp <= record.timestamp || ownInputs.isOwn(ahead) {
            return ownInputs.postpone(needsOffsets: false, after: ahead.timestamp)
        }
        guard let time = try? (reader?(record) ?? record.timestamp).asEventTime
        else { return ownInputs.postpone(needsOffsets: false) }
        let turn = time > context.horizon && !owned.isAhead(of: context.horizon) ? .min : time
        guard advance(owned, to: record, of: first.input, turn: turn, time: time) else { return }
        try owned.ensureMark(of: stage.job.name, run.runtime)
        (context.isEarly, context.hasShownEarlyRecord) = (true, false)
        defer { context.isEarly = false }
        do {
            let isDone = try call(in: owned, path: first.path) {
                context.begin(record, of: first.input, at: time)
                try input?.handler(record, context)
                if context.hasShownEarlyRecord { throw NeedsOffset() }
                effects.counts.handled += 1
            }
            guard isDone else { return }
            ownInputs.markFirst(in: &effects.output, with: owned.mark(for: topic))
            try didHandleRecord(in: owned)
        } catch is CallFailure {
            ownInputs.postpone(needsOffsets: context.hasShownEarlyRecord)
        }
    }

    /// Runs one call, all of it or nothing. Returns false if it has to wait for the next round.
    private func call(
        in owned: OwnedPartition, path: @autoclosure () -> [Int], _ body: () throws -> Void
    ) throws -> Bool {
        let before = beginCall(in: owned)
        do { try body() } catch { throw undoCall(to: before, in: owned, because: error) }
        return try endCall(from: before, in: owned, path: path())
    }

    @inline(__always) private func beginCall(in owned: OwnedPartition?) -> RoundEffects.Savepoint {
        if context.owned !== owned { context.owned = owned }
        return effects.savepoint(in: owned)
    }

    /// Returns the error that ends the round.
    private func undoCall(
        to before: RoundEffects.Savepoint, in owned: OwnedPartition?, because error: any Error
    ) -> any Error {
        effects.undo(to: before, in: owned)
        return context.refusal ?? CallFailure(error: error, subject: context.subject)
    }

    /// Returns false if the call has been undone, because the round would be too large.
    @inline(__always) private func endCall(
        from before: RoundEffects.Savepoint, in owned: OwnedPartition?,
        path: @autoclosure () -> [Int]
    ) throws -> Bool {
        if let refusal = context.refusal { throw refusal }
        if calls > 0, roundBytes(in: owned) > largestRoundBytes {
            effects.undo(to: before, in: owned)
            ownInputs?.postpone(needsOffsets: false)
            isUnfinished = true
            return false
        }
        if !effects.appended.isEmpty { try ownInputs?.collect(from: context, path: path()) }
        try effects.settle(in: owned)
        try countCall(in: owned)
        return true
    }

    @inline(__always) private func countCall(in owned: OwnedPartition?) throws {
        calls += 1
        if cancellation.isSet.load(ordering: .relaxed) { throw CancellationError() }
        if calls >= limits.roundCalls || roundBytes(in: owned) >= limits.roundBytes {
            isUnfinished = true
        }
        if calls >= nextCheck { checkTimeAndMemory() }
    }

    private func checkTimeAndMemory() {
        let before = exchange(&now, with: clock.monotonic())
        let isFast = calls > Self.callsBetweenClocks && now < before.adding(milliseconds: 1)
        nextCheck = isFast ? (calls / Self.callsBetweenClocks + 1) * Self.callsBetweenClocks : 0
        if now > deadline || (calls % 64 == 0 && cachedBytes > limits.cacheBytes) {
            isUnfinished = true
        }
    }

    // MARK: Quiet partitions

    private func wallTime(at time: MonotonicTime) -> Int64 {
        loadTime.wall + time.milliseconds(since: loadTime.monotonic)
    }

    /// Returns whether a timer has become due.
    private func advanceQuietPartitions() throws -> Bool {
        for owned in partitions {
            guard let time = owned.clock.wakeUpTime, time <= endsTime else { continue }
            // It must not pass what is due upstream, whose results would then be late.
            let ahead = wallTime(at: endsTime) - max(merge.dueTime(upstreamOf: owned), 0)
            let moment = ahead < 0 ? endsTime : endsTime.adding(milliseconds: -ahead - 1)
            guard time <= moment, try merge.isDrained(owned) else { continue }
            owned.clock.passQuietTime(until: moment)
            due.append(owned)
        }
        return !due.isEmpty
    }

    private func warnOfStaleHolds() {
        guard let longestHold else { return }
        for owned in partitions where !owned.mayBeDue {
            // While the merge waits for a step, the report that ends the hold may be on its way.
            guard let held = owned.clock.schedules.first(where: { $0.isHeld(beyond: longestHold) }),
                merge.awaited == nil
            else { continue }
            run.warnings.warn(
                .staleHold,
                "the job \(stage.job.name) keeps the results of \(held.name.printable) in partition "
                    + "\(owned.number) waiting at the time \(held.now), although its records have reached "
                    + "\(held.wanted), because an earlier join, window or timer has an unfinished result in a "
                    + "quiet partition; set the job's quietAfter")
        }
    }

    /// With `closesWindowsAtEnd`, begins to close the windows of the partitions whose input has ended.
    /// Returns whether there are any.
    private func closeEndedPartitions() -> Bool {
        guard stage.job.closesWindowsAtEnd, run.stop.isAtEnd else { return false }
        // The stage will read what it has just appended to an input, once that is committed.
        let inputs = stage.ordinaryInputs + stage.upstreamInputs
        if effects.output.parts.contains(where: { inputs.contains($0.topic) }) { return false }
        due = partitions.filter { owned in
            guard owned.clock.hasOpenWindows else { return false }
            guard stage.isStep else { return merge.isAtTargets }
            return closingOffsets.map { merge.hasEnded(owned, at: $0) } ?? false
        }
        for owned in due { owned.clock.closeAll(streamLimit: context.futureLimit) }
        return !due.isEmpty
    }

    // MARK: The end of a round

    private func takeOutput() throws -> EventOutput {
        var output = exchange(&effects.output, with: EventOutput())
        try run.job.requireAbsent(run.ownTopics, from: output.parts.map(\.topic))
        if stage.isStep { try addParcels(to: &output) }
        try merge.save()
        let begun = Set(merge.inputs.filter { $0.queue.position > 0 }.map(\.queue.place.partition))
        for owned in partitions {
            try context.placement?.save(owned)
            try owned.clock.save(now: run.runtime.now, wallTime: run.runtime.wallTime)
            let changes = try owned.takeChanges(
                hasBegun: stage.isStaged || begun.contains(owned.number), among: stage.partitions,
                at: context.roundStart)
            if changes.isEmpty { continue }
            output.append(changes, to: Place(StateLogs.topic(of: stage.job.name), owned.number))
        }
        return output
    }

    private func addParcels(to output: inout EventOutput) throws {
        let dueOrigin = stage.dueOrigin
        let records = effects.rekeyed.take()
        var numbers = [[Int32]](repeating: [], count: stage.partitions)
        for (number, entry) in records.entries.enumerated() {
            numbers[entry.upstream].append(Int32(number))
        }
        var parcels = [[NewRecord]](repeating: [], count: stage.outputPartitions)
        for owned in partitions {
            // Timers that are still due belong to the input that has been handled.
            var progress = owned.mayBeDue ? nil : try merge.progress(of: owned)
            if let dueOrigin {
                let own = owned.clock.wakeUpTime.map(wallTime) ?? .max
                progress?.offsets[dueOrigin] = min(own, merge.dueTime(upstreamOf: owned))
            }
            let own = try owned.outbox?.parcels(
                of: numbers[owned.number], in: records, turn: owned.turn,
                watermark: progress?.watermark ?? owned.turn, progress: progress?.offsets,
                closingAt: limits.parcelBytes)
            for (partition, some) in (own ?? []).enumerated() { parcels[partition] += some }
        }
        for (partition, all) in parcels.enumerated() where !all.isEmpty {
            output.append(all, to: Place(stage.job.name, partition))
        }
    }
}
