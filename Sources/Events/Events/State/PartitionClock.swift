internal import ApusPrimitives

/// The time of one partition of a stage, for its windows, joins, timers and times to live. It decides
/// what is due next, and reads no clock itself.
///
/// | Input | Effect |
/// |---|---|
/// | `arrive`: a record is next | `time` advances, or comes back from the future |
/// | `give`: windows or a join get a record | their stream time advances, but not past a time that is held for them |
/// | `hold`: a step reports what it holds | stream times that have waited for it advance |
/// | `follow`: other partitions have moved on | stream times advance, in a stage with `longestLag` |
/// | `didHandleRecord` | windows and joins that have been quiet for `quietAfter` follow the partition |
/// | `passQuietTime`: no record has come | `time` advances with the machine's clock |
/// | `closeAll`: the input has ended | windows and outer joins advance until they are empty |
///
/// After each input the owner handles `nextDue` until that is nil. The clock is stored with every commit,
/// so results do not depend on where rounds or runs end.
final class PartitionClock {
    /// What a record's time has done to the clock.
    enum Jump {
        /// It has moved timers and times to live past the limit.
        case intoFuture
        /// Windows or a join have come back from this stream time.
        case back(name: String, from: Int64)
    }

    /// In the order of their declarations.
    let schedules: [Schedule]
    private let state: PartitionState
    private let quietAfter: Int64?
    /// Whether it has timers or times to live.
    let hasDeadlines: Bool
    /// Whether timers and times to live wait for `upstreamHold` too.
    private let holdsDeadlines: Bool
    private var storedHolds: StoredHolds
    /// The earliest time that the steps upstream hold.
    @safe @exclusivity(unchecked) private(set) var upstreamHold = Int64.max
    /// The number of the schedule whose closure is running; -1 in the handlers of records, and in an inner join.
    @safe @exclusivity(unchecked) var feeder = -1
    /// Whether any schedule has one.
    @safe @exclusivity(unchecked) private var hasFeeders: Bool

    /// The latest event time of the partition's records.
    @safe @exclusivity(unchecked) private var time: Int64 = 0
    /// The latest one that was not in the future.
    @safe @exclusivity(unchecked) private(set) var plausibleTime: Int64 = 0
    /// How far timers have fired. It is `time` while a record is handled.
    @safe @exclusivity(unchecked) private(set) var reachedTime: Int64 = 0
    /// No stream time is later.
    @safe @exclusivity(unchecked) private var latestStreamTime: Int64 = 0
    /// No timer or time to live is due earlier.
    @safe @exclusivity(unchecked) private var nextDeadline = Int64.min
    /// When the last record came, and how many of the milliseconds since then `time` includes.
    @safe @exclusivity(unchecked) private var quiet: (since: MonotonicTime, counted: Int64)
    @safe @exclusivity(unchecked) private var checksQuietSchedules = false
    @safe @exclusivity(unchecked) private var isChanged = false
    @safe @exclusivity(unchecked) private var call = 0
    /// If this is false, `nextDue` would return nil.
    @safe @exclusivity(unchecked) private(set) var mayBeDue: Bool
    /// Whether the end of the input is closing its windows.
    private(set) var isClosing = false
    /// While it does: a stream time up to this one is not from the future.
    private var closingLimit: Int64 = 0

