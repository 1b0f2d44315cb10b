internal import ApusCatalogs
internal import ApusCodecs
internal import ApusEvents
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusSQL
internal import LogCore

/// The jobs of persistent queries, from their start to the deletion of their state.
extension CatalogLog {
    func job(of query: PersistentQuery, counting failures: ExpressionFailures) async throws
        -> StreamJob
    {
        let (plan, backend) = (
            try StreamPlan(query, in: runtime.world, counting: failures), try log.backend
        )
        guard let sink = plan.sink else { preconditionFailure("a persistent query has a sink") }
        try options.requireRegistry(for: query.sources)
        let encoders = try await options.encoders(for: sink, keepsExisting: query.isInsert)
        let topic = query.sink.topic
        guard let all = try await log.facts(of: topic)?.partitions else {
            let policy = query.sink.isTable ? " with cleanup.policy=compact" : ""
            throw EventLogError(
                .unknownTopic,
                "its topic \(topic) does not exist; create it\(policy) to go on without the earlier results"
            )
        }
        if query.rebuild == .clearing { return query.clearingJob }
        let partitions = min(max(query.sinkPartitions ?? all, 1), all)
        var builder = QueryJob(plan) { result, context in
            var key = result.hasKey ? try sink.key(of: result.columns, encoders) : nil
            var (partition, value, time): (Int?, Bytes?, Int64) = (
                nil, nil, result.time ?? context.timestamp
            )
            if key == nil, sink.source.isTable {
                throw EventLogError(.invalidArgument, "a row of a table needs a key")
            }
            if let plain = key, sink.source.isTable {
                // By the key without its window, and never among added partitions, so that its rows stay together.
                partition = backend.partition(of: RecordBytes(plain), among: partitions)
                if let window = result.window { key = sink.key(plain, in: window) }
            }
            if !result.isDeletion {
                value = try sink.value(of: result.columns, encoders)
                do {
                    let own = try sink.time(in: result.columns[...]) ?? time
                    try context.requirePresent(own)
                    time = own
                } catch  where plan.isGrouped {
                    // A dead letter would take the record out of its group, so the result keeps the group's time.
                }
            }
            let record = NewRecord(
                value.map { RecordBytes($0) }, key: key.map { RecordBytes($0) },
                headers: context.inheritedHeaders, timestamp: time)
            try QueryJob.append(record, to: topic, partition: partition, context)
        }
        (builder.schemas, builder.starts) = (options.schemas, try await starts(of: query))
        var job = builder.job(named: query.job, deadLetters: query.deadLetters)
        job.mirrorsTables = query.mirrorsTables
        return job
    }

    /// The query's job without its output, to ask about its topics.
    func outline(of query: PersistentQuery) throws -> StreamJob {
        if query.rebuild == .clearing { return query.clearingJob }
        var builder = QueryJob(try StreamPlan(query, in: runtime.world)) { _, _ in }
        builder.starts = query.starts
        return builder.job(named: query.job, deadLetters: query.deadLetters)
    }

    /// The log for one query. A group gives a single partition to the instance whose name sorts first, so each query
    /// gets another order of names.
    func log(for query: PersistentQuery) throws -> EventLog {
        var log = try log
        log.instance = log.instance.map {
            "\(String(Bytes(query.job + $0).murmur2 % 4096, radix: 16))-\($0)"
        }
        log.rewording = { $0.contains("log.reset") ? query.advisingRestart(after: $0) : $0 }
        return log
    }

    /// What an error of the query's job means to somebody who has only SQL.
    func explanation(of error: any Error, in query: PersistentQuery) -> String {
        let text = String("\(error)".printable.prefix(1000))
        let own = error as? EventLogError
        guard let (group, places) = own?.overtaken, let topic = places.first?.topic else {
            let needsRestart = own?.kind == .offsetOutOfRange || text.contains("log.reset")
            return needsRestart ? query.advisingRestart(after: text) : text
        }
        // No command moves a store's cursors.
        guard (try? log)?.backend.store == nil else {
            return text + query.advisingRestart(after: text).drop { $0 != ";" }
        }
        let partitions = places.map { "\($0.partition)" }.joined(separator: ",")
        return
            "\(text.prefix { $0 != ";" }); to go on without those records, stop the instances and run "
            + "apus group reset-offsets \(group) --topic \(topic):\(partitions) --to-earliest --execute"
    }

    /// Deletes what ended queries have left, apart from dead letters. What is still in use stays for a later call.
    func removeRetired() async throws {
        let catalog = try await catalog()
        guard !catalog.retired.isEmpty, try await topics.instances(before: catalog.revision).isEmpty
        else {
            return
        }
        var (entry, failure): (CatalogEntry, (any Error)?) = (
            CatalogEntry(after: catalog, random: runtime.world.random), nil
        )
        for query in catalog.retired {
            do {
                try await remove(query)
                entry.removedJobs.append(query.job)
            } catch {
                // A member is still in one of its groups, or another instance is deleting the same.
                if ![.invalidArgument, .unknownTopic].contains((error as? EventLogError)?.kind) {
                    failure = error
                }
            }
        }
        if !entry.removedJobs.isEmpty { _ = try await append(entry) }
        if let failure { throw failure }
    }

    private func remove(_ query: PersistentQuery) async throws {
        let (job, log) = (try outline(of: query), try log(for: query))
        try await log.reset(job)
        guard let letters = try await log.facts(of: query.deadLetters),
            try await log.backend.ends(
                of: query.deadLetters, partitions: letters.partitions, includingOpen: true
            ).allSatisfy({ $0 == 0 })
        else { return }
        try await log.backend.delete(query.deadLetters)
    }
}

extension PersistentQuery {
    /// Replaces the advice in a message of the query's job.
    fileprivate func advisingRestart(after message: String) -> String {
        let ending = isInsert ? "TERMINATE \(id)" : sink.removal
        return "\(message.prefix { $0 != ";" }); to begin again, \(ending) and repeat its statement"
    }
}

extension SQLQueryOptions {
    func registry(for what: String) throws -> any SQLSchemas {
        guard let schemas else {
            throw EventLogError(
                .invalidArgument, "\(what) needs a schema registry; set \(names.registry)")
        }
        return schemas
    }

    /// Without it, each of their records would seem undecodable.
    func requireRegistry(for sources: [DeclaredSource]) throws {
        for source in sources where source.usesRegistry { _ = try registry(for: source.title) }
    }

    /// - Parameter keepsExisting: whether to write with a subject's own schema, if it has one.
    func encoders(for sink: SourceCoder, keepsExisting: Bool) async throws -> SourceCoder.Encoders {
        func encoder(_ format: SQLFormat, isKey: Bool) async throws -> SQLSchemaEncoder? {
            guard let type = sink.schemaType(isKey: isKey) else { return nil }
            return try await registry(for: sink.source.title).encoder(
                for: type, subject: sink.source.subject(isKey: isKey), format: format, isKey: isKey,
                keepsExisting: keepsExisting)
        }
        var encoders = SourceCoder.Encoders()
        encoders.key = try await encoder(sink.source.keyFormat, isKey: true)
        encoders.value = try await encoder(sink.source.valueFormat, isKey: false)
        return encoders
    }
}
