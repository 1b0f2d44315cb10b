internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives

/// Copies tables in one snapshot, and notes each in the position when all its rows are added. Used by one task.
///
/// In the slot's own snapshot, the stream goes on exactly where the copy ends. In a later one, the stream repeats changes
/// that the copy already has, and each key still ends with its row's last state.
///
/// Bound: one read of rows. The last row is held back, because its record says whether more follow.
final class TableCopy {
    private struct Held {
        let table: CapturedTable
        let row: CapturedTable.Row
        let target: UInt32
        let isFirstOfTable: Bool
    }

    private let server: CaptureServer
    private let progress: CaptureProgress
    /// Whether the stream, or an interrupted copy, may have some of the same rows.
    private let mayRepeat: Bool
    private var source = ChangeSource()
    private var held: Held?
    /// The tables that have no row left to add but the held one.
    private var ended: [CopyOrder] = []
    /// Those that are complete, but not yet in the position.
    private var complete: [CopyOrder] = []
    private var count = 0

    /// Begins the transaction, in an exported snapshot or else in a new one.
    nonisolated(nonsending) init(
        _ server: CaptureServer, _ progress: CaptureProgress, snapshot: String?
    ) async throws {
        self.server = server
        self.progress = progress
        mayRepeat = snapshot == nil && progress.settings.snapshotMode != .initialOnly
        let adoption =
            snapshot.map { "SET TRANSACTION SNAPSHOT \(PostgresName.replicationLiteral($0));" }
            ?? ""
        let row = try await server.connection.catalogRow(
            """
            BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; \(adoption)
            SELECT txid_snapshot_xmax(txid_current_snapshot()) % 4294967296 AS transaction
            """)
        source.transaction = row.number("transaction")
        source.micros = progress.context.host.runtime.wallTime &* 1000
        source.lsn = progress.position.lsn
    }

    /// Ends the transaction. A table that stays locked is left for a later copy.
    nonisolated(nonsending) func run(_ orders: [CopyOrder]) async throws {
        let names = orders.prefix(5).map { "\($0.store.name)" }.joined(separator: ", ")
        progress.context.inform(
            "copies \(orders.count.counted("table")): \(names)\(orders.count > 5 ? ", …" : "")")
        for order in orders {
            do {
                try await copy(order)
            } catch let error as PostgresError where error.code == TableRows.lockTimeout {
                try await server.connection.run(TableRows.ending)
                progress.warnings.warn(
                    "\(order.store.name) is locked, and is copied once it is free")
                continue
            } catch let error as PostgresError {
                // The tables before it need not be copied again.
                try await release(before: order.target.id)
                try await send()
                // The next attempt finds a table or a column that has been dropped or renamed meanwhile.
                let mayPass = error.isOutage || ["42P01", "42703", "3F000"].contains(error.code)
                throw ConnectError(
                    mayPass ? .outage : .failure, "cannot copy \(order.store.name): \(error)")
            }
            ended.append(order)
        }
        try await release(before: nil)
        try await send()
        try await server.connection.run("COMMIT")
        progress.context.inform("has copied \(count.counted("row"))")
    }

    private nonisolated(nonsending) func copy(_ order: CopyOrder) async throws {
        // The stream waits meanwhile, but a table that misses the slot's snapshot may have some rows twice.
        let patience = mayRepeat ? 200 : progress.settings.snapshotMode == .initialOnly ? 0 : 10_000
        let rows = try await TableRows(order, server, progress, patience: patience)
        if mayRepeat, rows.table.keySchema == nil {
            progress.warnings.warn(
                "\(order.target.name) is copied after its stream began, so its topic may have some rows twice, and "
                    + "it has no key to tell which")
        }
        try await rows.begin()
        while let lines = try await rows.next() {
            for line in lines {
                let isFirst = held?.target != order.target.id
                try await release(before: order.target.id)
                held = Held(
                    table: rows.table, row: try rows.row(line), target: order.target.id,
                    isFirstOfTable: isFirst)
                if progress.output.isFull { try await send() }
            }
        }
        try await server.connection.run(TableRows.ending)
    }

    /// Adds the held row.
    ///
    /// - Parameter next: the table of the row after it, if there is one.
    private nonisolated(nonsending) func release(before next: UInt32?) async throws {
        if let held = held.take() {
            source.snapshot =
                next == nil
                ? "last"
                : count == 0
                    ? "first"
                    : next != held.target
                        ? "last_in_data_collection"
                        : held.isFirstOfTable ? "first_in_data_collection" : "true"
            try await progress.records.add(.read, held.table, after: held.row, source)
            count += 1
        }
        if !ended.isEmpty { complete += exchange(&ended, with: []) }
    }

    private nonisolated(nonsending) func send() async throws {
        if !complete.isEmpty {
            var entries = progress.position.tables?.entries ?? [:]
            for order in exchange(&complete, with: []) { entries[order.store.id] = order.entry }
            progress.position.tables = CopiedTables(entries)
        }
        try await progress.send()
    }
}