    init(
        _ schedules: [Schedule], quietAfter: Int64?, holdsDeadlines: Bool, in state: PartitionState,
        now: MonotonicTime,
        wallTime: Int64
    ) throws {
        self.schedules = schedules
        self.quietAfter = quietAfter
        self.state = state
        hasDeadlines = schedules.contains(where: \.followsInput)
        self.holdsDeadlines = holdsDeadlines
        storedHolds = try StoredHolds(of: schedules, in: state)
        hasFeeders = schedules.contains { !$0.feeders.isEmpty }
        mayBeDue = !schedules.isEmpty
        quiet = (now, 0)
        if schedules.isEmpty { return }
        reachedTime = schedules.filter(\.followsInput).map(\.now).max() ?? 0
        latestStreamTime = schedules.map(\.wanted).max() ?? 0
        let stored = try state.get(StateKey.job(.partitionClock))
        if let stored { try load(stored, now: now, wallTime: wallTime) }
        // Timers are ahead of the stored clock only if an earlier release has committed since.
        if stored == nil || reachedTime > time {
            time = latestStreamTime
            plausibleTime = schedules.map(\.now).filter { $0 <= wallTime }.max() ?? 0
            quiet = (now, 0)
            for schedule in schedules { schedule.last = nil }
        }
        // An earlier release stores only the stream times.
        for schedule in schedules where schedule.nextTime < .max {
            time = max(time, reachedTime)
            if schedule.last != nil { continue }
            schedule.last = .init(partitionTime: plausibleTime, streamTime: schedule.now)
            isChanged = true
        }
    }

    // MARK: Records

    /// Moves to the time of the next record. If something is due then, the owner handles that and calls again.
    ///
    /// - Parameters:
    ///   - limit: later times are in the future.
    ///   - streamLimit: windows and joins come back from a later stream time.
    func arrive(at new: Int64, limit: Int64, streamLimit: Int64, now: MonotonicTime) -> Jump? {
        var jump: Jump?
        quiet = (now, 0)
        isChanged = true
        if new > limit {
            if hasDeadlines, time <= limit { jump = .intoFuture }
            time = time > streamLimit ? new : max(time, new)
        } else {
            plausibleTime = plausibleTime > limit ? new : max(plausibleTime, new)
            time = time > limit ? plausibleTime : max(time, new)
        }
        if latestStreamTime > streamLimit { jump = rewindStreams(after: streamLimit) ?? jump }
        if nextDeadline <= time {
            mayBeDue = true
            reachedTime = min(reachedTime, time)
        } else {
            reachedTime = time
        }
        return jump
    }

    private func rewindStreams(after limit: Int64) -> Jump? {
        let ahead = schedules.filter { !$0.followsInput && $0.wanted > max(limit, $0.closedTime) }
        // Blocks still hold records that have expired, and those must not come back.
        if let blocks = ahead.compactMap(\.blocks).first(where: { !$0.isEmpty }) {
            blocks.spillsAll = true
            mayBeDue = true
            return nil
        }
        let jump = ahead.first.map { Jump.back(name: $0.name, from: $0.wanted) }
        for schedule in ahead {
            schedule.wanted = max(time, schedule.closedTime)
            schedule.now = min(schedule.now, schedule.wanted)
            schedule.last = .init(partitionTime: plausibleTime, streamTime: schedule.wanted)
        }
        latestStreamTime = limit
        return jump
    }

    /// Notes that windows or a join have got an event of this time.
    func give(_ eventTime: Int64, to schedule: Schedule) {
        schedule.willChange(inCall: call)
        if feeder >= 0 { noteFeeder(of: schedule) }
        // The event may change what it holds for others.
        if hasFeeders { mayBeDue = true }
        if eventTime > schedule.wanted { want(eventTime, for: schedule) }
        schedule.last = .init(partitionTime: plausibleTime, streamTime: schedule.wanted)
        isChanged = true
    }

    /// Notes that the closure which is running has given the schedule an event or a timer.
    func noteFeeder(of schedule: Schedule) {
        guard feeder > 0, !schedule.feeders.contains(where: { $0 === schedules[feeder] }),
            schedules[..<feeder].contains(where: { $0 === schedule })
        else { return }
        schedule.feeders.append(schedules[feeder])
        hasFeeders = true
    }

    /// Sets the earliest time that the steps upstream hold.
    func hold(at new: Int64) {
        if new > upstreamHold, !schedules.isEmpty { mayBeDue = true }
        upstreamHold = new
        for schedule in schedules where !schedule.followsInput && schedule.now < schedule.wanted {
            want(schedule.wanted, for: schedule)
        }
    }

