package import ApusConnectData

extension ConnectPlugin<any SourceTask> {
    package static var postgresCapture: [Self] {
        [
            Self("io.debezium.connector.postgresql.PostgresConnector") {
                CaptureTask(CaptureSettings($0))
            }
        ]
    }
}

/// Debezium's `PostgresConnector`. It opens and closes the connections of a `CaptureRun`.
private final class CaptureTask: SourceTask {
    private let settings: CaptureSettings

    init(_ settings: CaptureSettings) { self.settings = settings }

    var leftover: String? {
        settings.snapshotMode == .initialOnly
            ? nil
            : "if the replication slot \(settings.slot) exists, \(settings.login.address) keeps its log until the disk is "
                + "full; if no connector will use that slot again, run \(settings.slotRemoval), and DROP PUBLICATION "
                + "\(PostgresName.quoted(settings.publication)) unless something else uses it"
    }

    func check(_ offsets: SourceOffsets) throws {
        guard
            offsets.entries.allSatisfy({
                $0.partition == CapturePosition.partition(settings.prefix)
                    || $0.partition == CapturePosition.claim(of: settings.slot)
            })
        else {
            throw ConnectError(
                .settings, "the only partition is {\"server\":\"\(settings.prefix)\"}")
        }
        _ = try CapturePosition(offsets, prefix: settings.prefix)
    }

    func retainedBytes(_ host: ConnectHost) async throws -> Int64? {
        if settings.snapshotMode == .initialOnly { return nil }
        let connection = try await PostgresConnection(settings.login, host)
        do {
            let bytes = try await CaptureServer(connection, settings).retainedBytes()
            await connection.close()
            return bytes
        } catch {
            await connection.close()
            throw error
        }
    }

    func read(
        after offsets: SourceOffsets, into output: any SourceOutput, _ context: any ConnectorContext
    )
        async throws
    {
        let stored = try CapturePosition(offsets, prefix: settings.prefix)
        let progress = CaptureProgress(settings, output, context)
        for warning in settings.warnings { context.warn(warning) }
        var login = settings.login
        login.sendsLittle = true
        let connection = try await PostgresConnection(login, context.host)
        var stream: PostgresConnection?
        var failure: (any Error)?
        do {
            let server = try await CaptureServer(connection, settings)
            if settings.snapshotMode == .initialOnly {
                try await copyOnly(server, progress, after: stored)
            } else {
                let opened = try await server.connectForReplication(context.host)
                stream = opened
                try await CaptureRun(server, stream: opened, progress).run(
                    after: stored,
                    hasClaim: offsets[CapturePosition.claim(of: settings.slot)] != nil)
            }
        } catch { failure = error }
        // The stream's process would keep the slot until it notices that we have gone.
        if (failure as? PostgresError)?.isSilence == true { await stream?.endProcess() }
        await stream?.close()
        await connection.close()
        // Closing the stream interrupts a read that has just begun.
        if failure is CancellationError, !Task.isCancelled {
            throw ConnectError(.outage, "\(settings.login.address) is shutting down")
        }
        if let failure { throw (failure as? PostgresError).map(explained) ?? failure }
    }

    /// It needs neither a slot nor a publication.
    private func copyOnly(
        _ server: CaptureServer, _ progress: CaptureProgress, after stored: CapturePosition?
    )
        async throws
    {
        let choice = try await CaptureChoice(server, viaRoot: settings.publishesViaRoot)
        let orders = choice.targets.flatMap { target in
            target.stores.map { CopyOrder(target: target.table, store: $0) }
        }
        .filter {
            (stored?.tables?.entries[$0.store.id] ?? CopiedTables.uncopied) == CopiedTables.uncopied
        }
        let hollow = choice.hollow.map {
            "\($0.name) is partitioned; choose its partitions, or set publish.via.partition.root=true"
        }
        try CapturePublication.refuse(hollow + orders.compactMap { $0.obstacle(role: server.role) })
        progress.position = stored ?? progress.position
        try await TableCopy(server, progress, snapshot: nil).run(orders)
    }

    private func explained(_ error: PostgresError) -> ConnectError {
        // The stream has reached a change from before the publication.
        if error.code == "42704" {
            return settings.gap(
                "the slot \(settings.slot) is older than its publication: \(error)", slot: .useless)
        }
        // The catalog's functions fail if a table is dropped while they run.
        if error.code == "42P01"
            || error.code == "XX000" && error.message.hasPrefix("cache lookup failed")
        {
            return ConnectError(.outage, "a table has been dropped meanwhile: \(error)")
        }
        return error.connectError("cannot capture \(settings.login.address)")
    }
}
