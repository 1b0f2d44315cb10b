internal import ApusNetworking
internal import ApusPrimitives

/// Ends a start that is waiting, for example for other nodes.
///
/// Every wait of a start goes through `wait`. The waits of a stop do not, so the cleanup after an interrupted
/// start runs to its end.
package final class StartInterruption: Sendable {
    private struct State {
        var error: StartError?
        var hasEndedWait = false
        /// Ends the wait that is under way.
        var wake: (@Sendable () -> Void)?
    }

    private let state = Guarded(State())

    package init() {}

    /// Whether a wait has thrown, so that the start is cleaning up.
    package var hasEndedWait: Bool { state.withLock { $0.hasEndedWait } }

    /// Makes the current wait, and every later one, throw. The first error counts. From any thread.
    package func interrupt(with error: StartError) {
        state.withLock { $0.error = $0.error ?? error }
        wake()
    }

    /// Runs `begin` and blocks until the closure given to it is called.
    func wait(
        on network: any Network, for begin: (@escaping @Sendable () -> Void) -> Void
    ) throws(StartError) {
        let isOver = network.wait { done in
            let isInterrupted = state.withLock { state in
                if state.error == nil { state.wake = done }
                return state.error != nil
            }
            if isInterrupted { done() } else { begin { [self] in wake() } }
        }
        let error = state.withLock { state in
            state.hasEndedWait = state.error != nil
            return state.error
        }
        if let error { throw error }
        if !isOver { throw .cutShort }
    }

    private func wake() { state.withLock { $0.wake.take() }?() }
}
