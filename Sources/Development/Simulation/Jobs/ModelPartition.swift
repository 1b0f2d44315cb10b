/// One partition number of one stage in a `JobModel`.
struct ModelPartition {
    /// A value of a state, a window, or a record that a join keeps.
    ///
    /// Entries are sorted before a tie is reversed. In the order of their arrival, a reversed tie of an earlier stage
    /// could undo that, and hide that the results depend on it.
    private struct Entry: Comparable {
        let key: String
        var value: Int64
        /// A window's bounds. A record's time is `start`, and a timer is next checked at `end`.
        var start: Int64 = 0
        var end: Int64 = 0
        var isLeft = false
        var hasMatched = false
        /// When it expires or closes.
        var due = Int64.max

        static func < (left: Entry, right: Entry) -> Bool {
            (left.key, left.start, left.value) < (right.key, right.start, right.value)
        }
    }

    /// All that a failure undoes. The dictionaries are by the name of the declaration.
    private struct Effects {
        var entries: [String: [Entry]] = [:]
        var timers: [String: [Entry]] = [:]
        var streamTimes: [String: Int64] = [:]
        /// The stream times as they would be if no step held a time.
        var wantedTimes: [String: Int64] = [:]
        /// When timers are checked. One that is cancelled or set later is still checked at its former time.
        var timerChecks: [Int64] = []
        /// The partition's time and their own stream time, when windows or a join last got a record.
        var lastRecords: [String: (clock: Int64, streamTime: Int64)] = [:]
        var results: [JobResult] = []
        var forwarded: [JobModel.Event] = []
        /// The topics that have a copy of the present record.
        var copies: [JobResult.Topic] = []
    }

    private struct Failure: Error {}
    private typealias Declaration = JobPlan.Declaration

    private let declarations: [Declaration]
    private let plan: JobPlan
    private let reversesTies: Bool
    private var effects = Effects()
    private(set) var results: [JobResult] = []
    /// The time of timers and of expiries.
    private var clock: Int64 = 0
    /// The latest time that was not in the future.
    private var presentClock: Int64 = 0
    /// How far timers have fired. A value that is set lives from then on, at the earliest.
    private var reached: Int64 = 0
    private var event = JobModel.Event(key: "", value: .null, time: 0, turn: 0)
    /// nil if nothing waits for the time that it holds.
    private let holder: String?
    private var reportedHold = Int64.max
    /// By the name of the partition upstream.
    private var upstreamHolds: [String: Int64] = [:]

    init(
        _ declarations: [JobPlan.Declaration], of plan: JobPlan, reversesTies: Bool,
        holdingAs holder: String?
    ) {
        self.holder = holder
        self.declarations = declarations
        self.plan = plan
        self.reversesTies = reversesTies
    }

    private var isBeyondTolerance: Bool { plan.hasFutureTolerance && event.time >= JobPlan.future }

    /// Returns the records that it forwards.
    mutating func handle(_ event: JobModel.Event, of input: Int) -> [JobModel.Event] {
        self.event = event
        if event.time < JobPlan.future {
            presentClock = max(presentClock, event.time)
            clock = presentClock
            reached = min(reached, clock)
        } else if !isBeyondTolerance {
            clock = max(clock, event.time)
        }
        fireTimers()
        reportHeldTime()
        attempt(event.key, event.value) { model in
            for declaration in model.declarations { try model.apply(declaration, to: input) }
        }
        for declaration in tied(declarations) { close(declaration) }
        fireTimers()
        closeQuiet()
        return takeEffects()
    }

    /// Takes in the time that a partition upstream holds. Returns the records that it forwards.
    mutating func wait(for hold: JobModel.Event) -> [JobModel.Event] {
        event = hold
        upstreamHolds[hold.holder ?? ""] = hold.time
        for (name, time) in effects.wantedTimes { want(time, for: name) }
        for declaration in tied(declarations) { close(declaration) }
        return takeEffects()
    }

