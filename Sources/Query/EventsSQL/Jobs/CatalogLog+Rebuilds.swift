internal import ApusCatalogs
internal import ApusCodecs
internal import ApusEvents
internal import ApusPrimitives
internal import ApusSQL
internal import LogCore

/// Computes a table again whose rows no longer follow from its sources.
///
/// Any instance may take the next step. The catalog admits only one entry for a revision, so each step happens once.
extension CatalogLog {
    private static let pollMilliseconds: Int64 = 200

    /// Why this error of its job means that the query has to be computed again; nil if it does not.
    func reasonToRebuild(_ query: PersistentQuery, after error: any Error) -> String? {
        guard query.mirrorsTables, let error = error as? EventLogError else { return nil }
        if error.refusal == .changedPartitions {
            return "a table has another number of partitions now"
        }
        return error.refusal == .staleRows ? String(error.message.prefix { $0 != ";" }) : nil
    }

    /// Does nothing if the query has ended or changed meanwhile.
    func restart(_ query: PersistentQuery, as turn: PersistentQuery.Rebuild) async throws {
        while case let catalog = try await catalog(), catalog.queries.contains(query) {
            var entry = CatalogEntry(after: catalog, random: runtime.world.random)
            entry.restart(query, as: turn, in: catalog)
            if try await append(entry) { return }
        }
    }

    /// Whether the query's earlier jobs are gone. If not, it pauses and tries to remove them.
    func hasTurn(_ query: PersistentQuery) async throws -> Bool {
        guard query.rebuild != nil,
            try await catalog().retired.contains(where: { $0.id == query.id })
        else { return true }
        try await runtime.sleep(milliseconds: Self.pollMilliseconds)
        try await removeRetired()
        return false
    }

    /// Runs the clearing job until all instances together have deleted every row.
    func clear(_ query: PersistentQuery, with job: StreamJob) async throws {
        try await withThrowingTaskGroup { group in
            group.addTask { try await self.log(for: query).run(job) }
            group.addTask {
                repeat {
                    try await self.runtime.sleep(milliseconds: Self.pollMilliseconds)
                } while try await !self.hasReadAll(job, of: query.sink.topic)
            }
            try await group.next()
            group.cancelAll()
        }
    }

    /// A transaction that a killed instance has left open hides the rows after it.
    private func hasReadAll(_ job: StreamJob, of topic: String) async throws -> Bool {
        let backend = try log.backend
        let count = try await backend.describe(topic).partitions
        let ends = try await backend.ends(of: topic, partitions: count, includingOpen: true)
        let stable = try await backend.ends(of: topic, partitions: count, includingOpen: false)
        guard zip(ends, stable).allSatisfy({ $0 <= $1 }) else { return false }
        return try await log.lag(of: job) == 0
    }
}

extension PersistentQuery {
    /// Writes a tombstone for each row of the result, so that its readers lose those rows too.
    var clearingJob: StreamJob {
        var job = StreamJob(self.job)
        let topic = sink.topic
        job.read(EventTopic(topic, key: QueryJob.raw, value: QueryJob.raw)) { record, context in
            guard record.value != nil, let key = record.key else { return }
            try context.append(
                NewRecord(nil, key: key, timestamp: context.timestamp), to: topic,
                partition: record.partition)
        }
        return job
    }
}
