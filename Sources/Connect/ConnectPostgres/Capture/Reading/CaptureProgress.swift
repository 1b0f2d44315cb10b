internal import ApusConnectData
internal import ApusEvents

/// What a copy and the stream write to: the records, and the position after them. Used by one task.
final class CaptureProgress {
    let settings: CaptureSettings
    let context: any ConnectorContext
    let records: ChangeRecords
    let warnings: CaptureWarnings
    let output: any SourceOutput
    /// It covers exactly the records that have been added.
    var position = CapturePosition(lsn: 0)
    /// As in `CaptureCatalog`.
    var hidesGenerated = true
    /// The tables that the last review has found to be captured.
    private(set) var published: [CopyOrder] = []
    private var targets: [UInt32: [CopyOrder]] = [:]
    /// The stores that the last review has found to need a copy, and to allow one.
    private var awaited: Set<UInt32> = []

    init(_ settings: CaptureSettings, _ output: any SourceOutput, _ context: any ConnectorContext) {
        self.settings = settings
        self.output = output
        self.context = context
        records = ChangeRecords(settings, output, context.host.runtime)
        warnings = CaptureWarnings(context.warn)
    }

    func catalog(_ server: CaptureServer) -> CaptureCatalog {
        CaptureCatalog(server: server, warnings: warnings, hidesGenerated: hidesGenerated)
    }

    /// Brings the position's tables up to date with a review, and returns those that need a copy.
    ///
    /// The position has every partition of a published table. So one that it lacks has been created since, and if it has
    /// always been a partition, the stream has all its rows.
    ///
    /// - Parameter isFirst: whether all tables are about to be copied. Parents are not noted then, because a partition may
    ///   get rows before there is a slot.
    func adopt(_ findings: CapturePublication.Findings, role: String, isFirst: Bool = false)
        -> [CopyOrder]
    {
        published = findings.orders
        targets = Dictionary(grouping: published, by: \.target.id)
        let known = position.tables?.entries
        var entries = isFirst ? [:] : findings.families
        var orders: [CopyOrder] = []
        var late: [CapturedName] = []
        for order in published {
            let id = order.store.id
            guard order.store.isLogged else {
                warnings.warn("\(order.store.name) is not captured, because it is unlogged")
                continue
            }
            entries[id] = order.entry
            guard let known, !isComplete(order, known, findings.families) else { continue }
            if let entry = known[id], entry != CopiedTables.uncopied {
                warnings.warn(
                    "\(order.target.name) has been out of the publication, so its topic may lack deletions"
                )
            } else if !isFirst, known[id] == nil || !settings.snapshotMode.copies {
                late.append(order.store.name)
            }
            guard settings.snapshotMode.copies else { continue }
            entries[id] = CopiedTables.uncopied
            if let obstacle = order.obstacle(role: role) {
                warnings.warn(obstacle)
            } else {
                orders.append(order)
            }
        }
        warnings.warn(
            settings.snapshotMode.copies
                ? "the topics of these tables lack the changes from before they were captured, and keep the rows of any "
                    + "table that they have replaced; their present rows are copied"
                : "these tables are captured from now on, and snapshot.mode leaves out the rows that they have",
            tables: late)
        if entries != known { position.tables = CopiedTables(entries) }
        awaited = Set(orders.map(\.store.id))
        noteLayouts()
        return orders
    }

    /// Whether the topic has all rows of the table, or will get them from the stream.
    private func isComplete(
        _ order: CopyOrder, _ known: [UInt32: UInt32], _ families: [UInt32: UInt32]
    )
        -> Bool
    {
        if let entry = known[order.store.id] {
            // A partition that was published only through its parent may have got an entry of its own since.
            guard let parent = order.publisher, entry == order.store.attachment else {
                return entry == order.entry
            }
            return known[parent] == nil || known[parent] == families[parent]
        }
        return order.origins.first { known[$0] != nil }.map { known[$0] == families[$0] } == true
    }

    /// Asks for a snapshot of each table whose rows have got values that the stream does not have.
    private func noteLayouts() {
        var layouts: [UInt32: UInt32] = [:]
        for store in published.map(\.store) {
            layouts[store.id] = store.layout.number
            guard let earlier = position.layouts?.entries[store.id], !awaited.contains(store.id),
                store.layout.hasComputedColumn(since: earlier)
            else { continue }
            if settings.snapshotMode.copies, position.snapshots.add(store.id) { continue }
            warnings.warn(
                "\(store.name) has gained a column whose values in its old rows are not in its topic"
            )
        }
        if layouts != position.layouts?.entries { position.layouts = CopiedTables(layouts) }
    }

    /// Whether all rows of the table are still to be copied.
    func awaitsCopy(of target: UInt32) -> Bool {
        targets[target]?.allSatisfy {
            awaited.contains($0.store.id)
                && position.tables?.entries[$0.store.id] == CopiedTables.uncopied
        } == true
    }

    /// Notes that the stream has left out a table's change. If the table is captured later, it is copied.
    func noteSkipped(_ relation: CapturedRelation, isPartition: Bool) {
        guard var entries = position.tables?.entries else { return }
        let orders = targets[relation.id] ?? []
        let own = isPartition || entries[relation.id] != nil ? [relation.id] : []
        let ids = (own + orders.map(\.store.id)).filter { entries[$0] != CopiedTables.uncopied }
        if ids.isEmpty { return }
        for id in ids { entries[id] = CopiedTables.uncopied }
        position.tables = CopiedTables(entries)
        guard let name = orders.first?.target.name else { return }
        warnings.warn(
            "the changes of \(name) are left out while it is named \(relation.name), which the settings do not choose"
        )
    }

    /// Sends, and waits until all is committed.
    nonisolated(nonsending) func commit() async throws {
        try await commit(upTo: position.offsets(prefix: settings.prefix))
    }

    nonisolated(nonsending) func commit(upTo offsets: SourceOffsets) async throws {
        try await output.send(upTo: offsets)
        let wait = ConnectorWaits.current?.begin("a commit")
        defer { wait?.end() }
        while (output.committed() ?? SourceOffsets()) != offsets {
            try await context.host.runtime.sleep(milliseconds: 5)
        }
    }

    nonisolated(nonsending) func send() async throws {
        try await output.send(upTo: position.offsets(prefix: settings.prefix))
    }
}