    /// Returns the records that it forwards.
    ///
    /// - Parameter turn: the turn of those records; nil for that of the last record.
    mutating func end(_ ending: JobModel.Ending, atTurn turn: Int64?) -> [JobModel.Event] {
        event = JobModel.Event(key: "", value: .null, time: 0, turn: max(turn ?? 0, event.turn))
        switch ending {
        case .open: break
        case .closing:
            effects.streamTimes = effects.streamTimes.mapValues { _ in .max }
            for declaration in tied(declarations) { close(declaration) }
        case .quiet:
            presentClock += JobPlan.quietMilliseconds
            clock = presentClock
            fireTimers()
            closeQuiet()
        }
        return takeEffects()
    }

    private mutating func takeEffects() -> [JobModel.Event] {
        reportHeldTime()
        results += effects.results
        defer { (effects.results, effects.forwarded, effects.copies) = ([], [], []) }
        return effects.forwarded
    }

    /// If `body` throws, its only effect is a dead letter with this key and value.
    private mutating func attempt(
        _ key: String, _ value: JobValue, _ body: (inout Self) throws -> Void
    ) {
        let before = effects
        do { try body(&self) } catch {
            effects = before
            effects.results.append(JobResult(topic: .dead, key: key, value: value, time: nil))
        }
    }

    private func tied<Element>(_ list: [Element]) -> [Element] {
        reversesTies ? list.reversed() : list
    }

    // MARK: Results and state

    private mutating func report(_ value: Int64, _ label: String, at time: Int64, _ of: Declaration)
    {
        let time = isBeyondTolerance && time == event.time ? event.timestamp ?? event.turn : time
        effects.results.append(
            JobResult(
                topic: .results, key: "\(of.name) \(label)", value: .number(value), time: time))
    }

    private mutating func give(
        _ value: Int64, _ key: String, _ detail: String = "", at time: Int64, _ of: Declaration
    ) throws {
        report(value, key + detail, at: time, of)
        if of.forwards {
            let key = of.forwardsNewKey ? JobArithmetic.newKey(for: value) : key
            effects.forwarded.append(
                JobModel.Event(key: key, value: .number(value), time: time, turn: event.turn))
        }
        if of.fails(for: value) { throw Failure() }
    }

    private mutating func setAsideAsLate(_ declaration: Declaration) {
        if declaration.copiesLateRecords { copyOnce(to: .late, at: event.time) }
    }

    private mutating func setAsideFromFuture(_ declaration: Declaration) {
        guard declaration.copiesLateRecords else { return copyOnce(to: .dead, at: nil) }
        copyOnce(to: .late, at: event.time)
    }

    private mutating func copyOnce(to topic: JobResult.Topic, at time: Int64?) {
        if effects.copies.contains(topic) { return }
        effects.copies.append(topic)
        effects.results.append(
            JobResult(topic: topic, key: event.key, value: event.value, time: time))
    }

    private func value(of key: String, in name: String?) -> Int64 {
        name.flatMap { effects.entries[$0] }?.first { $0.key == key }?.value ?? 0
    }

    private mutating func set(_ value: Int64?, for key: String, in name: String, until: Int64?) {
        effects.entries[name]?.removeAll { $0.key == key }
        guard let value else { return }
        effects.entries[name, default: []].append(Entry(key: key, value: value, due: until ?? .max))
    }

    private func expiry(_ timeToLive: Int64?, from time: Int64) -> Int64? {
        timeToLive.map { max(time, reached) + $0 }
    }

    private mutating func setTimer(at time: Int64?, for key: String, in name: String) {
        let check = effects.timers[name]?.first { $0.key == key }?.end ?? .max
        effects.timers[name]?.removeAll { $0.key == key }
        guard let time else { return }
        if time < check { effects.timerChecks.append(time) }
        effects.timers[name, default: []].append(
            Entry(key: key, value: 0, end: min(time, check), due: time))
    }