    /// Moves the stream times that are behind a time which other partitions have passed.
    func follow(_ passed: Int64) {
        for schedule in schedules where !schedule.followsInput && schedule.wanted < passed {
            want(passed, for: schedule)
        }
    }

    /// The earliest time that this partition holds, or a step upstream.
    ///
    /// - Precondition: nothing is due.
    func heldTime() throws -> Int64 {
        try schedules.reduce(upstreamHold) { try min($0, $1.heldTime()) }
    }

    /// Must be called when a schedule has got something new.
    func didAdd(to schedule: Schedule) {
        let earliest = schedule.earliestTime
        if schedule.followsInput { nextDeadline = min(nextDeadline, earliest) }
        if earliest <= (schedule.followsInput ? time : schedule.now) { mayBeDue = true }
    }

    func didHandleRecord() {
        guard quietAfter != nil else { return }
        checksQuietSchedules = true
        mayBeDue = true
    }

    /// What has been given since then can no longer be undone.
    func endCall() { call += 1 }
    func undoCall() { for schedule in schedules { schedule.undo(call: call) } }

    /// What feeders hold is known only when nothing is due, so a schedule with feeders advances then.
    @inline(__always) private func want(_ new: Int64, for schedule: Schedule) {
        schedule.wanted = new
        latestStreamTime = max(latestStreamTime, new)
        if !schedule.feeders.isEmpty {
            mayBeDue = true
        } else if case let allowed = min(new, upstreamHold), allowed > schedule.now {
            advance(schedule, to: allowed)
        }
    }

    private func advance(_ schedule: Schedule, to new: Int64) {
        schedule.now = new
        if schedule.earliestTime <= new { mayBeDue = true }
    }

    // MARK: What is due

    /// The number of a schedule whose next thing is due. Windows and joins go first, in the job's order,
    /// and then the earliest of the others.
    func nextDue() throws -> Int? {
        repeat {
            var first: Int?
            nextDeadline = .max
            for (number, schedule) in schedules.enumerated() {
                let next = schedule.nextTime
                if !schedule.followsInput {
                    if next <= schedule.now { return number }
                } else if next < nextDeadline, !holdsDeadlines || next <= upstreamHold {
                    nextDeadline = next
                    first = number
                }
            }
            reachedTime = max(reachedTime, min(nextDeadline, time))
            if nextDeadline <= time { return first }
        } while try followFeeders() || advanceWithoutRecord()
        mayBeDue = false
        return nil
    }

    /// Advances one schedule whose feeders have moved on, or a feeder that other records have left behind. Returns
    /// whether there was one.
    private func followFeeders() throws -> Bool {
        for schedule in schedules where schedule.now < schedule.wanted && !schedule.followsInput {
            let allowed = try min(schedule.wanted, upstreamHold, schedule.timeHeldByFeeders())
            if allowed > schedule.now {
                advance(schedule, to: allowed)
                return true
            }
            let passed = min(schedule.wanted, plausibleTime) - (schedule.delay?.length ?? 0)
            guard let lagging = schedule.laggingFeeder(behind: passed) else { continue }
            want(lagging.time, for: lagging.feeder)
            return true
        }
        return false
    }

    /// Advances one schedule that is quiet or is being closed, and returns whether there was one.
    ///
    /// A closure can add only to windows that were declared before it. So the last declaration goes first,
    /// and its results are not late for the others.
    private func advanceWithoutRecord() -> Bool {
        guard checksQuietSchedules || isClosing else { return false }
        for schedule in schedules.reversed() where !schedule.followsInput {
            if isClosing {
                guard schedule.givesResults, case let next = schedule.nextTime, next < .max,
                    next > schedule.now
                else { continue }
                if schedule.now <= max(plausibleTime, closingLimit, schedule.closedTime) {
                    schedule.closedTime = next
                    isChanged = true
                }
                // Only timers still hold a time, and those do not fire at the end.
                want(max(next, schedule.wanted), for: schedule)
                advance(schedule, to: max(next, schedule.now))
                return true
            }
            guard let quietAfter, let last = schedule.last,
                case let passed = plausibleTime - last.partitionTime, passed >= quietAfter,
                case let target = min(last.streamTime + passed, time), target > schedule.wanted
            else { continue }
            want(target, for: schedule)
            return true
        }
        isChanged = isChanged || checksQuietSchedules
        checksQuietSchedules = false
        isClosing = false
        return false
    }

