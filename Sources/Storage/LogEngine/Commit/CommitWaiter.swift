internal import ApusPrimitives

/// What a waiter needs on disk.
enum CommitDepth: Sendable, Comparable {
    /// The records, and the names of their files. A crash then loses none of them.
    case records
    /// Index entries too, so that recovery has less to scan.
    case everything
}

/// A wait until a log is on disk below `target`.
struct CommitWaiter: Sendable {
    enum Owner: Sendable {
        /// One of the requests of a thread that sleeps until all of them are resolved.
        case thread(CommitTicket, request: Int)
        /// Called once, on the loop or else from the thread that ran the sync.
        case completion(@Sendable (LogError?) -> Void, on: (any JobLoop)?)
    }

    let log: any Flushable
    let target: Offset
    let depth: CommitDepth
    let owner: Owner

    var ticket: CommitTicket? {
        if case .thread(let ticket, _) = owner { return ticket }
        return nil
    }
}

/// Resolves waiters. Each loop gets one job for all of its own, so it wakes once and handles them in one turn.
struct CommitResults {
    private typealias Result = (body: @Sendable (LogError?) -> Void, error: LogError?)

    private var loops: [(loop: any JobLoop, results: [Result])] = []

    /// - Parameter error: nil when everything below the target is on disk.
    mutating func resolve(_ waiter: CommitWaiter, _ error: LogError?) {
        switch waiter.owner {
        case .thread(let ticket, let request): ticket.resolve(request, error)
        case .completion(let body, nil): body(error)
        case .completion(let body, let loop?):
            if let index = loops.firstIndex(where: { $0.loop === loop }) {
                loops[index].results.append((body, error))
            } else {
                loops.append((loop, [(body, error)]))
            }
        }
    }

    consuming func deliver() {
        for (loop, results) in loops {
            loop.execute { for (body, error) in results { body(error) } }
        }
    }
}

/// A thread's wait for one or more requests.
///
/// The thread sleeps until all of them are resolved, or until it is appointed to run the next round.
final class CommitTicket: Sendable {
    private struct State: Sendable {
        var errors: [LogError?]
        var unresolved: Int
    }
    private let state: Guarded<State>
    private let wakeUp = WakeUp()

    init(requests: Int) {
        state = Guarded(State(errors: Array(repeating: nil, count: requests), unresolved: requests))
    }

    var isResolved: Bool { state.withLock { $0.unresolved == 0 } }
    /// In the order of the requests; nil for those that are on disk.
    var errors: [LogError?] { state.withLock { $0.errors } }

    func resolve(_ request: Int, _ error: LogError?) {
        let isLast = state.withLock { state in
            state.errors[request] = error
            state.unresolved -= 1
            return state.unresolved == 0
        }
        if isLast { wakeUp.wake() }
    }

    /// Makes the sleeping thread the leader of the next round.
    func appoint() { wakeUp.wake() }

    /// Returns true if the thread has been appointed, and false if all requests are resolved.
    func sleep() -> Bool {
        wakeUp.sleep()
        return !isResolved
    }
}
