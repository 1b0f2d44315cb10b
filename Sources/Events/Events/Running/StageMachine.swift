internal import ApusPrimitives

/// All that a `StageMachine` knows of a stage's rounds.
struct RoundsSummary: Equatable {
    /// Whether the last round has ended at a handler's error.
    var hasFailure = false
    /// Whether the last round has ended at a limit, or timers may be due.
    var isUnfinished = false
    var hasRecords = false
    /// Whether a record may have to wait for earlier ones in other partitions.
    var ordersInputs = false
    /// Whether the rounds have stopped at a record that arrived after the ends were fetched.
    var needsEnds = false
    var isAtTargets = false
    /// What the rounds wait for, in words; nil if they do not wait.
    var awaited: String?
    /// When the clock makes the next timer of a quiet partition due.
    var wakeUpTime: MonotonicTime?
}

/// Decides what one stage of a job needs next. Performs no I/O: a `JobRunner` fulfils each need, and
/// reports that with the matching `did` method.
///
/// Invariants:
/// - With state, a record is handled only if the topics were checked after it had arrived.
/// - Between two calls of `didReceive`, ends are fetched and topics trimmed at most once. So slow
///   requests cannot keep a round from running.
struct StageMachine {
    enum Need: Equatable {
        /// Remove the cause of a handler's error, or throw it.
        case resolveFailure
        /// Make sure that no topic has grown or has been created again.
        case checkTopics
        /// Load the state of the assignment, and find out where its inputs resume.
        case load
        /// Take records from the feed, which has delivered none before the load.
        case receive
        /// Find out how far the steps have to read before the run may stop, or before windows close.
        case fetchTargets
        /// Find out where the inputs end, so that records may pass those that are drained.
        case fetchEnds
        /// Delete the parcels before these offsets.
        case trim([Place: Int64])
        case run
        case wait
    }

    /// A change that the job's status should show.
    enum WaitReport: Equatable {
        case waiting(for: String)
        case running
    }

    /// What is known about the assignment that has been loaded.
    private struct Loaded {
        let queueCount: Int
        var hasReceived: Bool
        var hasTargets = false
        /// When the ends were last asked for.
        var endsTime = MonotonicTime(nanoseconds: .min)
        /// The count of deliveries at that time; nil if the stage has moved the ends since.
        var deliveriesAtEnds: Int?
        /// Since when the rounds have waited without handling a record.
        var waitingSince: MonotonicTime?
    }

    private struct Received: Equatable {
        var deliveries = 0
        var queueCount = 0
    }

    /// Rounds that have waited this long get new ends, and the wait is reported.
    static let longWaitMilliseconds: Int64 = 10_000
    private static let shortestWaitMilliseconds: Int64 = 20
    /// So many loads of the state without a commit are reported.
    private static let wastedLoadLimit = 10

    private let hasState: Bool
    private let needsTargets: Bool
    private let trimMilliseconds: Int64
    private var loaded: Loaded?
    private var received = Received()
    /// What had been received when the topics were last checked.
    private var checked: Received?
    private var mayFetchEnds = true
    private var mayTrim = true
    private var hasUncheckedSteps = false
    private var loadsSinceCommit = 0
    /// The first commit is trimmed at once, because a run may be shorter than `trimMilliseconds`.
    private var nextTrim = MonotonicTime(nanoseconds: .min)
    /// How far the stage has read its steps' topics, where that is not deleted yet.
    private(set) var untrimmed: [Place: Int64] = [:]

    /// - Parameter needsTargets: whether the run has a stop point, and the stage has steps or is a step that
    ///   closes its windows there.
    init(hasState: Bool, needsTargets: Bool, trimMilliseconds: Int64) {
        self.hasState = hasState
        self.needsTargets = needsTargets
        self.trimMilliseconds = trimMilliseconds
    }

    // MARK: Decisions

    func need(_ rounds: RoundsSummary, at now: MonotonicTime) -> Need {
        if rounds.hasFailure { return .resolveFailure }
        if hasState, checked != received { return .checkTopics }
        guard let loaded, loaded.queueCount == received.queueCount else { return .load }
        if !loaded.hasReceived { return .receive }
        if needsTargets, !loaded.hasTargets { return .fetchTargets }
        if mayFetchEnds, wantsEnds(rounds, loaded, at: now) { return .fetchEnds }
        if mayTrim, !untrimmed.isEmpty, now >= nextTrim { return .trim(untrimmed) }
        let hasWork =
            rounds.needsAnotherRound || rounds.hasRecords || loaded.waitingSince != nil
            || rounds.wakeUpTime.map { $0 <= now } == true
        return hasWork ? .run : .wait
    }

