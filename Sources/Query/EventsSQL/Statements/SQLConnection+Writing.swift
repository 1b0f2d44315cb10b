internal import ApusCatalogs
internal import ApusCodecs
internal import ApusEvents
internal import ApusPrimitives
internal import ApusRevisions
package import ApusSQL
internal import LogCore

extension SQLConnection {
    /// Longer than it takes for a killed instance to count as gone.
    private static let stopMilliseconds = 4 * InstanceReport.intervalMilliseconds

    /// Runs a statement that writes. Whatever it does before its entry counts can be repeated without harm.
    package nonisolated(nonsending) func write(_ statement: SQLStatement) async throws -> (
        Decision, warnings: [String]
    ) {
        var warnings: [String] = []
        var dropping: (decision: Decision, name: String, revision: Int?)?
        do {
            while true {
                try Task.checkCancellation()
                let catalog = try await catalogLog.catalog()
                // Somebody else has finished the drop, and the name may have a successor.
                if let dropping, catalog.revision(defining: dropping.name) != dropping.revision {
                    return (dropping.decision, warnings)
                }
                var decision = try await decideForCaller(statement, catalog)
                try requireRoom(for: decision, in: catalog, statement)
                try approve(decision, catalog)
                if let topic = decision.deletedTopic, let name = decision.subject?.name {
                    dropping = (decision, name, catalog.revision(defining: name))
                    if !decision.isFirstStep,
                        try await !delete(topic, decidedOn: catalog, &warnings)
                    {
                        continue
                    }
                }
                var own = try await prepare(&decision, of: statement)
                own += try await addHints(to: &decision, in: catalog)
                guard let entry = decision.entry else { return (decision, warnings + own) }
                guard try await catalogLog.append(entry) else { continue }
                warnings += try await own + finish(decision, entry)
                if !decision.isFirstStep { return (decision, warnings) }
            }
        } catch let problem as SQLSchemaProblem {
            throw statement.error("\(problem)")
        } catch let damage as CatalogDamage {
            throw statement.error(
                "the catalog cannot hold this definition: \(damage)", .unsupported)
        }
    }

    private func requireRoom(
        for decision: Decision, in catalog: SQLCatalog, _ statement: SQLStatement
    ) throws {
        guard decision.isNewQuery, catalog.queries.count >= options.queryLimit else { return }
        throw statement.error(
            "the catalog may have \(options.queryLimit) persistent queries; TERMINATE one, or raise \(options.names.queryLimit)"
        )
    }

    /// Decides on the whole catalog. An error comes from the part that the caller may describe, so it names nothing else.
    private nonisolated(nonsending) func decideForCaller(
        _ statement: SQLStatement, _ catalog: SQLCatalog
    ) async throws -> Decision {
        do { return try await decide(statement, catalog) } catch let error as SQLError {
            let shown = catalog.showing(session.mayDescribe)
            if shown.sources == catalog.sources, shown.queries == catalog.queries { throw error }
            _ = try await decide(statement, shown)
            throw statement.error(
                "this conflicts with a stream, a table or a query that this user may not describe")
        }
    }

    private nonisolated(nonsending) func decide(_ statement: SQLStatement, _ catalog: SQLCatalog)
        async throws -> Decision
    {
        var decider = Decider(statement, catalog, catalogLog.runtime.world)
        decider.startScript = startScript
        decider.dialect = session.settings.dialect
        while true {
            do {
                return try decider.decide()
            } catch let needed as Decider.SubjectNeeded {
                decider.subjects[needed.subject] =
                    try await options.registry(for: "a declaration without columns").fields(
                        ofSubject: needed.subject, format: needed.format, isKey: needed.isKey) ?? []
            }
        }
    }

    /// Returns false if the catalog has changed meanwhile.
    private nonisolated(nonsending) func delete(
        _ topic: String, decidedOn catalog: SQLCatalog, _ warnings: inout [String]
    ) async throws -> Bool {
        // An earlier attempt may have been interrupted while it waited.
        if warnings.isEmpty, catalog.retired.contains(where: { $0.sink.topic == topic }) {
            warnings += try await waitForInstances(toReach: catalog.revision)
        }
        guard try await catalogLog.catalog().revision == catalog.revision else { return false }
        do { try await log.backend.delete(topic) } catch let error as EventLogError {
            throw EventLogError(
                error.kind,
                "\(error); any query that wrote \(topic) has ended, so repeat the DROP, with or without DELETE TOPIC"
            )
        }
        return true
    }

