internal import ApusPrimitives
internal import ApusWireProtocol

extension Cluster {
    /// Repeats `attempt` within the time limit while its error is retriable, or a topic that was just
    /// created is not known everywhere.
    package nonisolated func untilSettled<Value>(_ attempt: () async throws -> Value) async throws
        -> Value
    {
        let deadline = deadline
        while true {
            do { return try await attempt() } catch let error as ClientError {
                guard error.isMissing || error.code?.isRetriable == true,
                    clock.monotonic() < deadline
                else { throw error }
            }
            try Task.checkCancellation()
            await pause(milliseconds: 50)
        }
    }
}
