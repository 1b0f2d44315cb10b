// Whoever imports this module sees the log too.
internal import ApusConnectData
@_exported public import ApusEvents
internal import ApusPrimitives

extension EventLog {
    /// Runs one of Apus's connectors from the settings that Kafka Connect takes, such as `name` and `connector.class`.
    ///
    /// It retries outages for ever. Instances with the same name share the work. It returns only if a source has no more
    /// to send, or a sink has reached its stop point.
    ///
    /// - Parameters:
    ///   - stop: where a sink returns. A source ignores it.
    ///   - onMessage: gets sentences for the program's log, and whether each is a warning. Without it, warnings go to
    ///     the store's `onMessage` or the client's `events`.
    /// - Throws: `invalidArgument` with all settings that are wrong or not supported, `failed` if the connector has
    ///   stopped, or `CancellationError`.
    public func run(
        connector settings: [String: String], until stop: StopPoint = .cancelled,
        onMessage: (@Sendable (_ sentence: String, _ isWarning: Bool) -> Void)? = nil
    ) async throws {
        let host = ConnectHost(runtime: backend.runtime, variables: PosixProcess.variables())
        let given = ConnectSettings(settings.sorted { $0.key < $1.key }.map { ($0, $1) })
        do {
            let name = try ConnectorPlan.valid(given, host: host).name?.text ?? ""
            let run = ConnectorRun(name, on: self, host: host) { [backend] level, sentence in
                if let onMessage { return onMessage(sentence, level >= .warn) }
                if level >= .warn { backend.reportStall(sentence) }
            }
            try await run.run(given, until: stop)
        } catch let error as ConnectError {
            throw EventLogError(
                error.kind == .settings ? .invalidArgument : .failed, error.description)
        }
    }
}