    /// Moves the stream time of windows or a join to the event, and returns it.
    private mutating func advanceStreamTime(of name: String) -> Int64 {
        want(event.time, for: name)
        effects.lastRecords[name] = (presentClock, effects.wantedTimes[name] ?? 0)
        return effects.streamTimes[name] ?? 0
    }

    // MARK: Held times

    private var upstreamHold: Int64 { upstreamHolds.values.min() ?? .max }

    /// Moves a stream time towards this time, as far as the steps upstream allow.
    private mutating func want(_ time: Int64, for name: String) {
        let wanted = max(effects.wantedTimes[name] ?? 0, time)
        effects.wantedTimes[name] = wanted
        effects.streamTimes[name] = max(effects.streamTimes[name] ?? 0, min(wanted, upstreamHold))
    }

    /// Windows hold the time of their earliest result. Sessions, and outer joins with an unmatched record, hold
    /// the earliest time that a result could have, rounded down to a sixteenth of their delay.
    private func heldTime(of declaration: Declaration) -> Int64? {
        guard let entries = effects.entries[declaration.name], !entries.isEmpty,
            let now = effects.streamTimes[declaration.name]
        else { return nil }
        let delay: Int64
        switch declaration.operation {
        case .windows(.hopping, _, _): return entries.map { $0.end - 1 }.min()
        case .windows(.session(let gap), let grace, _): delay = gap + grace
        case .join(_, let within, let grace, let kind) where kind != .inner:
            guard entries.contains(where: { !$0.hasMatched && ($0.isLeft || kind == .outer) })
            else { return nil }
            delay = within + grace
        default: return nil
        }
        let time = max(now - delay, 0)
        return time - time % max(delay / 16, 1)
    }

    private mutating func reportHeldTime() {
        guard let holder else { return }
        let timers = effects.timerChecks.map { $0 - $0 % 100 }
        let own = declarations.compactMap { heldTime(of: $0) } + timers
        let time = own.reduce(upstreamHold) { min($0, $1) }
        if time == reportedHold { return }
        reportedHold = time
        effects.forwarded.append(
            JobModel.Event(key: "", value: .null, time: time, turn: event.turn, holder: holder))
    }

    /// A timer that was not due at its check is next checked when it is.
    private mutating func renewTimerChecks() {
        effects.timerChecks.removeAll { [clock] in $0 <= clock }
        for (name, timers) in effects.timers {
            for (index, timer) in timers.enumerated() where timer.end <= clock {
                effects.timers[name]?[index].end = timer.due
                effects.timerChecks.append(timer.due)
            }
        }
    }

    // MARK: Handlers

