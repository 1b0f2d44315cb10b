internal import ApusPrimitives

/// Runs the syncs of one descriptor one at a time, and fails all that follow a failed one.
///
/// Linux reports a failed write-back once to each descriptor. Of two calls at the same time only one would get the
/// error, and the other would count lost bytes as durable.
///
/// Any thread may call it. Its lock is not held during a sync. Bound: one entry for each thread.
final class SyncTurns: Sendable {
    private struct State: Sendable {
        var isRunning = false
        var waiting: [WakeUp] = []
        var failure: FileError?
    }

    private let state = Guarded(State())

    func run(_ sync: () throws(FileError) -> Void) throws(FileError) {
        let turn = state.withLock { (state) -> WakeUp? in
            guard exchange(&state.isRunning, with: true) else { return nil }
            state.waiting.append(WakeUp())
            return state.waiting.last
        }
        turn?.sleep()
        var failure = state.withLock { $0.failure }
        if failure == nil {
            do throws(FileError) { try sync() } catch { failure = error }
        }
        let next = state.withLock { [failure] (state) -> WakeUp? in
            state.failure = failure
            state.isRunning = !state.waiting.isEmpty
            return state.isRunning ? state.waiting.removeFirst() : nil
        }
        next?.wake()
        if let failure { throw failure }
    }
}
