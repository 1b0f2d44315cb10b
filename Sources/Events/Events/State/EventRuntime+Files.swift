internal import LogCore

extension EventRuntime {
    package var temporaryDirectory: String { TemporaryState.parent(in: self) }

    /// Runs blocking calls on another thread, unless the runtime has an executor for them.
    package nonisolated(nonsending) func offloading<Success: Sendable>(
        _ body: @escaping @Sendable () throws -> Success
    ) async throws -> Success {
        executor == nil ? try await DiskQueue(width: 1).run(body) : try body()
    }
}