    /// Does all that comes before the entry. Returns warnings.
    private nonisolated(nonsending) func prepare(
        _ decision: inout Decision, of statement: SQLStatement
    ) async throws -> [String] {
        if let (topic, skipped) = decision.ifTopicHasRecords, try await log.facts(of: topic) != nil,
            try await hasRecords(topic)
        {
            decision = skipped()
        }
        var warnings = decision.warning.map { [$0] } ?? []
        let query = decision.entry?.query
        if let query { try options.requireRegistry(for: query.sources + [query.sink]) }
        if decision.isNewQuery, let query {
            decision.entry?.query?.starts = try await starts(of: query, &warnings)
            if session.settings.startsNewQueriesAtEarliest, !query.mirrorsTables {
                warnings += try await warningsOfNewerTables(in: query)
            }
        }
        if session.settings.startsAtEarliest == true, let kept = decision.keptQuery,
            kept.starts.contains(where: { $0.offsets.contains { $0 > 0 } })
        {
            warnings.append(
                "the query keeps its position despite 'earliest'; to read the records that it has skipped, first \(kept.sink.removal)"
            )
        }
        if let topic = decision.topic, try await !create(topic, for: statement) {
            warnings += try await self.warnings(forExisting: topic, isNewSink: decision.isNewQuery)
        }
        if decision.isNewQuery, let topic = decision.topic, topic.lacksRetention,
            try await !log.backend.deletesRecords(topic.name)
        {
            warnings.append(
                "the topic \(topic.name) keeps every window, so it grows without a limit; a table that is created "
                    + "with a RETENTION in its WINDOW drops old ones")
        }
        if decision.isNewQuery, let sink = query?.sink, sink.isTable {
            decision.entry?.query?.sinkPartitions = try await log.backend.describe(sink.topic)
                .partitions
        }
        guard let sink = decision.sink else { return warnings }
        let encoders = try await options.encoders(for: sink, keepsExisting: query?.isInsert ?? true)
        if decision.rows.isEmpty { return warnings }
        let records = try decision.rows.map { columns, time in
            do {
                let (key, value) = try (
                    sink.key(of: columns, encoders), sink.value(of: columns, encoders)
                )
                return NewRecord(
                    value.map { RecordBytes($0) }, key: key.map { RecordBytes($0) }, timestamp: time
                )
            } catch { throw statement.error("\(error)") }
        }
        try await log.append { output in
            for record in records { output.append(record, to: sink.source.topic) }
        }
        return warnings
    }

    private nonisolated(nonsending) func starts(
        of query: PersistentQuery, _ warnings: inout [String]
    ) async throws -> [PersistentQuery.Start] {
        var starts: [PersistentQuery.Start] = []
        let backend = try log.backend
        for source in query.sources {
            let id = try await backend.describe(source.topic).id
            if session.settings.startsNewQueriesAtEarliest || source.isTable
                || starts.contains(where: { $0.topic == source.topic })
            {
                continue
            }
            let ends = try await backend.offsets(of: source.topic, at: .latest)
            var start = PersistentQuery.Start(topic: source.topic, topicID: id, offsets: ends)
            start.fingerprint = try await log.fingerprint(before: start)
            starts.append(start)
            if try await backend.offsets(of: source.topic, at: .earliest) == ends { continue }
            let removal =
                query.isInsert
                ? "TERMINATE it"
                : "\(query.sink.removal) (which deletes all records of the topic \(query.sink.topic))"
            warnings.append(
                "\(query.id) skips the records that \(source.name) has now; to read them, \(removal), "
                    + "and create it again after SET 'auto.offset.reset' = 'earliest'")
        }
        return starts
    }

    /// Compares the first record of the stream with that of each table, unless a column has their time.
    private nonisolated(nonsending) func warningsOfNewerTables(in query: PersistentQuery)
        async throws -> [String]
    {
        let tables = query.sources.dropFirst().filter(\.isTable)
        guard !tables.isEmpty, let start = try await firstTime(of: query.sources[0]) else {
            return []
        }
        var warnings: [String] = []
        for table in tables {
            guard let time = try await firstTime(of: table), time > start else { continue }
            warnings.append(
                "\(query.sources[0].name) has records that are older than rows of \(table.name), and do not find "
                    + "those; a persistent join meets a table as it was at each record's time")
        }
        return warnings
    }

