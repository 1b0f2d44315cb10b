/// The part of an event loop that `LoopBound` needs.
public protocol JobLoop: AnyObject, Sendable {
    /// Whether the caller runs on this loop.
    var isCurrent: Bool { get }
    /// Queues `job` for the loop. From any thread.
    func execute(_ job: @escaping @Sendable () -> Void)
}

/// A reference to state that belongs to one loop. Any thread may hold it, but only that loop reaches the
/// state: another thread traps.
///
/// Keep the state in a class that is not `Sendable`. The compiler then rejects any closure that would take
/// it to another thread.
///
/// `@unchecked Sendable`: every way to the state checks the loop.
public struct LoopBound<State>: @unchecked Sendable {
    public let loop: any JobLoop
    @usableFromInline let state: State

    /// Hands new state over to `loop`. From any thread.
    @inlinable public init(_ state: sending State, on loop: any JobLoop) {
        self.state = state
        self.loop = loop
    }

    /// Refers to state that `loop` already uses. Only on that loop.
    @inlinable public init(_ state: State, alreadyOn loop: any JobLoop) {
        precondition(loop.isCurrent, "state was bound to a loop from another thread")
        self.state = state
        self.loop = loop
    }

    /// Only on the loop.
    @inlinable public var value: State {
        precondition(loop.isCurrent, "state was used off its loop")
        return state
    }

    /// As `value`, but only debug builds and the simulator check the loop. For the path of each request.
    @inlinable public var hotValue: State { _slowPath(HeldLocks.isChecked) ? value : state }

    /// Queues `job` for the loop, so it never runs inside this call. From any thread.
    @inlinable public func execute(_ job: @escaping @Sendable (State) -> Void) {
        loop.execute { job(state) }
    }
}
