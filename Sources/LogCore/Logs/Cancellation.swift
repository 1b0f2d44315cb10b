internal import Synchronization

/// Tells a long call that blocks that the task which waits for it was cancelled.
final class Cancellation: Sendable {
    private let isRequested = Atomic(false)

    /// Runs `body` on a thread of its own, because it may take hours.
    ///
    /// - Throws: `CancellationError` if `check` has ended it.
    static func run<Success: Sendable>(
        _ body: @escaping @Sendable (Cancellation) throws -> Success
    ) async throws -> Success {
        try Task.checkCancellation()
        let cancellation = Cancellation()
        do {
            return try await withTaskCancellationHandler {
                try await DiskQueue(width: 1).run { try body(cancellation) }
            } onCancel: {
                cancellation.isRequested.store(true, ordering: .relaxed)
            }
        } catch LogStoreError.closed where Task.isCancelled {
            throw CancellationError()
        }
    }

    /// - Throws: `closed` once the task is cancelled, so the call cleans up as it does after any failure.
    func check() throws(LogStoreError) {
        if isRequested.load(ordering: .relaxed) { throw .closed }
    }
}
