internal import Synchronization

/// A result that arrives once, from any thread, and for which any number of tasks may wait.
///
/// States: *open*, with its observers; *finished*, for good. The first `finish` wins.
package final class Promise<Value: Sendable>: Sendable {
    package typealias Outcome = Result<Value, any Error>
    typealias Observer = @Sendable (Outcome) -> Void

    private struct State {
        var outcome: Outcome?
        var observers: [Int: Observer] = [:]
        var nextToken = 0
    }

    private let state = Mutex(State())

    package init() {}

    /// nil while it is open.
    package var outcome: Outcome? { state.withLock { $0.outcome } }

    /// Returns false, and changes nothing, if it was finished before.
    @discardableResult package func finish(_ outcome: Outcome) -> Bool {
        let observers: [Int: Observer]? = state.withLock { state in
            guard state.outcome == nil else { return nil }
            state.outcome = outcome
            defer { state.observers = [:] }
            return state.observers
        }
        guard let observers else { return false }
        for (_, observer) in observers.sorted(by: { $0.key < $1.key }) { observer(outcome) }
        return true
    }

    /// Calls `observer` once: on the thread that finishes, or at once if that has happened.
    ///
    /// - Returns: a token for `forget`.
    @discardableResult func observe(_ observer: @escaping Observer) -> Int {
        let (token, outcome) = state.withLock { state in
            state.nextToken += 1
            if state.outcome == nil { state.observers[state.nextToken] = observer }
            return (state.nextToken, state.outcome)
        }
        if let outcome { observer(outcome) }
        return token
    }

    /// Returns whether the observer was still waiting. If so, it is never called.
    @discardableResult func forget(_ token: Int) -> Bool {
        state.withLock { $0.observers.removeValue(forKey: token) } != nil
    }

    /// Waits for the result. Cancelling the task ends this wait only, with `CancellationError`.
    package var value: Value {
        get async throws {
            if let outcome { return try outcome.get() }
            let own = Promise()
            let token = observe { own.finish($0) }
            defer { forget(token) }
            return try await own.valueOrCancel()
        }
    }

    /// Waits for the result. Cancelling the task finishes the promise with `CancellationError`.
    func valueOrCancel() async throws -> Value {
        try await withTaskCancellationHandler {
            try await withCheckedThrowingContinuation { waiting in
                observe { waiting.resume(with: $0) }
            }
        } onCancel: {
            finish(.failure(CancellationError()))
        }
    }
}

extension Promise where Value == Void {
    package func succeed() { finish(.success(())) }
}
