internal import ApusConnectData
internal import ApusPrimitives

/// Keeps the publication in step with the chosen tables, and finds those that need a copy. Used by one task.
///
/// It removes a table only if the server refuses the table's updates, so connectors can share a publication. A chosen
/// table that cannot be captured stops the first start, before there is a slot, unless it lacks a key and only a pattern
/// has chosen it. Later it is a warning, so that one new table does not hold up all others.
struct CapturePublication {
    /// What a review has found.
    struct Findings {
        var id: Int64
        /// Whether a connector has created the publication.
        var isOwn: Bool
        /// The chosen tables that are published.
        var orders: [CopyOrder]
        /// As `PublishedTables.families` has them.
        var families: [UInt32: UInt32]
    }

    /// The comment by which a publication is known to be a connector's, and not that of a subscriber.
    private static let mark = "Apus adds the tables that its connectors capture."
    /// From PostgreSQL 18, the server refuses to update a table whose replica identity has a column that is not published.
    private static let generatedOption = "publish_generated_columns = stored"

    let server: CaptureServer
    let warnings: CaptureWarnings

    private var settings: CaptureSettings { server.settings }
    private var connection: PostgresConnection { server.connection }
    private var name: String { PostgresName.quoted(settings.publication) }
    private var title: String { "the publication \(settings.publication)" }

    /// - Parameter position: nil at the first start.
    nonisolated(nonsending) func review(
        continuing position: CapturePosition?, hasSlot: Bool, hasClaim: Bool = false
    )
        async throws -> Findings
    {
        let publication = try await find(continuing: position, hasSlot: hasSlot)
        let isOwn = publication["comment"] == Self.mark
        let mayAlter =
            !publication.flag("puballtables") && settings.publicationMode == .filtered
            && (settings.altersAnyPublication || isOwn)
        var tables = try await PublishedTables(server, publication)
        if position == nil, hasSlot, !hasClaim, isOwn { try refuseSharedSlot(tables) }
        var changes = PublicationChanges(server, tables.choice)
        if publication.flag("pubupdate") || publication.flag("pubdelete"),
            try await protectWrites(tables, &changes, mayRemove: isOwn && mayAlter)
        {
            tables = try await PublishedTables(server, publication)
        }
        var (additions, problems) = missing(
            from: tables, changes, mayAdd: mayAlter, isFirst: position == nil)
        if position == nil { try Self.refuse(problems) }
        if mayAlter {
            additions =
                tables.wantedParents(settings).filter { tables.publisher(of: $0) == nil }
                + additions
        }
        var added: Set<UInt32> = []
        for table in additions
        where !tables.choice.line(of: table).contains(where: { added.contains($0.id) }) {
            guard let problem = try await changes.add(table, excludesWriters: hasSlot) else {
                added.insert(table.id)
                if hasSlot, settings.isSignalTable(table.name) {
                    warnings.warn(
                        "\(table.name) has only just been published; insert again the signals that it has already"
                    )
                }
                continue
            }
            // Once there is a slot, waiting for a lock would hold up the changes of all other tables.
            if position == nil, !hasSlot || problem.kind != .outage { throw problem }
            problems.append(problem.description)
        }
        if !added.isEmpty { tables = try await PublishedTables(server, publication) }
        // These are captured already, so a failure only means another try at the next review.
        for table in isOwn && mayAlter ? tables.borrowers : [] {
            _ = try await changes.add(table, excludesWriters: false)
        }
        for problem in problems { warnings.warn("a table is not captured yet: \(problem)") }
        warnOfIdlePatterns(tables.choice)
        return Findings(
            id: publication.number("oid"), isOwn: isOwn, orders: try tables.orders(),
            families: tables.families())
    }

    static func refuse(_ problems: [String]) throws {
        if problems.isEmpty { return }
        let more = problems.count > 5 ? ". There are \(problems.count - 5) more such tables" : ""
        throw ConnectError(.failure, problems.prefix(5).joined(separator: ". ") + more)
    }

    // MARK: The tables

