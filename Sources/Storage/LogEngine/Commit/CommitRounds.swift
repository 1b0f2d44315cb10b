/// Decides who waits for a sync and who runs it. `GroupCommit` does the work.
///
/// States:
/// - *idle*: there are no waiters.
/// - *scheduled*: a background job has been submitted, and will run a round for all waiters.
/// - *syncing*: one thread, the leader, runs a round. Those in `waiting` get the next one.
///
/// Inputs: waiters join, the background job starts, a round ends.
/// Invariants: there is at most one leader. While there are waiters, there is a leader or a scheduled
/// job.
/// Bound: each waiter is a thread, or a request that counts against its connection's limit.
struct CommitRounds: Sendable {
    private enum Phase: Sendable { case idle, scheduled, syncing }

    /// What the caller of `join` has to do.
    enum Joined {
        /// Run a round for these waiters.
        case lead([CommitWaiter])
        /// Submit a background job.
        case schedule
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

    /// - Parameter canLead: the caller's thread may block on a sync.
    mutating func join(_ waiters: [CommitWaiter], canLead: Bool) -> Joined {
        waiting += waiters
        switch phase {
        case .syncing: return .wait
        case .idle, .scheduled:
            // The scheduled job may be delayed, so a thread that can block leads at once.
            if canLead {
                phase = .syncing
                return .lead(take())
            }
            if phase == .scheduled { return .wait }
            phase = .scheduled
            return .schedule
        }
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
