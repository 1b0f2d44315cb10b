internal import ApusPrimitives

/// A loop whose steps end in a completion. A step that completes before it returns does not deepen the
/// stack.
package final class Repetition: Sendable {
    package typealias Step = @Sendable (_ again: @escaping @Sendable () -> Void) -> Void

    /// The steps that have been asked for and have not returned.
    private let pending = Guarded(0)
    private let step: Step

    private init(_ step: @escaping Step) { self.step = step }

    /// Runs `step`, and again each time that it calls `again`, on whichever thread.
    package static func run(_ step: @escaping Step) { Repetition(step).request() }

    private func request() {
        guard change(by: 1) == 1 else { return }
        repeat { step { self.request() } } while change(by: -1) > 0
    }

    private func change(by count: Int) -> Int {
        pending.withLock { pending in
            pending += count
            return pending
        }
    }
}

/// A value that the completions of one piece of work share. Its lock is a leaf.
package final class Locked<Value: Sendable>: Sendable {
    private let value: Guarded<Value>

    package init(_ value: Value) { self.value = Guarded(value) }

    package func withLock<Result: Sendable>(_ body: (inout Value) -> Result) -> Result {
        value.withLock { body(&$0) }
    }
}
