package import ApusMetrics
internal import ApusPrimitives
internal import ApusReplication
internal import LogCore

// What the package's `EventLog` needs from a node.

/// Something that lives as long as a node, and is closed before the node stops: its own client.
final class Companion: Sendable {
    typealias Closing = @Sendable () async -> Void

    private struct State {
        var value: (any Sendable)?
        var close: Closing?
        var isClosed = false
    }

    private let state = Guarded(State())

    deinit {
        if let close = state.withLock({ $0.close }) { Task { await close() } }
    }

    fileprivate func value(_ make: () -> (any Sendable, Closing)) -> (any Sendable)? {
        state.withLock { state in
            if state.value == nil, !state.isClosed { (state.value, state.close) = make() }
            return state.value
        }
    }

    func close() async {
        let close = state.withLock { state in
            state.isClosed = true
            return state.close.take()
        }
        await close?()
    }
}

extension Node {
    /// The node's one companion, which the first call creates. nil if the node had stopped before that.
    package func companion<Value: Sendable>(
        _: Value.Type, _ make: () -> (Value, close: @Sendable () async -> Void)
    ) -> Value? {
        companion.value {
            let (value, close) = make()
            return (value, close)
        } as? Value
    }

    package func partitionFigures() async throws -> PartitionFigures {
        let (view, id) = (try calls.broker.view.now, BrokerID(Int32(id)))
        return try await DiskQueue(width: 1).run { PartitionFigures(view, node: id) }
    }
}
