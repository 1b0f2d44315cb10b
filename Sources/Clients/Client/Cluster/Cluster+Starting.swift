internal import ApusNetworking
internal import ApusPrimitives

// A program may start before its brokers. The machines of producers, consumers and transactions retry
// an error that `mayBeStarting`. Work that begins with administration calls `awaitStart` first.

extension Cluster {
    /// Returns when a broker has responded, now or earlier. Throws the last failure as a `KafkaError`.
    ///
    /// - Parameter timeout: nil for the time limit of an operation.
    package nonisolated(nonsending) func awaitStart(within timeout: Duration? = nil) async throws {
        guard configuration.waitsForStart, await !brokers.wasAnyReached else { return }
        let deadline = timeout.map { clock.monotonic().adding($0) } ?? deadline
        var pauses = RetryPauses()
        do {
            while true {
                do {
                    // Each attempt has its full time, so that the last error names the real cause.
                    _ = try await anyConnection(by: self.deadline)
                    return
                } catch let error as ClientError where error.mayBeStarting {
                    let left = deadline.milliseconds(since: clock.monotonic())
                    guard left > 0 else { throw error }
                    try await timers.sleep(milliseconds: min(next(of: &pauses), left))
                }
            }
        } catch {
            // The caller's own request retries such an error.
            if (error as? ClientError)?.isRetriable != true { throw KafkaError.wrapping(error) }
        }
    }

    /// Whether a failure to connect may end when a broker has started. A proxy in front of that broker
    /// takes the connection and hangs up, but no amount of waiting mends a refusal by TLS.
    static func isExpectedOfStartingBroker(_ error: any Error) -> Bool {
        guard let error = error as? ClientError else { return error is NetworkError }
        guard case .connectionLost(_, let reason) = error else { return error.isRetriable }
        let words = reason.split(whereSeparator: { !$0.isLetter })
        return !words.contains { ["certificate", "alert", "version"].contains($0) }
    }
}