    /// The tables to add, and sentences about those that cannot be captured.
    private func missing(
        from tables: PublishedTables, _ changes: PublicationChanges, mayAdd: Bool, isFirst: Bool
    ) -> (additions: [CatalogTable], problems: [String]) {
        let choice = tables.choice
        let signals = choice.all.filter {
            settings.isSignalTable($0.name) && !choice.chosen.contains($0.id)
        }
        var problems = hollowProblems(choice, exists: true)
        var additions: [CatalogTable] = []
        var flawed: [(name: CapturedName, sentence: String)] = []
        for target in choice.targets
            + signals.map({ CaptureChoice.Target(table: $0, stores: [$0]) })
        {
            let table = target.table
            if !table.isLogged {
                warnings.warn("\(table.name) is not captured, because it is unlogged")
            } else if let top = tables.publisher(of: table) {
                guard tables.viaRoot, top.id != table.id else { continue }
                problems.append(
                    "\(title) gives the changes of \(table.name) under the name \(top.name); choose that one"
                )
            } else if let flaw = target.stores.compactMap(tables.flaw).first {
                if isFirst, settings.tables.included.spells("\(table.name)") {
                    problems.append(flaw.sentence)
                } else {
                    flawed.append((table.name, flaw.sentence))
                }
            } else if mayAdd {
                additions.append(table)
            } else {
                let problem =
                    "\(title) lacks \(table.name); run \(changes.statement("ADD", table)), or exclude the table"
                // Without a list, somebody else's publication says which tables are wanted.
                if settings.tables.included.isEmpty || !choice.chosen.contains(table.id) {
                    warnings.warn(problem)
                } else {
                    problems.append(problem)
                }
            }
        }
        if let first = flawed.first {
            warnings.warn(
                "\(first.sentence). These tables are left out for lack of a key that can be published",
                tables: flawed.map { $0.name })
        }
        return (additions, problems)
    }

    /// Finds the published tables that have been altered so that the server refuses their updates. Returns whether it has
    /// removed any. Removing a table that is published as a root would stop the capture of all its partitions.
    private nonisolated(nonsending) func protectWrites(
        _ tables: PublishedTables, _ changes: inout PublicationChanges, mayRemove: Bool
    ) async throws -> Bool {
        for table in tables.choice.all where !table.isPartitioned {
            guard let flaw = tables.flaw(of: table), flaw.breaksWrites,
                tables.publisher(of: table) != nil
            else { continue }
            let named = tables.choice.line(of: table).filter { tables.single[$0.id] != nil }
            guard mayRemove, !named.isEmpty, !tables.viaRoot || table.parent == 0 else {
                if mayRemove {
                    warnings.warn("\(title) has a table in which writes fail: \(flaw.sentence)")
                }
                continue
            }
            for each in named where !changes.changed.contains(each.id) {
                let problem = try await changes.remove(each)
                warnings.warn(
                    "\(problem?.description ?? "\(each.name) has been removed from \(title)"): \(flaw.sentence)"
                )
            }
        }
        return !changes.changed.isEmpty
    }

    /// A slot does not say whose it is, and reading it discards its owner's changes. The default slot counts as another
    /// connector's if a connector has published a table that this one would not.
    private func refuseSharedSlot(_ tables: PublishedTables) throws {
        guard settings.slot == "debezium" else { return }
        let own = tables.choice.chosen.union(tables.wantedParents(settings).map(\.id))
        let other = tables.choice.all.first {
            tables.entries[$0.id] != nil && !own.contains($0.id) && !settings.isSignalTable($0.name)
        }
        guard let other else { return }
        throw ConnectError(
            .failure,
            "the replication slot \(settings.slot) seems to keep the changes of \(other.name) for another connector; "
                + "give this connector a slot.name of its own, or, if no other connector uses the slot or the "
                + "publication, run ALTER PUBLICATION \(name) DROP TABLE ONLY \(other.name.quoted)")
    }

    private func hollowProblems(_ choice: CaptureChoice, exists: Bool) -> [String] {
        let remedy =
            exists
            ? "run ALTER PUBLICATION \(name) SET (publish_via_partition_root = true)"
            : "set publish.via.partition.root=true"
        return choice.hollow.map {
            "the changes of \($0.name) come under the names of its partitions, which are not chosen; choose them, "
                + "or \(remedy)"
        }
    }

    private func warnOfIdlePatterns(_ choice: CaptureChoice) {
        for (source, pattern) in settings.tables.included.all
        where !choice.all.contains(where: { pattern.matches("\($0.name)") }) {
            warnings.warn("\(source) in table.include.list matches no SCHEMA.TABLE so far")
        }
        if choice.targets.isEmpty, settings.tables.included.isEmpty {
            warnings.warn("the settings choose no table of \(settings.login.database) so far")
        }
        if let table = settings.signalTable,
            !choice.all.contains(where: { settings.isSignalTable($0.name) })
        {
            warnings.warn("\(table) in signal.data.collection is no SCHEMA.TABLE so far")
        }
    }

    // MARK: The publication

