internal import ApusConnectData

/// Decides when a table can be copied outside the slot's own snapshot. Used by one task.
///
/// What was written while the table was not published is not in the stream, so the copy must have it. And the stream's
/// changes from before then must not follow the copy, because the later ones would never come.
///
/// States of a table: it waits for the transactions that were writing to it when it was found; then it waits until the
/// stream has reached where the log ended after them; then it is due, unless it is locked. A new entry in the publication
/// starts that over.
struct AwaitedCopies {
    private struct Wait {
        let entry: UInt32
        var writers: Set<String>
        var lsn: Int64?
    }

    private var waits: [UInt32: Wait] = [:]

    /// Returns those of the uncopied tables that are due, now that the stream is at `lsn`.
    nonisolated(nonsending) mutating func due(
        of orders: [CopyOrder], at lsn: Int64, on connection: PostgresConnection,
        _ context: any ConnectorContext
    ) async throws -> [CopyOrder] {
        let earlier = waits
        waits = [:]
        if orders.isEmpty { return [] }
        let locks = try await connection.locks(on: orders.map(\.store.id))
        let writing = locks.filter { $0["mode"] == "RowExclusiveLock" && $0.flag("granted") }
        let locksByTable = Dictionary(grouping: writing) { $0.number("relation") }
        let locked = Set(
            locks.filter { $0["mode"] == "AccessExclusiveLock" }.map { $0.id("relation") })
        let end = try await connection.catalogRow("SELECT pg_current_wal_flush_lsn() AS lsn")
        var hasNewWriters = false
        var due: [CopyOrder] = []
        for order in orders {
            let id = order.store.id
            let writers = Set(locksByTable[Int64(id)]?.map { $0.text("virtualtransaction") } ?? [])
            var wait = Wait(entry: order.entry, writers: writers)
            if let known = earlier[id], known.entry == order.entry {
                wait.writers.formIntersection(known.writers)
                wait.lsn = known.lsn
            } else if !writers.isEmpty {
                hasNewWriters = true
            }
            if wait.writers.isEmpty, wait.lsn == nil {
                wait.lsn = CaptureLSN.parse(end.text("lsn"))
            }
            if let goal = wait.lsn, lsn >= goal, !locked.contains(id) {
                due.append(order)
            } else {
                waits[id] = wait
            }
        }
        if hasNewWriters {
            context.inform("waits for open transactions before it copies tables")
        } else if earlier.isEmpty, !waits.isEmpty {
            context.inform("reads the changes so far before it copies tables")
        }
        return due
    }
}
