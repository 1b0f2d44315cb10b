package import ApusEvents
internal import ApusPrimitives

/// What one attempt of a connector is waiting for. A wait that lasts too long shows in its status. Callable from any thread.
///
/// It ends no wait: an honest one may take hours, and each connection knows best when its server is lost.
package final class ConnectorWaits: Sendable {
    package struct Wait: Sendable {
        fileprivate let waits: ConnectorWaits
        fileprivate let id: Int

        package func end() { waits.state.update { $0.open.removeAll { $0.id == id } } }
    }

    private struct State {
        /// The newest is last.
        var open: [(id: Int, object: String, due: MonotonicTime)] = []
        var count = 0
    }

    package static let patienceMilliseconds: Int64 = 30_000

    private static let local = TaskLocal<ConnectorWaits?>(wrappedValue: nil)

    private let runtime: EventRuntime
    private let state = Watched(State())

    package init(_ runtime: EventRuntime) { self.runtime = runtime }

    /// Those of the attempt that this task belongs to.
    package static var current: ConnectorWaits? { local.get() }

    /// Makes these the current ones for `body`, and for the tasks that it starts.
    package func collect(_ body: () async throws -> Void) async rethrows {
        try await Self.local.withValue(self) { try await body() }
    }

    /// Counts `body` as a wait of the current attempt.
    package static nonisolated(nonsending) func during<Value>(
        _ object: String, _ body: nonisolated(nonsending) () async throws -> Value
    ) async rethrows -> Value {
        let wait = current?.begin(object)
        defer { wait?.end() }
        return try await body()
    }

    /// - Parameters:
    ///   - object: the words after "waits for".
    ///   - isOverdue: true if the caller has measured the time itself.
    package func begin(_ object: String, isOverdue: Bool = false) -> Wait {
        let due = runtime.now.adding(milliseconds: isOverdue ? 0 : Self.patienceMilliseconds)
        let id = state.update { state in
            state.count += 1
            state.open.append((state.count, object, due))
            return state.count
        }
        return Wait(waits: self, id: id)
    }

    /// A sentence about the newest overdue wait. An older one mostly encloses it, and knows less.
    package var stall: String? {
        let now = runtime.now
        return state.value.open.last { $0.due <= now }.map {
            "it is stalled, and waits for \($0.object)"
        }
    }
}

/// One overdue wait at a time, for a caller that measures the time itself. Callable from any thread.
package final class ConnectorStall: Sendable {
    private let waits = ConnectorWaits.current
    private let shown = Watched<ConnectorWaits.Wait?>(nil)

    /// It belongs to the current attempt.
    package init() {}

    deinit { show(nil) }

    /// - Parameter object: the words after "waits for", or nil when the stall is over.
    package func show(_ object: String?) {
        let new = object.flatMap { waits?.begin($0, isOverdue: true) }
        shown.update { exchange(&$0, with: new) }?.end()
    }
}
