/// Lets the round of a sink end with its commit although the run is cancelled. Callable from any task.
///
/// States: *between rounds*; *in a round*, from the first write until the commit. Once it is *stopping*, no round begins.
final class SinkRound: Sendable {
    /// A target that hangs does not hold up a stop for longer.
    private static let graceMilliseconds: Int64 = 3000

    private let state = Watched((isInRound: false, isStopping: false))

    func begin() throws {
        let hasBegun = state.update { state in
            state.isInRound = !state.isStopping
            return state.isInRound
        }
        if !hasBegun { throw CancellationError() }
    }

    func end() { state.update { $0.isInRound = false } }

    /// Runs `body` in a task of its own, to which a cancellation is passed on between rounds.
    func shield(_ runtime: EventRuntime, _ body: @escaping @Sendable () async throws -> Void)
        async throws
    {
        let working = runtime.task(body)
        try await withTaskCancellationHandler {
            try await working.value
        } onCancel: {
            state.update { $0.isStopping = true }
            let waiting = runtime.task { [state] in
                defer { working.cancel() }
                try await state.wait { $0.isInRound ? nil : () }
            }
            runtime.task {
                try? await runtime.sleep(milliseconds: Self.graceMilliseconds)
                waiting.cancel()
            }
        }
    }
}
