internal import ApusCodecs
package import ApusEvents
package import ApusPrimitives
package import ApusRevisions
package import LogCore

/// What the entries of a catalog's topic add up to.
package protocol RevisedCatalog: Sendable {
    init(named name: String)
    var revisions: CatalogRevisions { get }
    /// Applies a record of the topic, if it is an entry that counts.
    mutating func replay(_ value: Bytes?) throws
}

/// Where a catalog's topics are.
package enum CatalogHome: Sendable {
    case log(EventLog)
    case readOnly(ReadOnlyStore)
}

/// The two topics of a catalog: its entries, and the reports of the instances that do its work. Callable from any task.
///
/// Only partition 0 of each is used, and reading creates nothing.
package final class CatalogTopics<Catalog: RevisedCatalog, Status: ReportedStatus>: Sendable {
    package typealias Report = CatalogReport<Status>

    private struct Replica {
        var catalog: Catalog
        var topicID = ""
        var position: Int64 = 0
    }

    /// Enough for a report of each of a hundred instances.
    private static var reportsToRead: Int64 { 400 }

    package let home: CatalogHome
    /// What the names of its topics begin with.
    package let name: String
    private let replica: Watched<Replica>
    /// When it last began a write to the reports that has succeeded.
    private let lastWrite = Watched<MonotonicTime?>(nil)

    package init(_ home: CatalogHome, name: String) throws {
        if let error = EventLogError(checking: name, limit: 60) { throw error }
        self.home = home
        self.name = name
        replica = Watched(Replica(catalog: Catalog(named: name)))
    }

    package var log: EventLog {
        get throws {
            guard case .log(let log) = home else {
                throw EventLogError(.denied, "the store is open for reading only")
            }
            return log
        }
    }

    package var runtime: EventRuntime { (try? log)?.backend.runtime ?? .system }
    package static func entriesTopic(of catalog: String) -> String { catalog + "-catalog" }
    private var entriesTopic: String { Self.entriesTopic(of: name) }
    private var reportsTopic: String { name + "-status" }

    // MARK: Entries

    /// With all entries that were written before the call.
    package func catalog() async throws -> Catalog {
        var known = replica.value
        guard let (id, end) = try await end(of: entriesTopic) else {
            return Catalog(named: name)
        }
        if id != known.topicID || end < known.position {
            known = Replica(catalog: Catalog(named: name), topicID: id)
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
    package func append(_ entry: Bytes, revision: Int, token: String) async throws -> Bool {
        // No instance could get past an entry that it cannot read.
        var trial = try await catalog()
        guard trial.revisions.current == revision else { return false }
        try trial.replay(entry)
        var request = TopicRequest(entriesTopic, partitions: 1)
        request.retention = -1
        request.settings = ["retention.bytes": "-1"]
        request.isSynced = true
        try await log.backend.ensure(request)
        try await append(entry, to: entriesTopic)
        return try await catalog().revisions.hasAccepted(revision: revision, token: token)
    }

    /// Makes the topic of the entries a synced one, if it exists. Returns a warning if it may not.
    func requireSync() async throws -> String? {
        guard try await log.facts(of: entriesTopic) != nil else { return nil }
        return try await log.backend.requireSync(of: entriesTopic)
    }

    // MARK: Reports

    // Reports have the broker's time. So whoever has just written to their topic finds the present in its last
    // record, and needs no clock of another machine.

    package func publish(_ report: Report) async throws { try await appendToReports(report.stored) }

    /// Whether the catalog belongs to another site, as on a standby. Its reports are then refused.
    func belongsElsewhere() async -> Bool {
        guard (try? log)?.backend.store == nil else { return false }
        do { try await appendToReports(Bytes("{}")) } catch { return error.isOfAnotherSite }
        return false
    }

    /// The newest report of each instance that has reported lately, oldest first. It is for showing: a
    /// process that only reads has to judge their age by its own clock.
    package func reports() async throws -> [Report] {
        try await reports(
            at: hasWritten(within: 2 * Report.intervalMilliseconds) ? nil : runtime.wallTime
        )
    }

    /// The running instances that have not come to this revision, and so may run what has ended.
    package func instances(before revision: Int) async throws -> [String] {
        func find() async throws -> [String] {
            try await reports(at: nil).filter { $0.isRunning && $0.revision < revision }.map(
                \.instance)
        }
        let found = try await find()
        if found.isEmpty || hasWritten(within: 2000) { return found }
        try await appendToReports(Bytes("{}"))
        return try await find()
    }

    /// - Parameter now: nil for the time of the last record.
    private func reports(at now: Int64?) async throws -> [Report] {
        guard let (_, end) = try await end(of: reportsTopic) else { return [] }
        var (newest, last) = ([(instance: String, record: LogRecord)](), Int64(0))
        try await read(reportsTopic, from: end - Self.reportsToRead) { record in
            last = max(record.timestamp, 0)
            guard let instance = Report(record, now: last)?.instance else { return }
            newest.removeAll { $0.instance == instance }
            newest.append((instance, record))
        }
        return newest.compactMap { Report($0.record, now: now ?? last) }
    }

    private func hasWritten(within milliseconds: Int64) -> Bool {
        lastWrite.value.map { runtime.now.milliseconds(since: $0) < milliseconds } ?? false
    }

    private func appendToReports(_ value: Bytes) async throws {
        var request = TopicRequest(reportsTopic, partitions: 1)
        (request.retention, request.usesAppendTime) = (86_400_000, true)
        try await log.backend.ensure(request)
        let began = runtime.now
        try await append(value, to: reportsTopic)
        lastWrite.update { $0 = began }
    }

    // MARK: Topics

    private func append(_ value: Bytes, to topic: String) async throws {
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

extension Error {
    var isOfAnotherSite: Bool { (self as? EventLogError)?.isAgainstPolicy == true }
}
