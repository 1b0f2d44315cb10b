/// Decides who waits for a sync and who runs it. `GroupCommit` does the work.
///
/// States:
/// - *idle*: there are no waiters.
/// - *deferred*: an event loop will have the background job submitted when its turn ends. Until then it adds waiters.
/// - *scheduled*: a background job has been submitted, and will run a round for all waiters.
/// - *syncing*: one thread, the leader, runs a round. Those in `waiting` get the next one.
///
/// Inputs: waiters join, a loop's turn ends, the background job starts, a round ends.
/// Invariants: there is at most one leader. While there are waiters, there is a leader, or a job is
/// deferred or scheduled.
/// Bound: each waiter is a thread, or a request that counts against its connection's limit.
struct CommitRounds: Sendable {
    private enum Phase: Sendable, Equatable {
        case idle, scheduled, syncing
        case deferred(byLoop: ObjectIdentifier)
    }

    /// What the caller of `join` has to do.
    enum Joined {
        /// Submit a background job.
        case schedule
        /// Call `endDeferral` when the loop's turn ends.
        case deferSchedule
        /// Nothing, because a round will follow.
        case wait
    }

    /// What the leader does after a round.
    enum Next {
        case stop
        case lead([CommitWaiter])
        /// Wake this thread, which is the new leader.
        case appoint(CommitTicket)
        /// Submit a background job.
        case schedule
    }

    private var phase = Phase.idle
    private var waiting: [CommitWaiter] = []
    var pace = CommitPace()

    var waitingCount: Int { waiting.count }

    /// For a thread that may block on a sync. Returns the waiters of the round that it has to run, or nil if another
    /// thread leads.
    mutating func join(blocking waiters: [CommitWaiter]) -> [CommitWaiter]? {
        waiting += waiters
        if phase == .syncing { return nil }
        // The job may be delayed, so this thread leads at once.
        phase = .syncing
        return take()
    }

    /// - Parameter loop: the event loop that calls, if any.
    mutating func join(_ waiter: CommitWaiter, on loop: ObjectIdentifier?) -> Joined {
        waiting.append(waiter)
        if phase == .syncing || phase == .scheduled { return .wait }
        guard let loop else {
            phase = .scheduled
            return .schedule
        }
        // No loop relies on another one, which may hang on another disk.
        let before = exchange(&phase, with: .deferred(byLoop: loop))
        return before == phase ? .wait : .deferSchedule
    }

    /// Returns whether the caller has to submit the background job.
    mutating func endDeferral() -> Bool {
        guard case .deferred = phase else { return false }
        phase = .scheduled
        return true
    }

    /// The background job starts. Returns nil if a thread has taken its round.
    mutating func begin() -> [CommitWaiter]? {
        guard phase == .scheduled else { return nil }
        phase = .syncing
        return take()
    }

    /// The background job was rejected. Returns the waiters that have to be failed; none if a thread
    /// has taken the round.
    mutating func abandon() -> [CommitWaiter] {
        guard phase == .scheduled else { return [] }
        phase = .idle
        return take()
    }

    /// A round has ended.
    ///
    /// - Parameters:
    ///   - unresolved: its waiters that need another round.
    ///   - leader: the thread that led; nil for a background job. A thread leads until its own requests
    ///     are resolved, and a job until there are no waiters.
    mutating func end(unresolved: [CommitWaiter], leader: CommitTicket?) -> Next {
        if !unresolved.isEmpty { waiting = unresolved + waiting }
        if waiting.isEmpty {
            phase = .idle
            return .stop
        }
        guard let leader, leader.isResolved else { return .lead(take()) }
        for waiter in waiting {
            if let ticket = waiter.ticket { return .appoint(ticket) }
        }
        phase = .scheduled
        return .schedule
    }

    /// Removes and returns the waiters for the next round.
    mutating func take() -> [CommitWaiter] {
        defer { waiting = [] }
        return waiting
    }
}