    /// The milliseconds that the stage may wait for records; nil for no limit.
    func patience(_ rounds: RoundsSummary, at now: MonotonicTime) -> Int64? {
        guard let loaded else { return nil }
        if rounds.needsAnotherRound || !loaded.hasReceived { return 0 }
        let times = [
            rounds.wakeUpTime, untrimmed.isEmpty ? nil : max(nextTrim, now),
            loaded.waitingSince.map { _ in now.adding(milliseconds: 1000) },
            rounds.isAtTargets && hasUncheckedSteps ? now : nil,
        ]
        return times.compactMap(\.self).min().map {
            min(max($0.milliseconds(since: now), Self.shortestWaitMilliseconds), 60_000)
        }
    }

    /// Whether a run with a stop point may end.
    func mayStop(_ rounds: RoundsSummary) -> Bool {
        rounds.isAtTargets && !rounds.needsAnotherRound && !hasUncheckedSteps
    }

    /// Rounds that wait keep their ends. New ones could be ahead again each time that they catch up.
    private func wantsEnds(_ rounds: RoundsSummary, _ loaded: Loaded, at now: MonotonicTime) -> Bool
    {
        if rounds.awaited != nil, !rounds.needsEnds {
            return now > loaded.endsTime.adding(milliseconds: Self.longWaitMilliseconds)
        }
        let hasNewRecords = rounds.hasRecords && loaded.deliveriesAtEnds != received.deliveries
        if rounds.needsEnds || (rounds.ordersInputs && hasNewRecords) { return true }
        guard let wakeUpTime = rounds.wakeUpTime, wakeUpTime <= now else { return false }
        // A partition that was not drained at the last ends needs new ones, and so do those behind it.
        return wakeUpTime > loaded.endsTime || now > loaded.endsTime.adding(milliseconds: 1000)
    }

    // MARK: Events

    mutating func didLoseAssignment() {
        loaded = nil
        checked = nil
    }

    /// - Parameter hasUncheckedSteps: whether a step in this process has yet to load its state. The run
    ///   must not stop before then, because the step may refuse its input.
    mutating func didReceive(deliveries: Int, queueCount: Int, hasUncheckedSteps: Bool = false) {
        received = Received(deliveries: deliveries, queueCount: queueCount)
        self.hasUncheckedSteps = hasUncheckedSteps
        loaded?.hasReceived = true
        mayFetchEnds = true
        mayTrim = true
    }

    mutating func didCheckTopics() { checked = received }

    /// Returns the number of loads without a commit, if that should be reported.
    @discardableResult
    mutating func didLoad() -> Int? {
        loaded = Loaded(queueCount: received.queueCount, hasReceived: !hasState)
        guard hasState, received.queueCount > 0 else { return nil }
        defer { loadsSinceCommit += 1 }
        return loadsSinceCommit >= Self.wastedLoadLimit ? loadsSinceCommit : nil
    }

    mutating func didFetchTargets() { loaded?.hasTargets = true }

    mutating func didFetchEnds(askedAt time: MonotonicTime) {
        loaded?.endsTime = time
        loaded?.deliveriesAtEnds = received.deliveries
        mayFetchEnds = false
    }

    /// - Parameter isDone: false if the deletion should be tried again.
    mutating func didTrim(isDone: Bool, at now: MonotonicTime) {
        nextTrim = now.adding(milliseconds: trimMilliseconds)
        mayTrim = false
        if isDone { untrimmed = [:] }
    }

    mutating func didRun(_ rounds: RoundsSummary, hasMoved: Bool, at now: MonotonicTime)
        -> WaitReport?
    {
        let before = loaded?.waitingSince
        loaded?.waitingSince = rounds.awaited == nil ? nil : hasMoved ? now : before ?? now
        guard let before, now.milliseconds(since: before) >= Self.longWaitMilliseconds else {
            return nil
        }
        guard let awaited = rounds.awaited, !hasMoved else { return .running }
        return .waiting(for: awaited)
    }

    /// - Parameters:
    ///   - parcels: the positions in the topics of the stage's steps.
    ///   - movesTargets: whether the stage has written to an input of a step.
    ///   - movesEnds: whether it has written to an input of its own.
    mutating func didCommit(
        parcels: [Place: Int64] = [:], movesTargets: Bool = false, movesEnds: Bool = false
    ) {
        loadsSinceCommit = 0
        untrimmed.merge(parcels) { $1 }
        if movesTargets { loaded?.hasTargets = false }
        if movesEnds { loaded?.deliveriesAtEnds = nil }
    }
}

extension RoundsSummary {
    fileprivate var needsAnotherRound: Bool { isUnfinished || needsEnds || hasFailure }
}
