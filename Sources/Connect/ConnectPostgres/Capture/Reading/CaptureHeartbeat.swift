internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives

/// Writes Debezium's heartbeat records, and runs `heartbeat.action.query`. Used by one task.
///
/// No change depends on either, so a failure is only a warning.
final class CaptureHeartbeat {
    private let connection: PostgresConnection
    private let progress: CaptureProgress
    private var next: MonotonicTime

    init(_ server: CaptureServer, _ progress: CaptureProgress) {
        connection = server.connection
        self.progress = progress
        next = progress.context.host.runtime.now
    }

    nonisolated(nonsending) func beatIfDue() async throws {
        let runtime = progress.context.host.runtime
        guard let heartbeat = progress.settings.heartbeat, runtime.now >= next else { return }
        if let statement = heartbeat.statement { try await run(statement) }
        if let reason = try await progress.records.addHeartbeat(to: heartbeat.topic) {
            progress.warnings.warn("heartbeat records are left out: \(reason)")
        }
        try await progress.send()
        next = runtime.now.adding(milliseconds: heartbeat.milliseconds)
    }

    /// The stream waits meanwhile, so the statement gets little time.
    private nonisolated(nonsending) func run(_ statement: String) async throws {
        do {
            try await connection.run(
                """
                BEGIN; SET LOCAL search_path TO DEFAULT; SET LOCAL row_security TO DEFAULT; SET LOCAL lock_timeout = '100ms';
                SET LOCAL statement_timeout = '5s'
                """)
            try await connection.run(statement)
            try await connection.run("COMMIT")
        } catch let error as PostgresError where !error.code.isEmpty {
            try await connection.run("ROLLBACK")
            progress.warnings.warn("heartbeat.action.query has failed: \(error.message)")
        }
    }
}
