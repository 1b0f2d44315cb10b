internal import ApusConnectData
internal import ApusPrimitives

/// The tables that the settings choose, as the catalog has them now.
struct CaptureChoice {
    struct Table {
        let id: UInt32
        let name: CapturedName
        let isPartitioned: Bool
        /// The table that it is a partition of, or 0.
        let parent: UInt32
        /// The transaction that made it a partition, or 0.
        let attachment: UInt32
        let isLogged: Bool
        /// Without a replica identity, the server refuses to update or delete a published table's rows.
        let hasIdentity: Bool
        let isReadable: Bool
        let hidesRows: Bool
    }

    /// A table under whose name changes are published, with the tables that store its rows.
    struct Target {
        let table: Table
        var stores: [Table] = []
    }

    let all: [Table]
    /// In the order of their names.
    let targets: [Target]
    /// The partitioned tables that are chosen, while none of their partitions is.
    let hollow: [Table]

    /// - Parameter viaRoot: whether a partition's changes come under the name of its highest chosen ancestor.
    init(_ server: CaptureServer, viaRoot: Bool) async throws {
        all = try await server.connection.catalogRows(
            """
            SELECT c.oid, nspname, relname, relkind = 'p' AS partitioned, relpersistence = 'p' AS logged,
                (SELECT inhparent FROM pg_inherits WHERE relispartition AND inhrelid = c.oid) AS parent,
                (SELECT xmin FROM pg_inherits WHERE relispartition AND inhrelid = c.oid) AS attachment,
                relreplident = 'f' OR EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisvalid AND indimmediate
                    AND (indisprimary AND relreplident = 'd' OR indisreplident AND relreplident = 'i')) AS identified,
                has_schema_privilege(n.oid, 'USAGE') AND has_any_column_privilege(c.oid, 'SELECT') AS readable,
                row_security_active(c.oid) AS hides
            FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
            WHERE relkind IN ('r', 'p') AND relpersistence <> 't' AND nspname NOT IN ('pg_catalog', 'information_schema')
            """
        ).map {
            Table(
                id: $0.id("oid"),
                name: CapturedName(schema: $0.text("nspname"), table: $0.text("relname")),
                isPartitioned: $0.flag("partitioned"), parent: $0.id("parent"),
                attachment: $0.id("attachment"), isLogged: $0.flag("logged"),
                hasIdentity: $0.flag("identified"), isReadable: $0.flag("readable"),
                hidesRows: $0.flag("hides"))
        }
        let byID = Dictionary(all.map { ($0.id, $0) }) { first, _ in first }
        let chosen = Set(all.filter { server.settings.chooses($0.name) }.map(\.id))
        var targets: [UInt32: Target] = [:]
        var uncovered: Set<UInt32> = []
        var covered: Set<UInt32> = []
        for table in all {
            let line = sequence(first: table) { byID[$0.parent] }.prefix(1000).filter {
                chosen.contains($0.id)
            }
            if viaRoot, let top = line.last {
                targets[top.id, default: Target(table: top)].stores +=
                    table.isPartitioned ? [] : [table]
            } else if !table.isPartitioned, chosen.contains(table.id) {
                targets[table.id] = Target(table: table, stores: [table])
                covered.formUnion(line.map(\.id))
            } else if !table.isPartitioned {
                uncovered.formUnion(line.map(\.id))
            }
        }
        self.targets = targets.values.sorted { "\($0.table.name)".exact < "\($1.table.name)".exact }
        hollow = all.filter { uncovered.contains($0.id) && !covered.contains($0.id) }
    }
}

/// The rows of one table that are to be copied.
struct CopyOrder {
    /// The table whose topic and columns the rows get.
    let target: CaptureChoice.Table
    /// That table, or one of its partitions.
    let store: CaptureChoice.Table
    /// As in `CopiedTables`.
    var entry: UInt32 = 0
    /// What the publication limits the table to.
    var columns: [String]?
    var rowFilter: String?

    /// Why it cannot be copied, and what to do.
    func obstacle(role: String) -> String? {
        if !store.isReadable {
            return
                "\(store.name) cannot be copied; run GRANT USAGE ON SCHEMA \(PostgresName.quoted(store.name.schema)) "
                + "TO \(role), and GRANT SELECT ON \(store.name.quoted) TO \(role)"
        }
        return store.hidesRows
            ? "row-level security would hide rows of \(store.name) from its copy; run ALTER ROLE \(role) BYPASSRLS"
            : nil
    }
}
