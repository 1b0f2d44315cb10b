internal import ApusCodecs
package import ApusEvents
internal import ApusPrimitives
package import ApusSQL
package import LogCore

/// The two topics of a catalog: its entries, and the reports of the instances that run its queries. Callable from any task.
///
/// Only partition 0 of each is used, and reading creates nothing.
package final class CatalogLog: Sendable {
    package enum Home: Sendable {
        case log(EventLog)
        case readOnly(ReadOnlyStore)
    }

    private struct Replica {
        var catalog: SQLCatalog
        var topicID = ""
        var position: Int64 = 0
    }

    /// Enough for a report of each of a hundred instances.
    private static let reportsToRead: Int64 = 400

    package let home: Home
    package let options: SQLQueryOptions
    private let replica: Watched<Replica>

    package init(_ home: Home, _ options: SQLQueryOptions) throws {
        if let error = EventLogError(checking: options.catalog, limit: 60) { throw error }
        (self.home, self.options) = (home, options)
        replica = Watched(Replica(catalog: SQLCatalog(named: options.catalog)))
    }

    package var log: EventLog {
        get throws {
            guard case .log(let log) = home else {
                throw EventLogError(.denied, "the store is open for reading only")
            }
            return log
        }
    }

    var runtime: EventRuntime { (try? log)?.backend.runtime ?? .system }
    private var entriesTopic: String { options.catalog + "-catalog" }
    private var reportsTopic: String { options.catalog + "-status" }

    // MARK: Entries

    /// With all entries that were written before the call.
    package func catalog() async throws -> SQLCatalog {
        var known = replica.value
        guard let (id, end) = try await end(of: entriesTopic) else {
            return SQLCatalog(named: options.catalog)
        }
        if id != known.topicID || end < known.position {
            known = Replica(catalog: SQLCatalog(named: options.catalog), topicID: id)
        }
        if end == known.position { return known.catalog }
        try await read(entriesTopic, from: known.position) { record in
            do { try known.catalog.replay(record.value?.bytes) } catch {
                throw EventLogError(
                    .decodingFailed,
                    "the catalog stops at offset \(record.offset) of \(entriesTopic): \(error)")
            }
            known.position = record.offset + 1
        }
        known.position = max(known.position, end)
        replica.update { [known] in $0 = known }
        return known.catalog
    }

    /// Returns false if another entry came first, so that this one does not count.
    func append(_ entry: CatalogEntry) async throws -> Bool {
        // No instance could get past an entry that it cannot read.
        var trial = try await catalog()
        guard trial.revision == entry.revision else { return false }
        try trial.replay(entry.stored)
        try await append(entry.stored, to: entriesTopic, keeping: .forever)
        return try await catalog().hasAccepted(entry)
    }

    // MARK: Reports

    func publish(_ report: InstanceReport) async throws {
        try await append(report.stored, to: reportsTopic, keeping: .last(.seconds(86_400)))
    }

    /// The newest report of each instance that has reported lately, oldest first.
    package func reports() async throws -> [InstanceReport] {
        guard let (_, end) = try await end(of: reportsTopic) else { return [] }
        var reports: [InstanceReport] = []
        try await read(reportsTopic, from: end - Self.reportsToRead) { record in
            guard let report = InstanceReport(record, now: runtime.wallTime) else { return }
            reports.removeAll { $0.instance == report.instance }
            reports.append(report)
        }
        return reports
    }

    /// The running instances that have not come to this revision, and so may run queries that have ended.
    func instances(before revision: Int) async throws -> [String] {
        try await reports().filter { $0.isRunning && $0.revision < revision }.map(\.instance)
    }

    // MARK: Topics

    private func append(_ value: Bytes, to topic: String, keeping: Retention) async throws {
        try await log.backend.ensure(topic, partitions: 1, keeping: keeping, isState: false)
        try await log.append { $0.append(NewRecord(RecordBytes(value)), to: topic, partition: 0) }
    }

    /// nil if the topic does not exist.
    private func end(of topic: String) async throws -> (id: String, offset: Int64)? {
        switch home {
        case .log(let log):
            guard let facts = try await log.facts(of: topic) else { return nil }
            return (
                facts.id,
                try await log.backend.ends(of: topic, partitions: 1, includingOpen: false)[0]
            )
        case .readOnly(let store):
            guard let found = try await store.topics().first(where: { $0.name == topic }) else {
                return nil
            }
            return ("", try await found.partition(0).offsets().upperBound)
        }
    }

    /// From the offset, or from the earliest record if that is later.
    private nonisolated(nonsending) func read(
        _ topic: String, from offset: Int64, _ visit: (LogRecord) throws -> Void
    ) async throws {
        switch home {
        case .log(let log):
            let start = max(
                offset, try await log.backend.offsets(of: topic, at: .earliest).first ?? 0)
            try await log.readBatches(of: topic, from: [start], until: .end) { records in
                for record in records where record.partition == 0 { try visit(record) }
                return true
            }
        case .readOnly(let store):
            let partition = try await store.topic(topic).partition(0)
            let start = max(offset, try await partition.offsets().lowerBound)
            for try await record in partition.records(from: .offset(start)) { try visit(record) }
        }
    }
}