    /// nil if it is not known. It is only for a warning, so a failed read is ignored.
    private nonisolated(nonsending) func firstTime(of source: DeclaredSource) async throws -> Int64?
    {
        guard source.timeColumn == nil else { return nil }
        var time: Int64?
        do {
            try await log.readBatches(of: source.topic, from: [], until: .end) { records in
                time = records.map(\.timestamp).min()
                return time == nil
            }
        } catch is EventLogError { return nil }
        return time
    }

    private nonisolated(nonsending) func warnings(
        forExisting topic: Decision.Topic, isNewSink: Bool
    ) async throws -> [String] {
        var clauses: [String] = []
        let (backend, name) = (try log.backend, topic.name)
        if isNewSink,
            try await hasRecords(name)
        {
            clauses.append(
                "has records already, and the results are added to those; to start without them, DROP … DELETE TOPIC, and create it again"
            )
        }
        if topic.isCompacted, topic.retention == -1 {
            if try await backend.deletesRecords(name) {
                clauses.append(
                    "deletes old records, so the table loses rows; set its cleanup.policy to compact"
                )
            }
        } else if topic.retention != nil {
            clauses.append(
                "exists, and keeps its own retention; to change that, set its retention.ms")
        }
        return clauses.map { "the topic \(name) \($0)" }
    }

    private nonisolated(nonsending) func hasRecords(_ topic: String) async throws -> Bool {
        try await log.backend.offsets(of: topic, at: .earliest)
            != log.backend.offsets(of: topic, at: .latest)
    }

    /// Returns false if the topic exists.
    private nonisolated(nonsending) func create(
        _ topic: Decision.Topic, for statement: SQLStatement
    ) async throws -> Bool {
        if let error = EventLogError(checking: topic.name) {
            throw statement.error("\(error); choose a KAFKA_TOPIC")
        }
        if let found = try await log.facts(of: topic.name) {
            // A topic may have grown since its statement was written.
            guard let wanted = topic.partitions, wanted > found.partitions else { return false }
            throw statement.error(
                "the topic \(topic.name) exists with \(found.partitions.counted("partition")); leave PARTITIONS out"
            )
        }
        var partitions = topic.partitions
        if partitions == nil, let model = topic.model {
            partitions = try await log.backend.describe(model).partitions
        }
        guard let partitions else {
            let hint = await session.hint(forTopic: topic.name)
            throw statement.error(
                "there is no topic \(topic.name)\(hint.isEmpty ? "; to" : hint + " To") create it, add PARTITIONS to WITH",
                .unknownTopic)
        }
        var request = TopicRequest(topic.name, partitions: partitions)
        (request.replicas, request.isCompacted) = (topic.replicas, topic.isCompacted)
        (request.retention, request.model) = (topic.retention, topic.model)
        try await log.backend.ensure(request)
        return true
    }

    /// Returns a warning if it has given up.
    private nonisolated(nonsending) func waitForInstances(toReach revision: Int) async throws
        -> [String]
    {
        let runtime = catalogLog.runtime
        let deadline = runtime.now.adding(milliseconds: Self.stopMilliseconds)
        while let late = try await catalogLog.topics.instances(before: revision).first {
            if session.isStopped() { throw CancellationError() }
            if runtime.now > deadline {
                return [
                    "the instance \(late) has not stopped the former query yet, and may still write its results"
                ]
            }
            try await runtime.sleep(milliseconds: 200)
        }
        return []
    }

    /// Waits until no instance runs what the entry has ended or replaced, and deletes ended state. Returns warnings.
    private nonisolated(nonsending) func finish(_ decision: Decision, _ entry: CatalogEntry)
        async throws -> [String]
    {
        var warnings: [String] = []
        // An instance that starts must not wait for its own predecessor.
        if !entry.endedJobs.isEmpty
            || entry.query != nil && !decision.isNewQuery && startScript == nil
        {
            warnings = try await waitForInstances(toReach: entry.revision + 1)
        }
        if entry.endedJobs.isEmpty { return warnings }
        do { try await catalogLog.removeRetired() } catch let error as EventLogError {
            warnings.append("the query's state is left for a running instance to delete: \(error)")
        }
        return warnings
    }
}