    // MARK: Without records

    /// When the machine's clock makes something due, unless a record comes; nil without `quietAfter`.
    var wakeUpTime: MonotonicTime? {
        guard let quietAfter else { return nil }
        let waits = schedules.compactMap { schedule -> Int64? in
            guard case let next = max(schedule.nextTime, 0), next == next.asEventTime else {
                return nil
            }
            guard !schedule.followsInput, let last = schedule.last else { return next - time }
            // Only a held time keeps it from being due.
            if schedule.now < next, next <= schedule.wanted { return nil }
            let own = max(next - last.streamTime, quietAfter)
            return max(own - (plausibleTime - last.partitionTime), next - time)
        }
        return waits.min().map {
            quiet.since.adding(milliseconds: max(quietAfter, quiet.counted + $0))
        }
    }

    /// - Parameter moment: the partition is known to have had no further record until then.
    func passQuietTime(until moment: MonotonicTime) {
        let more = max(moment.milliseconds(since: quiet.since) - quiet.counted, 0)
        quiet.counted += more
        time = (time + more).asEventTime
        plausibleTime = (plausibleTime + more).asEventTime
        isChanged = true
        didHandleRecord()
    }

    /// Whether `closeAll` would change anything.
    var hasOpenWindows: Bool { schedules.contains { $0.givesResults && $0.nextTime < .max } }

    /// - Parameter streamLimit: as for `arrive`. Without one, a later run must be able to come back from the future.
    func closeAll(streamLimit: Int64) {
        closingLimit = streamLimit == .max ? 0 : streamLimit
        isClosing = true
        mayBeDue = true
    }

    // MARK: Storing

    /// Puts its changes, and those of its schedules, into the state.
    func save(now: MonotonicTime, wallTime: Int64) throws {
        for schedule in schedules {
            if schedule.followsInput { schedule.now = reachedTime }
            try schedule.save()
        }
        try storedHolds.save(schedules, in: state)
        guard isChanged, !schedules.isEmpty else { return }
        var writer = ByteWriter()
        let quietSince = wallTime - now.milliseconds(since: quiet.since)
        for number in [time, plausibleTime, quietSince, quiet.counted] { writer.write(number) }
        writer.write(checksQuietSchedules)
        for schedule in schedules {
            guard let last = schedule.last else { continue }
            writer.write(string: schedule.name, compact: true)
            writer.write(last.partitionTime)
            writer.write(last.streamTime)
            writer.write(schedule.closedTime)
        }
        try state.set(StateKey.job(.partitionClock), to: writer.finish())
        isChanged = false
    }

    private func load(_ stored: Bytes, now: MonotonicTime, wallTime: Int64) throws {
        var reader = ByteReader(stored)
        time = try reader.readInt64().asEventTime
        plausibleTime = try reader.readInt64().asEventTime
        let elapsed = wallTime - (try reader.readInt64().asEventTime)
        let counted = min(try reader.readInt64().asEventTime, max(elapsed, 0))
        // The last owner's clock may have been wrong, so a pause never takes the time past the present.
        let pause = min(max(elapsed, 0), counted + max(wallTime - plausibleTime, 0))
        quiet = (now.adding(milliseconds: -pause), counted)
        isChanged = elapsed < 0
        checksQuietSchedules = try reader.readBool()
        while reader.remaining > 0 {
            let name = try reader.readString(compact: true)
            let last = Schedule.LastRecord(
                partitionTime: try reader.readInt64().asEventTime,
                streamTime: try reader.readInt64().asEventTime)
            let closedTime = try reader.readInt64().asEventTime
            guard let schedule = schedules.first(where: { $0.name == name }) else { continue }
            schedule.last = last
            schedule.closedTime = closedTime
        }
    }
}
