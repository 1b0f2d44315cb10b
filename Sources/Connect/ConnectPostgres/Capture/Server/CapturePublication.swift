internal import ApusConnectData
internal import ApusPrimitives

/// Keeps the publication in step with the chosen tables, and finds those that need a copy. Used by one task.
///
/// It only ever adds tables, so connectors can share a publication. A chosen table that cannot be captured stops the
/// first start, before there is a slot. Later it is a warning, so that one new table does not hold up all others.
struct CapturePublication {
    /// What a review has found.
    struct Findings {
        var id: Int64
        /// The chosen tables that are published.
        var orders: [CopyOrder] = []
    }

    /// The comment by which a publication is known to be a connector's, and not that of a subscriber.
    private static let mark = "Apus adds the tables that its connectors capture."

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
        var found = try await describe()
        if found == nil, !hasSlot {
            try await create()
            found = try await describe()
        }
        // The server decodes each change with the publication as it was then.
        guard let publication = found,
            position?.publication ?? publication.number("oid") == publication.number("oid")
        else {
            throw settings.gap(
                "\(title) is missing, or is not the one that the slot \(settings.slot) has been read with; if "
                    + "publication.name was changed or another connector has that slot, correct the settings"
            )
        }
        try requireOperations(of: publication)
        let choice = try await CaptureChoice(server, viaRoot: publication.flag("via_root"))
        let mayAdd =
            !publication.flag("puballtables") && settings.publicationMode == .filtered
            && (settings.altersAnyPublication || publication["comment"] == Self.mark)
        var members = try await members(of: publication)
        if position == nil, hasSlot, !hasClaim, publication["comment"] == Self.mark {
            try refuseSharedSlot(choice, members.entries)
        }
        var problems = hollowProblems(choice, exists: true)
        var additions: [CaptureChoice.Table] = []
        for target in choice.targets where members.tables[target.table.name.quoted] == nil {
            let table = target.table
            if !table.isLogged {
                warnings.warn("\(table.name) is not captured, because it is unlogged")
            } else if members.entries[table.id] != nil {
                problems.append(
                    "\(title) gives the changes of \(table.name) under another table's name; choose that one"
                )
            } else if !mayAdd {
                let problem =
                    "\(title) lacks \(table.name); run \(addition(of: table)), or exclude the table"
                // Without a list, somebody else's publication says which tables are wanted.
                if settings.tables.included.isEmpty {
                    warnings.warn(problem)
                } else {
                    problems.append(problem)
                }
            } else if let problem = identityProblem(target) {
                problems.append(problem)
            } else {
                additions.append(table)
            }
        }
        if position == nil { try Self.refuse(problems) }
        for table in additions {
            guard let problem = try await add(table, excludesWriters: hasSlot) else { continue }
            if position == nil { throw problem }
            problems.append(problem.description)
            if problem.kind == .outage { break }
        }
        if !additions.isEmpty { members = try await self.members(of: publication) }
        for problem in problems { warnings.warn("a table is not captured yet: \(problem)") }
        warnOfIdlePatterns(choice)
        var findings = Findings(id: publication.number("oid"))
        for target in choice.targets {
            guard let row = members.tables[target.table.name.quoted] else { continue }
            let entry = members.entries[target.table.id]
            // A partition that is published through its parent leaves the publication while it is detached.
            let isInherited =
                target.table.isPartitioned || entry == nil && !publication.flag("puballtables")
            findings.orders += try target.stores.map {
                CopyOrder(
                    target: target.table, store: $0,
                    entry: (entry ?? 0) &+ (isInherited ? $0.attachment : 0),
                    columns: try row.list("columns"), rowFilter: row["filter"])
            }
        }
        return findings
    }

    static func refuse(_ problems: [String]) throws {
        if problems.isEmpty { return }
        let more = problems.count > 5 ? ". There are \(problems.count - 5) more such tables" : ""
        throw ConnectError(.failure, problems.prefix(5).joined(separator: ". ") + more)
    }

    /// A slot does not say whose it is, and reading it discards its owner's changes. The default slot counts as another
    /// connector's if a connector has published a table that this one does not choose.
    private func refuseSharedSlot(_ choice: CaptureChoice, _ entries: [UInt32: UInt32]) throws {
        guard settings.slot == "debezium",
            let other = choice.all.first(where: {
                entries[$0.id] != nil && !settings.chooses($0.name)
            })
        else { return }
        throw ConnectError(
            .failure,
            "the replication slot \(settings.slot) seems to keep the changes of \(other.name) for another connector; "
                + "give this connector a slot.name of its own, or, if nothing needs the slot, run \(settings.slotRemoval)"
        )
    }

    private nonisolated(nonsending) func describe() async throws -> CatalogRow? {
        try await connection.catalogRows(
            """
            SELECT oid, puballtables, pubinsert, pubupdate, pubdelete, pubtruncate,
                to_jsonb(p) ->> 'pubviaroot' AS via_root, obj_description(oid, 'pg_publication') AS comment
            FROM pg_publication p WHERE pubname = $1
            """, settings.publication
        ).first
    }

    /// The published tables by their quoted names, and the entries of those that the publication names, alone or by schema.
    private nonisolated(nonsending) func members(of publication: CatalogRow) async throws
        -> (tables: [ExactString: CatalogRow], entries: [UInt32: UInt32])
    {
        let limits = server.version >= 150_000 ? ", attnames AS columns, rowfilter AS filter" : ""
        let tables = try await connection.catalogRows(
            "SELECT schemaname, tablename\(limits) FROM pg_publication_tables WHERE pubname = $1",
            settings.publication
        ).map {
            (
                CapturedName(schema: $0.text("schemaname"), table: $0.text("tablename")).quoted
                    .exact, $0
            )
        }
        let bySchema = """
             UNION ALL SELECT c.oid, n.oid FROM pg_publication_namespace n JOIN pg_class c ON relnamespace = pnnspid
            WHERE pnpubid = $1 AND relkind IN ('r', 'p') ORDER BY oid
            """
        let entries = try await connection.catalogRows(
            "SELECT prrelid, oid FROM pg_publication_rel WHERE prpubid = $1"
                + (server.version >= 150_000 ? bySchema : ""),
            publication.text("oid")
        ).map { ($0.id("prrelid"), $0.id("oid")) }
        return (Dictionary(tables) { first, _ in first }, Dictionary(entries) { first, _ in first })
    }

    private nonisolated(nonsending) func create() async throws {
        let coversAll = settings.publicationMode == .allTables
        let statement =
            "CREATE PUBLICATION \(name)" + (coversAll ? " FOR ALL TABLES" : "")
            + (settings.publishesViaRoot ? " WITH (publish_via_partition_root = true)" : "")
        let byHand = "run CREATE PUBLICATION \(name) FOR TABLE … as the tables' owner"
        guard settings.publicationMode != .disabled else {
            throw ConnectError(
                .failure,
                "\(title) does not exist, and publication.autocreate.mode is disabled; \(byHand)")
        }
        let choice = try await CaptureChoice(server, viaRoot: settings.publishesViaRoot)
        if settings.publicationMode != .noTables {
            try Self.refuse(
                hollowProblems(choice, exists: false) + choice.targets.compactMap(identityProblem))
        }
        if coversAll,
            let keyless = choice.all.first(where: {
                !$0.hasIdentity && !$0.isPartitioned && $0.isLogged
            })
        {
            throw ConnectError(
                .failure,
                "a publication of all tables would make updates and deletions fail in \(keyless.name), which has no "
                    + "replica identity; set publication.autocreate.mode=filtered")
        }
        do {
            try await connection.run(
                "\(statement); COMMENT ON PUBLICATION \(name) IS '\(Self.mark)'")
        } catch let error
            as PostgresError where !error.isOutage
        {
            // Another connector may have created it just now.
            if ["42710", "23505"].contains(error.code) { return }
            throw ConnectError(.failure, "cannot create \(title): \(error); \(byHand)")
        }
    }

    private func addition(of table: CaptureChoice.Table) -> String {
        "ALTER PUBLICATION \(name) ADD TABLE ONLY \(table.name.quoted)"
    }

    /// Returns why the table could not be added.
    ///
    /// A transaction that writes to the table while it is added would be neither in the stream nor in the copy. So
    /// writers are excluded for a moment. A new slot waits for them by itself.
    private nonisolated(nonsending) func add(_ table: CaptureChoice.Table, excludesWriters: Bool)
        async throws -> ConnectError?
    {
        let lock =
            "SET LOCAL lock_timeout = '200ms'; LOCK \(table.isPartitioned ? "" : "ONLY ")\(table.name.quoted) IN SHARE MODE"
        do {
            // The statements are one transaction. The first wait blocks no writer, and outlasts an automatic vacuum.
            try await connection.run(
                "SET LOCAL lock_timeout = '2s'; \(addition(of: table))"
                    + (excludesWriters ? "; \(lock)" : ""))
            return nil
        } catch let error as PostgresError where !error.code.isEmpty {
            // Another connector has added it, or it has been dropped.
            if ["42710", "23505", "42P01"].contains(error.code) { return nil }
            return error.isOutage
                ? ConnectError(
                    .outage,
                    "\(table.name) is added to \(title) once no long transaction uses it: \(error)")
                : ConnectError(
                    .failure,
                    "cannot add \(table.name) to \(title): \(error); run \(addition(of: table)) as a superuser"
                )
        }
    }

    private func requireOperations(of publication: CatalogRow) throws {
        let all: KeyValuePairs<CaptureSettings.Operation, String> = [
            .create: "insert", .update: "update", .delete: "delete", .truncate: "truncate",
        ]
        let lacking = all.filter { !settings.skipped.contains($0) && !publication.flag("pub" + $1) }
        if lacking.isEmpty { return }
        throw ConnectError(
            .failure,
            "\(title) does not publish \(lacking.map(\.value).joined(separator: " and ")), so those changes are lost; "
                + "run ALTER PUBLICATION \(name) SET (publish = 'insert, update, delete, truncate'), or add "
                + "\(lacking.map(\.key.rawValue).joined(separator: ",")) to skipped.operations")
    }

    private func identityProblem(_ target: CaptureChoice.Target) -> String? {
        target.stores.first { !$0.hasIdentity && $0.isLogged }.map {
            "\($0.name) has no replica identity, so publishing it would make its updates and deletions fail; give it "
                + "a primary key, run ALTER TABLE \($0.name.quoted) REPLICA IDENTITY FULL, or exclude it"
        }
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
    }
}
