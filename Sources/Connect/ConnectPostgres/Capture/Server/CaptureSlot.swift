internal import ApusConnectData

/// The replication slot, and the checks that the stream goes on from a position without a gap.
///
/// The server itself checks none of that. It starts a stream at the later of the slot's position and the one asked for.
struct CaptureSlot: Sendable {
    let server: CaptureServer
    /// The connection for replication.
    let stream: PostgresConnection

    private var settings: CaptureSettings { server.settings }
    private var title: String { "the replication slot \(settings.slot)" }

    /// Returns the server's identity. Throws unless its history has the position.
    func identify(continuing position: CapturePosition?) async throws -> (
        system: String, timeline: Int64
    ) {
        let row = try await stream.catalogRow("IDENTIFY_SYSTEM")
        let identity = (system: row.text("systemid"), timeline: row.number("timeline"))
        guard let position else { return identity }
        let address = settings.login.address
        if let system = position.system, system != identity.system {
            throw settings.gap(
                "\(address) is another database system than the connector has read so far; if that is a mistake, "
                    + "correct database.hostname", slot: .missing)
        }
        var end = CaptureLSN.parse(row.text("xlogpos"))
        if let timeline = position.timeline, timeline != identity.timeline {
            end =
                timeline < identity.timeline
                ? try await self.end(of: timeline, before: identity.timeline) : nil
        }
        let reached = position.partial?.commit ?? position.lsn
        guard let end, position.partial == nil ? reached <= end : reached < end else {
            throw settings.gap(
                "the history of \(address) does not have the connector's position \(CaptureLSN.text(reached)): it was "
                    + "restored from a backup, or is a standby that was promoted while it lagged, so the topics may "
                    + "have changes that it lacks",
                slot: try await describe() == nil ? .missing : .useful)
        }
        return identity
    }

    /// Where the current timeline's history leaves an earlier one; nil if it does not come from that one.
    private func end(of timeline: Int64, before current: Int64) async throws -> Int64? {
        let history = try await stream.catalogRow("TIMELINE_HISTORY \(current)").text("content")
        let lines = history.split(separator: "\n").map { $0.split(separator: "\t") }
        return lines.first { $0.count > 1 && Int64($0[0]) == timeline }.flatMap {
            CaptureLSN.parse($0[1])
        }
    }

    /// Returns the slot's position, or nil if there is neither a slot nor a position of the connector.
    ///
    /// - Parameter isHeld: whether this connector's stream has begun.
    @discardableResult func check(
        continuing lsn: Int64?, isHeld: Bool = false, hasClaim: Bool = false
    ) async throws
        -> Int64?
    {
        guard let slot = try await describe() else {
            guard lsn != nil else { return nil }
            throw settings.gap(
                "\(title) is gone, and with it the changes since the connector stopped: it was dropped, slot.name "
                    + "has changed, or a failover has not kept it", slot: .missing)
        }
        let remedy = "give this connector a slot.name of its own"
        guard slot.flag("here"), slot["plugin"] == "pgoutput" else {
            throw ConnectError(
                .failure,
                "\(title) is for another database or another plug-in than pgoutput; \(remedy), or, if nothing needs "
                    + "the slot, run \(settings.slotRemoval)")
        }
        if slot["status"] == "lost" || slot["invalidation"] != nil {
            throw settings.gap(
                "the server has invalidated \(title), and removed changes that the connector has not read; see "
                    + "max_slot_wal_keep_size", slot: .useless)
        }
        guard let confirmed = CaptureLSN.parse(slot.text("confirmed_flush_lsn")) else {
            throw ConnectError(
                .outage, "\(title) is still being created, which waits for open transactions")
        }
        if !isHeld, let process = slot["active_pid"] {
            // If a new connector waited, it would take the slot at its owner's next restart, and discard their changes.
            guard lsn != nil || hasClaim else {
                throw ConnectError(
                    .failure, "\(title) is in use by the server's process \(process); \(remedy)")
            }
            throw ConnectError(
                .outage,
                "\(title) is in use by the server's process \(process). If that is left from an earlier run, the "
                    + "server ends it after wal_sender_timeout. If it serves another connector, \(remedy)"
            )
        }
        if let lsn, confirmed > lsn {
            throw settings.gap(
                "\(title) is at \(CaptureLSN.text(confirmed)), ahead of the connector's \(CaptureLSN.text(lsn)), so "
                    + "the changes between are lost: the cluster was restored from a backup, or the slot was created "
                    + "again. If instead another connector has the same slot.name, first \(remedy)",
                slot: .useful)
        }
        return confirmed
    }

    /// It waits for the transactions that are open. The snapshot can be imported until the stream begins.
    func create() async throws -> (lsn: Int64, snapshot: String) {
        let options =
            server.version >= 170_000
            ? "(SNAPSHOT 'export', FAILOVER \(settings.asksForFailover))" : "EXPORT_SNAPSHOT"
        let process = try await stream.catalogRow("SELECT pg_backend_pid() AS id").text("id")
        do {
            let row = try await stream.catalogRow(
                "CREATE_REPLICATION_SLOT \(PostgresName.quoted(settings.slot)) LOGICAL pgoutput \(options)"
            )
            guard let lsn = CaptureLSN.parse(row.text("consistent_point")) else {
                throw ConnectError(.failure, "the server has given no position for \(title)")
            }
            return (lsn, row.text("snapshot_name"))
        } catch let error as CancellationError {
            // The server would not notice that we have gone, and would leave a slot that nobody reads. We do not wait for
            // its response, so that a stop cannot hang.
            try? await server.connection.perform(isInterruptible: false) {
                try $0.send("SELECT pg_terminate_backend($1)", [process])
            }
            throw error
        }
    }

    /// From now on no other connector can use the slot.
    func beginStream(at lsn: Int64) async throws {
        let names = PostgresName.replicationLiteral(PostgresName.quoted(settings.publication))
        try await stream.run(
            "START_REPLICATION SLOT \(PostgresName.quoted(settings.slot)) LOGICAL \(CaptureLSN.text(lsn)) "
                + "(proto_version '1', publication_names \(names))")
        try await check(continuing: lsn, isHeld: true)
    }

    private func describe() async throws -> CatalogRow? {
        // Older servers lack the columns that are read through JSON.
        try await server.connection.catalogRows(
            """
            SELECT plugin, database = current_database() AS here, active_pid, confirmed_flush_lsn,
                to_jsonb(s) ->> 'wal_status' AS status,
                to_jsonb(s) ->> 'invalidation_reason' AS invalidation
            FROM pg_replication_slots s WHERE slot_name = $1
            """, settings.slot
        ).first
    }
}