    /// Creates the publication at the first start, and checks that it is the one of the position.
    private nonisolated(nonsending) func find(continuing position: CapturePosition?, hasSlot: Bool)
        async throws -> CatalogRow
    {
        var found = try await describe()
        if found == nil, !hasSlot {
            try await create()
            found = try await describe()
        } else if let old = found, old["comment"] == Self.mark, old["generated"] == "n",
            old.flag("owned")
        {
            do {
                try await connection.run("ALTER PUBLICATION \(name) SET (\(Self.generatedOption))")
            } catch let error as PostgresError where !error.isOutage {
                warnings.warn("cannot set \(Self.generatedOption) in \(title): \(error)")
            }
            found = try await describe()
        }
        // The server decodes each change with the publication as it was then.
        guard let publication = found,
            position?.publication ?? publication.number("oid") == publication.number("oid")
        else {
            throw settings.gap(
                "\(title) is missing, or is not the one that the slot \(settings.slot) has been read with; if "
                    + "publication.name was changed or another connector has that slot, correct the settings",
                slot: .useless)
        }
        try requireOperations(of: publication)
        return publication
    }

    private nonisolated(nonsending) func describe() async throws -> CatalogRow? {
        try await connection.catalogRows(
            """
            SELECT oid, puballtables, pubinsert, pubupdate, pubdelete, pubtruncate, pg_has_role(pubowner, 'USAGE') AS owned,
                to_jsonb(p) ->> 'pubviaroot' AS via_root, to_jsonb(p) ->> 'pubgencols' AS generated,
                obj_description(oid, 'pg_publication') AS comment
            FROM pg_publication p WHERE pubname = $1
            """, settings.publication
        ).first
    }

    private nonisolated(nonsending) func create() async throws {
        let coversAll = settings.publicationMode == .allTables
        let sendsGenerated = server.version >= 180_000
        let options =
            (settings.publishesViaRoot ? ["publish_via_partition_root = true"] : [])
            + (sendsGenerated ? [Self.generatedOption] : [])
        let ending = options.isEmpty ? "" : " WITH (\(options.joined(separator: ", ")))"
        let byHand = "run CREATE PUBLICATION \(name) FOR TABLE …\(ending) as the tables' owner"
        guard settings.publicationMode != .disabled else {
            throw ConnectError(
                .failure,
                "\(title) does not exist, and publication.autocreate.mode is disabled; \(byHand)")
        }
        let choice = try await CaptureChoice(server, viaRoot: settings.publishesViaRoot)
        if settings.publicationMode != .noTables {
            try Self.refuse(hollowProblems(choice, exists: false))
        }
        for table in choice.all where coversAll && !table.isPartitioned {
            guard let flaw = table.flaw(version: server.version, sendsGenerated: sendsGenerated),
                flaw.breaksWrites
            else { continue }
            throw ConnectError(
                .failure,
                "a publication of all tables would make updates and deletions fail in \(table.name), which has no "
                    + "replica identity that can be published; set publication.autocreate.mode=filtered"
            )
        }
        do {
            try await connection.run(
                "CREATE PUBLICATION \(name)\(coversAll ? " FOR ALL TABLES" : "")\(ending); "
                    + "COMMENT ON PUBLICATION \(name) IS '\(Self.mark)'")
        } catch let error
            as PostgresError where !error.isOutage
        {
            // Another connector may have created it just now.
            if ["42710", "23505"].contains(error.code) { return }
            throw ConnectError(.failure, "cannot create \(title): \(error); \(byHand)")
        }
    }

    /// A publication without truncations counts as the user's choice to skip them, unless `skipped.operations` is given.
    private func requireOperations(of publication: CatalogRow) throws {
        let all: KeyValuePairs<CaptureSettings.Operation, String> = [
            .create: "insert", .update: "update", .delete: "delete", .truncate: "truncate",
        ]
        let lacking = all.filter { !settings.skipped.contains($0) && !publication.flag("pub" + $1) }
        if lacking.isEmpty { return }
        let problem =
            "\(title) does not publish \(lacking.map(\.value).joined(separator: " and ")), so those changes are lost; "
            + "add \(lacking.map(\.key.rawValue).joined(separator: ",")) to skipped.operations, or, if each of its tables "
            + "has a replica identity, run ALTER PUBLICATION \(name) SET (publish = 'insert, update, delete, truncate')"
        guard lacking.map(\.key) == [.truncate], !settings.namesSkipped else {
            throw ConnectError(.failure, problem)
        }
        warnings.warn(problem)
    }
}
