internal import ApusConnectData
internal import ApusPrimitives

/// Reads the rows of one table in the connection's transaction, with the columns that the stream has. Used by one task.
///
/// States: *locked*; *reading*, from `begin` until `next` returns nil. Leaving the savepoint `copying` gives up the lock,
/// so that only the table being read cannot be altered.
final class TableRows {
    static let ending = "ROLLBACK TO copying; RELEASE copying"
    /// The code of the error if the table stays locked.
    static let lockTimeout = "55P03"

    let table: CapturedTable
    /// The texts of the further columns in the row that `row` has read last.
    private(set) var further: [CapturedCell] = []
    private let connection: PostgresConnection
    private let store: String
    private let rowFilter: String?
    private var furtherCount = 0
    private var cells: [CapturedCell] = []
    private var hasEnded = false

    /// - Parameter patience: how many milliseconds it waits for the lock; 0 for no limit.
    nonisolated(nonsending) init(
        _ order: CopyOrder, _ server: CaptureServer, _ progress: CaptureProgress, patience: Int
    ) async throws {
        let store = order.store.name.quoted
        try await server.connection.run(
            "SAVEPOINT copying; SET LOCAL lock_timeout = \(patience); SELECT FROM ONLY \(store) LIMIT 0"
        )
        // A table that was rewritten after the snapshot would look empty in it.
        let unchanged = try await server.connection.catalogRows(
            "SELECT FROM pg_class WHERE oid = $1 AND oid = $2::regclass AND relfilenode = pg_relation_filenode(oid)",
            "\(order.store.id)", store)
        if unchanged.isEmpty {
            throw PostgresError(message: "it has been rewritten since the copy began")
        }
        var filter: String?
        if let entry = order.filterEntry {
            let rows = try await server.connection.catalogRows(
                "SELECT pg_get_expr(prqual, prrelid) AS filter FROM pg_publication_rel WHERE oid = $1",
                "\(entry)")
            guard let text = rows.first?["filter"] else {
                throw PostgresError(message: "its row filter has changed since the copy began")
            }
            filter = text
        }
        let catalog = progress.catalog(server)
        let shape = try await catalog.shape(of: catalog.relation(order))
        table = try CapturedTable(shape, progress.settings, progress.warnings)
        connection = server.connection
        rowFilter = filter
        self.store = store
    }

    /// - Parameters:
    ///   - further: expressions to read beside the columns.
    ///   - conditions: they may come from a signal.
    ///   - ending: the clauses after `WHERE`.
    nonisolated(nonsending) func begin(
        further: [String] = [], where conditions: [String] = [], ending: String = ""
    ) async throws {
        let used = table.usedColumns
        let columns = table.shape.columns.enumerated().map {
            used.contains($0) ? PostgresName.quoted($1.name) : "NULL"
        }
        let all = ["true", rowFilter].compactMap(\.self) + conditions
        let query =
            "SELECT \((columns + further).joined(separator: ", ")) FROM ONLY \(store) "
            + "WHERE \(all.map { "(\($0)\n)" }.joined(separator: " AND ")) \(ending)"
        // What the server takes as one query cannot close the bracket of COPY, or begin another statement.
        if !conditions.isEmpty { try await connection.perform { try $0.prepare(query, as: "") } }
        furtherCount = further.count
        try await connection.run("COPY (\(query)) TO STDOUT")
    }

    /// Some lines for `row`, or nil after the last.
    nonisolated(nonsending) func next() async throws -> [Bytes]? {
        if hasEnded { return nil }
        let copied = try await connection.perform {
            try $0.readCopy(upTo: 256 << 10, withinMilliseconds: 1000)
        }
        hasEnded = copied.hasEnded
        return copied.messages
    }

    func row(_ line: Bytes) throws -> CapturedTable.Row {
        if table.shape.columns.count + furtherCount > 0 {
            CapturedCell.split(copied: line, into: &cells)
        }
        if furtherCount > 0 {
            further = Array(cells.suffix(furtherCount))
            cells.removeLast(further.count)
        }
        return try table.row(cells)
    }
}