    private mutating func apply(_ declaration: Declaration, to input: Int) throws {
        var reads = declaration.input == input
        if case .join(input, _, _, _) = declaration.operation { reads = true }
        guard reads else { return }
        let (name, key, time) = (declaration.name, event.key, event.time)
        if case .table = declaration.operation, event.value == .null {
            return set(nil, for: key, in: name, until: nil)
        }
        guard case .number(let number) = event.value else {
            return copyOnce(to: .dead, at: nil)
        }
        switch declaration.operation {
        case .table: set(number, for: key, in: name, until: nil)
        case .copy: try give(number, key, at: time, declaration)
        case .fold(let table, let timeToLive):
            let later = effects.entries[name, default: []].filter { $0.key > key }
            let found = later.sorted { $0.key < $1.key }.prefix(declaration.scans ? 2 : 0)
                .map(\.value).reduce(value(of: key, in: table), JobArithmetic.mix)
            let folded = JobArithmetic.mix(value(of: key, in: name), number + found)
            let kept = JobArithmetic.clears(folded) ? nil : folded
            set(kept, for: key, in: name, until: expiry(timeToLive, from: time))
            try give(folded, key, at: time, declaration)
        case .reminder(let delay, let timeToLive):
            let folded = JobArithmetic.mix(value(of: key, in: name), number)
            set(folded, for: key, in: name, until: expiry(timeToLive, from: time))
            setTimer(at: JobArithmetic.clears(number) ? nil : time + delay, for: key, in: name)
            if declaration.fails(for: number) { throw Failure() }
        case .windows where isBeyondTolerance:
            setAsideFromFuture(declaration)
            if declaration.fails(for: number) { throw Failure() }
        case .join where isBeyondTolerance: setAsideFromFuture(declaration)
        case .windows(let shape, let grace, let hasUpdates):
            let updates =
                switch shape {
                case .hopping(let size, let advance):
                    addToWindows(number, size: size, advance: advance, grace: grace, declaration)
                case .session(let gap): addToSession(number, gap: gap, grace: grace, declaration)
                }
            for update in updates where hasUpdates {
                let label = "\(key) \(update.start)..<\(update.end) now"
                report(update.value, label, at: time, declaration)
            }
            if declaration.fails(for: number) { throw Failure() }
        case .join(_, let within, let grace, _):
            try join(number, isLeft: input == declaration.input, within, grace, declaration)
        case .tally:
            set(value(of: key, in: name) + 1, for: key, in: name, until: nil)
            report(value(of: key, in: name), key, at: 1, declaration)
        }
    }

    /// Returns the windows that have changed.
    private mutating func addToWindows(
        _ value: Int64, size: Int64, advance: Int64, grace: Int64, _ declaration: Declaration
    ) -> [Entry] {
        let (now, key) = (advanceStreamTime(of: declaration.name), event.key)
        var (windows, changed): ([Entry], [Entry]) = (effects.entries[declaration.name] ?? [], [])
        let latest = event.time / advance * advance
        for start in stride(from: latest, to: event.time - size, by: Int(-advance)) where start >= 0
        {
            var window = Entry(
                key: key, value: value, start: start, end: start + size, due: start + size + grace)
            if window.due <= now {
                setAsideAsLate(declaration)
                continue
            }
            if let index = windows.firstIndex(where: { $0.key == key && $0.start == start }) {
                window.value = JobArithmetic.mix(windows.remove(at: index).value, value)
            } else if declaration.aggregates {
                window.value = JobArithmetic.mix(JobArithmetic.initial, value)
            }
            windows.append(window)
            changed.append(window)
        }
        effects.entries[declaration.name] = windows
        return changed
    }

    /// Returns the sessions that have changed. Those that are gone have the value -1.
    private mutating func addToSession(
        _ value: Int64, gap: Int64, grace: Int64, _ declaration: Declaration
    ) -> [Entry] {
        let (name, key, time) = (declaration.name, event.key, event.time)
        guard time >= advanceStreamTime(of: name) - grace else {
            setAsideAsLate(declaration)
            return []
        }
        func meets(_ session: Entry) -> Bool {
            session.key == key && session.start - gap <= time && time < session.end + gap
        }
        let met = effects.entries[name, default: []].filter(meets)
        var merged = Entry(key: key, value: value, start: time, end: time + 1)
        for session in met {
            merged.value += session.value
            (merged.start, merged.end) = (
                min(merged.start, session.start), max(merged.end, session.end)
            )
        }
        merged.due = merged.end + gap + grace
        effects.entries[name] = effects.entries[name, default: []].filter { !meets($0) } + [merged]
        let gone = met.filter { ($0.start, $0.end) != (merged.start, merged.end) }
        return gone.map { Entry(key: key, value: -1, start: $0.start, end: $0.end) } + [merged]
    }

