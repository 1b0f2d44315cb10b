package import ApusObjectStorage
internal import Synchronization

/// Passes each call on to another object store. A test can see, fail and hold the calls.
///
/// A call is named by its method and its key or prefix, for example "PUT key" or "GET key 0..<8".
package final class FaultyObjectStore: ObjectStore {
    private struct State {
        var calls: [String] = []
        var fails: @Sendable (String) -> Bool = { _ in false }
        /// Calls wait here while it is set.
        var held: [@Sendable () -> Void]?
    }

    /// Calls that go straight to it are not seen.
    package let base: any ObjectStore
    private let state = Mutex(State())

    package init(_ base: any ObjectStore) { self.base = base }

    // MARK: Faults

    /// The calls since the last time that this was asked.
    package func takeCalls() -> [String] { state.withLock { exchange(&$0.calls, with: []) } }

    /// From now on, a call that `rule` accepts fails as unavailable and has no effect.
    package func fail(_ rule: @escaping @Sendable (String) -> Bool) {
        state.withLock { $0.fails = rule }
    }

    /// From now on, calls wait for `release`.
    package func hold() { state.withLock { $0.held = [] } }

    package var hasHeldCalls: Bool { state.withLock { $0.held?.isEmpty == false } }

    /// Carries out the held calls on this thread. None of them fails by the rule.
    package func release() { for call in state.withLock({ $0.held.take() }) ?? [] { call() } }

    private func call<Value>(
        _ name: String, _ then: @escaping Completion<Value>, _ body: @escaping @Sendable () -> Void
    ) {
        let (fails, isHeld) = state.withLock { state in
            state.calls.append(name)
            state.held?.append(body)
            return (state.fails, state.held != nil)
        }
        if isHeld { return }
        if fails(name) { then(.failure(.init(.unavailable, "the bucket is away"))) } else { body() }
    }

    // MARK: ObjectStore

    package var location: String { base.location }

    package func put(_ key: String, _ data: ObjectData, then: @escaping Completion<Void>) {
        call("PUT \(key)", then) { self.base.put(key, data, then: then) }
    }

    package func get(_ key: String, range: Range<Int>, then: @escaping Completion<ObjectData>) {
        call("GET \(key) \(range)", then) { self.base.get(key, range: range, then: then) }
    }

    package func list(
        prefix: String, isShallow: Bool, after token: String?,
        then: @escaping Completion<ObjectPage>
    ) {
        call("LIST \(prefix)", then) {
            self.base.list(prefix: prefix, isShallow: isShallow, after: token, then: then)
        }
    }

    package func delete(_ key: String, then: @escaping Completion<Void>) {
        call("DELETE \(key)", then) { self.base.delete(key, then: then) }
    }
}
