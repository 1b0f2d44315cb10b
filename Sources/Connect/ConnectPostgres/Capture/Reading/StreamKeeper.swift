internal import ApusConnectData
internal import ApusEvents
internal import ApusJSONText
internal import ApusPrimitives

/// Looks after the stream's connection, also while its reader is busy with a copy or waits for a broker. Each of its two
/// loops runs in a task of its own.
final class StreamKeeper: Sendable {
    private static let confirmMilliseconds: Int64 = 250
    /// How long the stream may go unread before the server is watched.
    private static let absenceMilliseconds: Int64 = 2000

    private let slot: CaptureSlot
    private let host: ConnectHost
    private let lastRead: Watched<MonotonicTime>

    private var runtime: EventRuntime { host.runtime }

    init(_ slot: CaptureSlot, _ host: ConnectHost) {
        self.slot = slot
        self.host = host
        lastRead = Watched(host.runtime.now)
    }

    func noteRead() { lastRead.update { [now = runtime.now] in $0 = now } }

    /// Confirms committed positions. It ends with the connection, whose reader gets the error too.
    func keepConfirming(_ committed: @Sendable () -> SourceOffsets?) async throws {
        let partition = CapturePosition.partition(slot.server.settings.prefix)
        var last: (lsn: Int64, time: MonotonicTime)?
        while true {
            let lsn = committed()?[partition]?["lsn"]?.int64 ?? 0
            if last.map({ $0.lsn != lsn || runtime.now.milliseconds(since: $0.time) >= 1000 })
                != false
            {
                let status = ReplicationMessage.status(
                    confirming: lsn, wallMilliseconds: runtime.wallTime)
                try await slot.stream.perform(isInterruptible: false) { try $0.writeCopy(status) }
                last = (lsn, runtime.now)
            }
            try await runtime.sleep(milliseconds: Self.confirmMilliseconds)
        }
    }

    /// Closes the stream if the server shuts down while nobody reads it.
    ///
    /// Such a server waits until all that it has sent is confirmed, which may be never. It ends ordinary connections first,
    /// and refuses new ones.
    func yieldToShutdown() async throws {
        while true {
            try await runtime.sleep(milliseconds: 500)
            if isUnread, try await isShuttingDown() { return await slot.stream.close() }
        }
    }

    private var isUnread: Bool {
        runtime.now.milliseconds(since: lastRead.value) >= Self.absenceMilliseconds
    }

    /// Holds a connection for as long as the stream is unread. If that is lost, the next call asks why.
    private func isShuttingDown() async throws -> Bool {
        let probe: PostgresConnection
        do { probe = try await PostgresConnection(slot.server.connection.login, host) } catch let
            error
            as ConnectError
        {
            // libpq gives no code for a refused login, and the server's words depend on its language.
            if error.description.contains("shutting down") { return true }
            try await runtime.sleep(milliseconds: 5000)
            return false
        }
        var code = ""
        do {
            while isUnread { try await probe.run("SELECT pg_sleep(1)") }
        } catch { code = (error as? PostgresError)?.code ?? "" }
        await probe.close()
        return code == "57P01"
    }
}