    private mutating func join(
        _ value: Int64, isLeft: Bool, _ within: Int64, _ grace: Int64, _ declaration: Declaration
    ) throws {
        let (name, key, time) = (declaration.name, event.key, event.time)
        guard time >= advanceStreamTime(of: name) - grace else {
            return setAsideAsLate(declaration)
        }
        var kept = effects.entries[name, default: []].sorted()
        var own = Entry(
            key: key, value: value, start: time, isLeft: isLeft, due: time + within + grace + 1)
        for (index, other) in tied(Array(kept.enumerated()))
        where other.key == key && other.isLeft != isLeft && abs(other.start - time) <= within {
            (own.hasMatched, kept[index].hasMatched) = (true, true)
            let (left, right) = isLeft ? (value, other.value) : (other.value, value)
            try give(JobArithmetic.mix(left, right), key, at: max(time, other.start), declaration)
        }
        effects.entries[name] = kept + [own]
    }

    // MARK: Time

    /// Closes the windows, or drops the records of a join, whose time has come.
    private mutating func close(_ declaration: Declaration) {
        guard let now = effects.streamTimes[declaration.name] else { return }
        let due = effects.entries[declaration.name, default: []].filter { $0.due <= now }
        effects.entries[declaration.name]?.removeAll { $0.due <= now }
        for entry in tied(due.sorted()).sorted(by: { $0.due < $1.due }) {
            attempt(entry.key, .number(entry.value)) { model in
                switch declaration.operation {
                case .windows:
                    let bounds = " \(entry.start)..<\(entry.end)"
                    try model.give(entry.value, entry.key, bounds, at: entry.end - 1, declaration)
                case .join where entry.hasMatched: break
                case .join(_, _, _, let kind) where entry.isLeft && kind != .inner:
                    let value = JobArithmetic.mix(entry.value, 0)
                    try model.give(value, entry.key, " alone", at: entry.start, declaration)
                case .join(_, _, _, kind: .outer):
                    let value = JobArithmetic.mix(0, entry.value)
                    try model.give(value, entry.key, " right alone", at: entry.start, declaration)
                default: break
                }
            }
        }
    }

    /// Windows and joins that have had no record for `quietAfter` move on by as much as the partition has.
    private mutating func closeQuiet() {
        guard plan.hasQuietAfter else { return }
        for declaration in tied(declarations) {
            guard let last = effects.lastRecords[declaration.name],
                case let passed = presentClock - last.clock, passed >= JobPlan.quietMilliseconds
            else { continue }
            want(last.streamTime + passed, for: declaration.name)
            close(declaration)
        }
    }

    /// Fires timers and expires values, earliest first.
    private mutating func fireTimers() {
        while true {
            var due: [(declaration: Declaration, entry: Entry, isTimer: Bool)] = []
            for declaration in declarations where effects.streamTimes[declaration.name] == nil {
                for entry in effects.timers[declaration.name] ?? [] where entry.due <= clock {
                    due.append((declaration, entry, true))
                }
                for entry in effects.entries[declaration.name] ?? [] where entry.due <= clock {
                    due.append((declaration, entry, false))
                }
            }
            due.sort { $0.entry < $1.entry }
            guard let next = tied(due).min(by: { $0.entry.due < $1.entry.due }) else {
                reached = clock
                return renewTimerChecks()
            }
            reached = max(reached, next.entry.due)
            if next.isTimer {
                remind(of: next.entry.key, at: next.entry.due, next.declaration)
            } else {
                set(nil, for: next.entry.key, in: next.declaration.name, until: nil)
            }
        }
    }

    private mutating func remind(of key: String, at time: Int64, _ declaration: Declaration) {
        guard case .reminder(let delay, let timeToLive) = declaration.operation else { return }
        let name = declaration.name
        setTimer(at: nil, for: key, in: name)
        attempt(key, .null) { model in
            let value = JobArithmetic.mix(model.value(of: key, in: name), time)
            model.set(value, for: key, in: name, until: model.expiry(timeToLive, from: time))
            if JobArithmetic.repeats(value) {
                model.setTimer(at: time + delay + 1, for: key, in: name)
            }
            try model.give(value, key, at: time, declaration)
        }
    }
}
