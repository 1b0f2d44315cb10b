internal import ApusConnectData
internal import ApusPrimitives

/// The tables that the settings choose, as the catalog has them now. A table that inherits from a chosen one is chosen too.
struct CaptureChoice {
    /// A table under whose name changes are published, with the tables that store its rows.
    struct Target {
        let table: CatalogTable
        var stores: [CatalogTable] = []
    }

    let all: [CatalogTable]
    let chosen: Set<UInt32>
    /// In the order of their names.
    let targets: [Target]
    /// The partitioned tables that are chosen, while none of their partitions is.
    let hollow: [CatalogTable]
    private let byID: [UInt32: CatalogTable]

    /// - Parameter viaRoot: whether a partition's changes come under the name of its highest chosen ancestor.
    init(_ server: CaptureServer, viaRoot: Bool) async throws {
        let all = try await CatalogTable.all(on: server.connection)
        let byID = Dictionary(all.map { ($0.id, $0) }) { first, _ in first }
        let chosen = Self.choose(among: all, server.settings)
        var targets: [UInt32: Target] = [:]
        var uncovered: Set<UInt32> = []
        var covered: Set<UInt32> = []
        for table in all {
            let line = Self.line(of: table, byID).filter { chosen.contains($0.id) }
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
        self.all = all
        self.byID = byID
        self.chosen = chosen
        self.targets = targets.values.sorted { "\($0.table.name)".exact < "\($1.table.name)".exact }
        hollow = all.filter { uncovered.contains($0.id) && !covered.contains($0.id) }
    }

    /// The table, and then those that it is a partition of.
    func line(of table: CatalogTable) -> [CatalogTable] { Self.line(of: table, byID) }

    private static func line(of table: CatalogTable, _ byID: [UInt32: CatalogTable])
        -> [CatalogTable]
    {
        Array(sequence(first: table) { byID[$0.parent] }.prefix(1000))
    }

    private static func choose(among all: [CatalogTable], _ settings: CaptureSettings) -> Set<
        UInt32
    > {
        var heirs: [UInt32: [CatalogTable]] = [:]
        for table in all {
            for base in table.bases { heirs[base, default: []].append(table) }
        }
        var pending = all.filter { settings.chooses($0.name) }
        var chosen = Set(pending.map(\.id))
        while let table = pending.popLast() {
            for heir in heirs.removeValue(forKey: table.id) ?? [] {
                if !settings.excludes(heir.name) { chosen.insert(heir.id) }
                pending.append(heir)
            }
        }
        return chosen
    }
}

/// The rows of one table that are to be copied.
struct CopyOrder {
    /// The table whose topic and columns the rows get.
    let target: CatalogTable
    /// That table, or one of its partitions.
    let store: CatalogTable
    /// As in `CopiedTables`.
    var entry: UInt32 = 0
    /// The highest ancestor of a partition that the publication names.
    var publisher: UInt32?
    /// The tables that the store has been a partition of since it was created, the nearest first.
    var origins: [UInt32] = []
    /// What the publication limits the table to: its columns, and the ID of the entry that has its row filter.
    var columns: [String]?
    var filterEntry: UInt32?
    var sendsGenerated = true
    /// The names of the store and of the tables that it is a partition of.
    var names: [CapturedName] = []

    func isNamed(by pattern: NamePattern) -> Bool { names.contains { pattern.matches("\($0)") } }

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
