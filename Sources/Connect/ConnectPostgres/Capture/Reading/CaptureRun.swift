internal import ApusConnectData
internal import ApusEvents
internal import ApusJSONText
internal import ApusPrimitives

/// One run of capture on its two connections. Used by one task.
///
/// States: *preparing*, when it checks the server, the slot and the publication, or creates them; *copying*; *streaming*.
/// While streaming it reviews the tables, and goes back to copying for new ones. It holds the slot in both states.
///
/// Its `StreamKeeper` confirms committed positions, which also keeps the stream alive while a copy or a send takes long.
final class CaptureRun {
    private static let readBytes = 256 << 10

    private let server: CaptureServer
    private let slot: CaptureSlot
    private let publication: CapturePublication
    private let progress: CaptureProgress

    private var settings: CaptureSettings { server.settings }
    private var context: any ConnectorContext { progress.context }
    private var runtime: EventRuntime { context.host.runtime }

    init(_ server: CaptureServer, stream: PostgresConnection, _ progress: CaptureProgress) {
        self.server = server
        self.progress = progress
        slot = CaptureSlot(server: server, stream: stream)
        publication = CapturePublication(server: server, warnings: progress.warnings)
    }

    /// Runs until it fails or is cancelled.
    ///
    /// - Parameter hasClaim: whether an earlier run was about to create the slot, and has left no position.
    nonisolated(nonsending) func run(after stored: CapturePosition?, hasClaim: Bool) async throws {
        let identity = try await slot.identify(continuing: stored)
        let confirmed = try await slot.check(continuing: stored?.lsn, hasClaim: hasClaim)
        let findings = try await publication.review(
            continuing: stored, hasSlot: confirmed != nil, hasClaim: hasClaim)
        if stored == nil, settings.snapshotMode.copies {
            try CapturePublication.refuse(
                findings.orders.compactMap { $0.obstacle(role: server.role) })
        }
        progress.position = stored ?? CapturePosition(lsn: confirmed ?? 0)
        progress.position.system = identity.system
        progress.position.timeline = identity.timeline
        progress.position.publication = findings.id
        progress.hidesGenerated = findings.isOwn
        if settings.snapshotMode == .always || stored == nil && settings.snapshotMode.copies {
            progress.position.tables = CopiedTables()
        }
        let orders = progress.adopt(
            findings, role: server.role, isFirst: stored == nil || settings.snapshotMode == .always)
        var firstCopy: TableCopy?
        if confirmed == nil {
            let (lsn, snapshot) = try await createSlot()
            progress.position.lsn = lsn
            // From here on, a new partition of a published table needs no copy.
            let later = try await publication.review(continuing: progress.position, hasSlot: true)
            _ = progress.adopt(later, role: server.role)
            if !orders.isEmpty {
                firstCopy = try await TableCopy(server, progress, snapshot: snapshot)
            }
        } else if stored == nil {
            context.warn(
                "the replication slot \(settings.slot) exists already, and is read from where it is; no other connector "
                    + "may use it")
        }
        try await slot.beginStream(at: progress.position.lsn)
        let keeper = StreamKeeper(slot, context.host)
        let tasks = [
            runtime.task { [committed = progress.output.committed] in
                try await keeper.keepConfirming(committed)
            }, runtime.task { try await keeper.yieldToShutdown() },
        ]
        defer { for task in tasks { task.cancel() } }
        try await progress.send()
        try await firstCopy?.run(orders)
        // Without a position, a stop would make the next start the first one again, and repeat the copy.
        if stored == nil { try await progress.commit() }
        try await stream(keeper)
    }

    private nonisolated(nonsending) func stream(_ keeper: StreamKeeper) async throws {
        context.inform("streams changes from \(CaptureLSN.text(progress.position.lsn))")
        context.noteRetained(bytes: try await server.retainedBytes() ?? 0)
        let changes = ChangeStream(server, progress)
        let snapshot = IncrementalSnapshot(server, progress)
        let heartbeat = CaptureHeartbeat(server, progress)
        var awaited = AwaitedCopies()
        var lastReview = runtime.now
        var pause: Int64 = 500
        var hasNews = true
        while true {
            keeper.noteRead()
            let patience: Int64 = snapshot.hasWork && changes.isBetweenTransactions ? 0 : 100
            let copied = try await slot.stream.perform {
                try $0.readCopy(upTo: Self.readBytes, withinMilliseconds: patience)
            }
            // Whatever changes the catalog also moves the log, of which the server tells.
            if try await changes.handle(copied.messages) { hasNews = true }
            if copied.hasEnded { throw PostgresError(message: "the server has ended the stream") }
            try await heartbeat.beatIfDue()
            // A backlog of changes goes first.
            if snapshot.hasWork, changes.isBetweenTransactions,
                copied.messages.reduce(0, { $0 + $1.count }) < Self.readBytes
            {
                try await snapshot.readChunk(after: changes.latestTransactions)
            }
            let start = runtime.now
            guard start.milliseconds(since: lastReview) >= (hasNews ? pause : max(pause, 10_000))
            else { continue }
            let findings = try await publication.review(
                continuing: progress.position, hasSlot: true)
            context.noteRetained(bytes: try await server.retainedBytes() ?? 0)
            // Reviews take about a fiftieth of the time, however many tables there are.
            pause = min(max(runtime.now.milliseconds(since: start) * 50, 500), 30_000)
            let known = progress.position.offsets(prefix: settings.prefix)
            let orders = progress.adopt(findings, role: server.role)
            if progress.position.offsets(prefix: settings.prefix) != known {
                try await progress.send()
            }
            let due = try await awaited.due(
                of: orders, at: progress.position.lsn, on: server.connection, context)
            if !due.isEmpty { try await TableCopy(server, progress, snapshot: nil).run(due) }
            lastReview = runtime.now
            hasNews = !orders.isEmpty
        }
    }

    /// Notes that the slot is this connector's before it exists. A run that is killed before its first position would
    /// otherwise leave a slot that seems to be another's.
    private nonisolated(nonsending) func createSlot() async throws -> (lsn: Int64, snapshot: String)
    {
        try await commitClaim(true)
        context.inform(
            "creates the replication slot \(settings.slot), which waits for open transactions")
        do {
            return try await slot.create()
        } catch let error as PostgresError {
            // The server has refused, so a slot of that name will be somebody else's.
            if !error.code.isEmpty { try await commitClaim(false) }
            // Another connector may have created it just now.
            throw ConnectError(
                error.isOutage || error.code == "42710" ? .outage : .failure,
                "cannot create the replication slot \(settings.slot): \(error)")
        }
    }

    private nonisolated(nonsending) func commitClaim(_ isClaimed: Bool) async throws {
        var offsets = SourceOffsets()
        let claim = CapturePosition.claim(of: settings.slot)
        if isClaimed { offsets[claim] = [:] }
        try await progress.commit(upTo: offsets)
    }
}
