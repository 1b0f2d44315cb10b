internal import ApusConnectData
internal import ApusPrimitives

/// What a publication covers, beside the tables that the settings choose.
///
/// It is worked out from the catalog, because the view `pg_publication_tables` waits for each table that is locked.
struct PublishedTables {
    let choice: CaptureChoice
    let viaRoot: Bool
    let sendsGenerated: Bool
    /// The tables that the publication names, alone or by schema, each with the ID of its oldest entry.
    let entries: [UInt32: UInt32]
    /// The entries of those that it names alone and not by schema.
    let single: [UInt32: CatalogRow]
    private let coversAll: Bool
    private let version: Int64

    /// The tables are read after the entries. So a partition that they lack was created after its parent was published.
    init(_ server: CaptureServer, _ publication: CatalogRow) async throws {
        version = server.version
        viaRoot = publication.flag("via_root")
        sendsGenerated = publication["generated"] == "s"
        coversAll = publication.flag("puballtables")
        let newer = """
            SELECT prrelid, oid, true AS single, prqual IS NOT NULL AS filtered,
                (SELECT array_agg(attname) FROM pg_attribute WHERE attrelid = prrelid AND attnum = ANY (prattrs)) AS columns
            FROM pg_publication_rel WHERE prpubid = $1
            UNION ALL SELECT c.oid, n.oid, false, false, NULL FROM pg_publication_namespace n
                JOIN pg_class c ON relnamespace = pnnspid WHERE pnpubid = $1 AND relkind IN ('r', 'p') ORDER BY oid
            """
        let older = "SELECT prrelid, oid, true AS single FROM pg_publication_rel WHERE prpubid = $1"
        let rows = try await server.connection.catalogRows(
            server.version >= 150_000 ? newer : older, publication.text("oid"))
        let byTable = Dictionary(grouping: rows) { $0.id("prrelid") }
        entries = byTable.mapValues { $0[0].id("oid") }
        single = byTable.compactMapValues { $0.count == 1 && $0[0].flag("single") ? $0[0] : nil }
        choice = try await CaptureChoice(server, viaRoot: publication.flag("via_root"))
    }

    /// The highest of the table and its ancestors that is published.
    func publisher(of table: CatalogTable) -> CatalogTable? {
        choice.line(of: table).last { coversAll || entries[$0.id] != nil }
    }

    func flaw(of table: CatalogTable) -> CatalogTable.Flaw? {
        table.flaw(version: version, sendsGenerated: sendsGenerated)
    }

    /// The chosen tables whose changes come under the names that are chosen.
    func orders() throws -> [CopyOrder] {
        var orders: [CopyOrder] = []
        for target in choice.targets where target.table.isLogged {
            let table = target.table
            guard let top = publisher(of: table), !viaRoot || top.id == table.id else { continue }
            let entry = entries[table.id]
            // A partition that is published through its parent leaves the publication while it is detached.
            let isInherited = table.isPartitioned || entry == nil && !coversAll
            let limits = single[table.id]
            let columns = try limits?.list("columns")
            for store in target.stores {
                let line = choice.line(of: store)
                let origins = zip(line, line.dropFirst()).prefix { $0.0.hasAlwaysBeenPartition }
                orders.append(
                    CopyOrder(
                        target: table, store: store,
                        entry: (entry ?? 0) &+ (isInherited ? store.attachment : 0),
                        publisher: top.id == table.id || coversAll ? nil : top.id,
                        origins: origins.map { $0.1.id }, columns: columns,
                        filterEntry: limits?.flag("filtered") == true ? limits?.id("oid") : nil,
                        sendsGenerated: sendsGenerated, names: line.map(\.name)))
            }
        }
        return orders
    }

    /// The published partitioned tables with their numbers, as in `CopiedTables`, and all their partitions as uncopied.
    func families() -> [UInt32: UInt32] {
        var numbers: [UInt32: UInt32] = [:]
        for table in choice.all where table.isPartitioned || table.parent != 0 {
            guard let top = publisher(of: table), top.isPartitioned else { continue }
            numbers[table.id] =
                table.isPartitioned
                ? (entries[top.id] ?? 0) &+ table.attachment : CopiedTables.uncopied
        }
        return numbers
    }

    /// The chosen partitions that would leave the publication if they were detached.
    var borrowers: [CatalogTable] {
        choice.targets.map(\.table).filter {
            !viaRoot && entries[$0.id] == nil && publisher(of: $0) != nil && $0.isLogged
                && $0.isOwned
                && flaw(of: $0) == nil
        }
    }

    /// The partitioned tables to publish whole, the highest first, so that a new partition is published from its first row.
    ///
    /// Each has a primary key, from which every new partition gets a replica identity.
    func wantedParents(_ settings: CaptureSettings) -> [CatalogTable] {
        guard !viaRoot, version >= 130_000 else { return [] }
        var wanted: Set<UInt32> = []
        var barred: Set<UInt32> = []
        for table in choice.all where table.isPartitioned || table.parent != 0 {
            let line = choice.line(of: table).map(\.id)
            if flaw(of: table) != nil { barred.formUnion(line) }
            guard choice.chosen.contains(table.id) else { continue }
            // A pattern may match the partitions to come, but a name cannot.
            if settings.tables.included.spells("\(table.name)") {
                wanted.insert(table.id)
            } else {
                wanted.formUnion(line)
            }
        }
        return choice.all.filter {
            $0.isPartitioned && $0.hasPrimaryKey && $0.isOwned && $0.isLogged
                && wanted.contains($0.id) && !barred.contains($0.id)
        }.sorted { choice.line(of: $0).count < choice.line(of: $1).count }
    }
}
