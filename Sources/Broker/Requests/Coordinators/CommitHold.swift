internal import ApusPrimitives
internal import Synchronization

/// Lets the commits of this broker's coordinators wait while a point is taken for a standby.
///
/// A point does not rely on it: it counts the commits before and after. The hold only makes that check succeed on a busy cluster.
///
/// Bound: connections limit their requests without a response, and the holder ends each hold within seconds.
final class CommitHold: Sendable {
    private struct State {
        var holds: Set<Int64> = []
        var waiting: [@Sendable () -> Void] = []
    }

    private let isActive = Atomic(false)
    private let state = Guarded(State())

    @inline(__always) var isHolding: Bool { isActive.load(ordering: .relaxed) }

    /// Runs `commit` when a hold ends, or now. Holds that overlap cannot make it wait longer than one does.
    func afterwards(_ commit: @escaping @Sendable () -> Void) {
        let waits = state.withLock { state in
            if !state.holds.isEmpty { state.waiting.append(commit) }
            return !state.holds.isEmpty
        }
        if !waits { commit() }
    }

    func begin(_ number: Int64) {
        state.withLock { state in
            state.holds.insert(number)
            isActive.store(true, ordering: .relaxed)
        }
    }

    func end(_ number: Int64) {
        let waiting = state.withLock { state -> [@Sendable () -> Void] in
            guard state.holds.remove(number) != nil else { return [] }
            isActive.store(!state.holds.isEmpty, ordering: .relaxed)
            return exchange(&state.waiting, with: [])
        }
        for commit in waiting { commit() }
    }
}
