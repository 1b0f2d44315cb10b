internal import Synchronization

/// A value under a lock, for whose changes tasks can wait.
///
/// Bound: one signal for each task that waits.
package final class Watched<Value: Sendable>: Sendable {
    private struct State {
        var value: Value
        /// In the order in which the tasks began to wait, so that a simulation replays.
        var signals: [(id: Int, signal: AsyncStream<Void>.Continuation)] = []
        var nextID = 0
    }

    private let state: Mutex<State>

    package init(_ value: Value) { state = Mutex(State(value: value)) }

    package var value: Value { state.withLock { $0.value } }

    /// Changes the value, and lets all waiting tasks check it again.
    package func update<Success: Sendable>(_ change: (inout Value) -> Success) -> Success {
        let (result, signals) = state.withLock { (change(&$0.value), $0.signals) }
        for (_, signal) in signals { signal.yield() }
        return result
    }

    /// Calls `take` now and after each update, until it returns something. What `take` changes wakes
    /// nobody. Throws `CancellationError` if the task is cancelled while it waits.
    package func wait<Success: Sendable>(_ take: (inout Value) -> Success?) async throws -> Success
    {
        if let result = state.withLock({ take(&$0.value) }) { return result }
        let (changes, signal) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
        let id = state.withLock { state in
            state.nextID += 1
            state.signals.append((state.nextID, signal))
            return state.nextID
        }
        defer { state.withLock { $0.signals.removeAll { $0.id == id } } }
        signal.yield()
        for await _ in changes {
            if let result = state.withLock({ take(&$0.value) }) { return result }
        }
        throw CancellationError()
    }
}
