internal import ApusConnectData
internal import ApusEvents
internal import ApusJSONText
internal import ApusPrimitives

/// One run of capture on its two connections. Used by one task.
///
/// States: *preparing*, when it checks the server, the slot and the publication, or creates them; *copying*; *streaming*.
/// While streaming it reviews the tables, and goes back to copying for new ones. It holds the slot in both states.
///
/// A task of its own confirms committed positions, which also keeps the stream alive while a copy or a send takes long.
final class CaptureRun {
    private static let confirmMilliseconds: Int64 = 250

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
        if settings.snapshotMode == .always || stored == nil && settings.snapshotMode.copies {
            progress.position.tables = CopiedTables()
        }
        let orders = uncopied(findings.orders)
        var firstCopy: TableCopy?
        if confirmed == nil {
            let (lsn, snapshot) = try await createSlot()
            progress.position.lsn = lsn
            if !orders.isEmpty {
                firstCopy = try await TableCopy(server, progress, snapshot: snapshot)
            }
        } else if stored == nil {
            context.warn(
                "the replication slot \(settings.slot) exists already, and is read from where it is; no other connector "
                    + "may use it")
        }
        try await slot.beginStream(at: progress.position.lsn)
        let confirming = runtime.task { [slot, runtime, committed = progress.output.committed] in
            try await Self.keepConfirming(committed, slot, runtime)
        }
        defer { confirming.cancel() }
        try await progress.send()
        try await firstCopy?.run(orders)
        try await stream()
    }

    private nonisolated(nonsending) func stream() async throws {
        context.inform("streams changes from \(CaptureLSN.text(progress.position.lsn))")
        context.noteRetained(bytes: try await slot.retainedBytes())
        let changes = ChangeStream(server, progress)
        var awaited = AwaitedCopies()
        var lastReview = runtime.now
        var pause: Int64 = 500
        var hasNews = true
        while true {
            let copied = try await slot.stream.perform {
                try $0.readCopy(upTo: 256 << 10, withinMilliseconds: 100)
            }
            try await changes.handle(copied.messages)
            if copied.hasEnded { throw PostgresError(message: "the server has ended the stream") }
            // Whatever changes the catalog also moves the log, of which the server tells.
            hasNews = hasNews || !copied.messages.isEmpty
            let start = runtime.now
            guard start.milliseconds(since: lastReview) >= (hasNews ? pause : max(pause, 10_000))
            else { continue }
            let findings = try await publication.review(
                continuing: progress.position, hasSlot: true)
            context.noteRetained(bytes: try await slot.retainedBytes())
            // Reviews take about a fiftieth of the time, however many tables there are.
            pause = min(max(runtime.now.milliseconds(since: start) * 50, 500), 30_000)
            let known = progress.position.tables?.text
            let orders = uncopied(findings.orders)
            if progress.position.tables?.text != known { try await progress.send() }
            let due = try await awaited.due(
                of: orders, at: progress.position.lsn, on: server.connection, context)
            if !due.isEmpty { try await TableCopy(server, progress, snapshot: nil).run(due) }
            lastReview = runtime.now
            hasNews = due.count < orders.count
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
        try await progress.output.send(upTo: offsets)
        while (progress.output.committed()?[claim] != nil) != isClaimed {
            try await runtime.sleep(milliseconds: 10)
        }
    }

    /// Returns the tables to copy now. The position forgets those that are no longer captured.
    private func uncopied(_ published: [CopyOrder]) -> [CopyOrder] {
        progress.published = published
        var entries: [UInt32: UInt32] = [:]
        var orders: [CopyOrder] = []
        for order in published {
            if !order.store.isLogged {
                progress.warnings.warn(
                    "\(order.store.name) is not captured, because it is unlogged")
                continue
            }
            if let entry = progress.position.tables?.entries[order.store.id], entry != order.entry {
                progress.warnings.warn(
                    "\(order.target.name) has been out of the publication, so its topic may lack deletions"
                )
            }
            if progress.position.tables.map({ $0.entries[order.store.id] == order.entry }) != false
            {
                entries[order.store.id] = order.entry
            } else if !settings.snapshotMode.copies {
                entries[order.store.id] = order.entry
                context.warn(
                    "\(order.store.name) is captured from now on; snapshot.mode leaves out the rows that it has"
                )
            } else if let obstacle = order.obstacle(role: server.role) {
                progress.warnings.warn(obstacle)
            } else {
                orders.append(order)
            }
        }
        if entries != progress.position.tables?.entries {
            progress.position.tables = CopiedTables(entries)
        }
        return orders
    }

    /// It ends with the connection, whose reader gets the error too.
    private static func keepConfirming(
        _ committed: @Sendable () -> SourceOffsets?, _ slot: CaptureSlot, _ runtime: EventRuntime
    ) async throws {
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
            try await runtime.sleep(milliseconds: confirmMilliseconds)
        }
    }
}
