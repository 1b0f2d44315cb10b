internal import ApusConnectData
internal import ApusEvents
internal import ApusJSONText
internal import ApusPrimitives
internal import LogCore

/// Confluent's Elasticsearch sink. It queues a change for each record, and acts on what becomes of those.
///
/// Invariant: `flush` returns no offset past a change that is queued or held.
///
/// Bound: the queue is sent when it has `batch.size` changes or `bulk.size.bytes`.
final class ElasticsearchSink: SinkTask {
    private enum OnMalformed: String, CaseIterable { case fail, warn, ignore, report }

    /// Any repeat replaces a document. Only at a partition's first offsets does that point to a new topic.
    private static let earlyOffsets: Int64 = 100

    private let servers: SearchServers
    private let rules: DocumentRules
    private let runtime: EventRuntime
    private let indices: KnownIndices
    private let requests: BulkRequests
    private let ledger: KeyLedger
    private let mostBytes: Int
    private let dropsMalformed: Bool
    private let dropsInvalid: Bool
    private var context: (any ConnectorContext)?
    private var queue: [DocumentChange] = []
    private var queuedBytes = 0
    private var conflicts = HeldConflicts()
    private var taken: [EventPartition: Int64] = [:]
    private var dropped = 0
    private var overwritten = 0
    private var hasWarnedOfReplacing = false
    private var isLastFlush = false

    init(_ settings: SettingsReader) {
        servers = SearchServers(settings)
        rules = DocumentRules(settings)
        runtime = settings.host.runtime
        indices = KnownIndices(rules.mapping, on: servers)
        requests = BulkRequests(settings, to: servers)
        ledger = KeyLedger(on: servers)
        let bytes = settings.integer(
            "bulk.size.bytes", default: 5 << 20, in: -1...Int.max, "The most bytes in a request.")
        mostBytes = bytes < 0 ? 8 << 20 : min(bytes, 8 << 20)
        dropsMalformed = [.warn, .ignore].contains(
            settings.choice(
                "behavior.on.malformed.documents", default: OnMalformed.fail,
                "What becomes of documents that the server refuses."))
        dropsInvalid = settings.flag(
            "drop.invalid.message", default: false,
            "Whether records that give no document are dropped."
        )
        settings.ignore(
            "max.in.flight.requests", "max.buffered.records", "linger.ms", "flush.timeout.ms",
            "flush.synchronously", "log.sensitive.data", "behavior.on.version.conflict")
    }

    func open(_ partitions: [EventPartition], _ context: any ConnectorContext) async throws
        -> [EventPartition: Int64]
    {
        // A wrong address or login shows at once. A user may lack the right to see this route.
        if self.context == nil, case let root = try await servers.call("GET", "/"),
            root.status != 403, root.json["version"] == nil
        {
            throw ConnectError(
                .failure, "connection.url does not respond as Elasticsearch does: \(root.summary)")
        }
        self.context = context
        queue = []
        queuedBytes = 0
        conflicts = HeldConflicts()
        ledger.reopen()
        taken = [:]
        return [:]
    }

    func write(_ records: [ConnectRecord], of partition: EventPartition, upTo next: Int64)
        async throws
    {
        for record in records { try await add(record) }
        taken[partition] = next
    }

    func flush() async throws -> [EventPartition: Int64] {
        try await sendQueue()
        let now = exchange(&isLastFlush, with: false) ? nil : runtime.now
        try await overwrite(conflicts.takeDue(at: now))
        if let context = context as? any SinkContext { try await ledger.review(context) }
        return taken.merging(conflicts.firstOffsets, uniquingKeysWith: min)
    }

    func expectLastFlush() { isLastFlush = true }

    func close() async { servers.close() }

    private func add(_ record: ConnectRecord) async throws {
        guard let origin = record.origin else { return }
        if rules.stops(at: record) {
            let reason = try await reasonToStop(atTruncationIn: origin.partition.topic)
            return try await refuseInvalid(record, because: reason, mayDrop: false)
        }
        let change: DocumentChange?
        do { change = try await self.change(for: record, from: origin) } catch let error
            as ConnectError where error.kind == .record
        {
            return try await refuseInvalid(
                record, because: error.description, mayDrop: dropsInvalid)
        }
        guard let change else { return }
        queue.append(change)
        queuedBytes += change.size
        if queue.count >= requests.mostChanges || queuedBytes >= mostBytes { try await sendQueue() }
    }

    private func change(for record: ConnectRecord, from origin: ConnectRecord.Origin) async throws
        -> DocumentChange?
    {
        guard let found = try rules.change(for: record, from: origin) else { return nil }
        var change = found.change
        if change.action == .delete { return change }
        var spelling: FieldSpelling = change.action == .update ? .longFractionsAsText : .unchanged
        if let schema = found.value.schema {
            spelling = try await indices.spelling(
                of: schema, in: change.target.index,
                isLeftToServer: !rules.usesSchema(of: record.topic))
        }
        change.document = try rules.document(of: found.value, spelling, topic: record.topic)
        return change
    }

    // MARK: Requests

    private func sendQueue() async throws {
        queuedBytes = 0
        do { try await send(exchange(&queue, with: [])) } catch let stop as ConnectError
            where stop.kind == .record
        {
            // An operator may move the sink past the refused document, which must not skip the held changes before it.
            try await overwrite(conflicts.takeDue(at: nil))
            throw stop
        }
        if conflicts.isFull { try await overwrite(conflicts.takeDue(at: nil)) }
    }

    /// The queue is empty, so no later change of these documents is on its way.
    private func overwrite(_ changes: [DocumentChange]) async throws {
        guard let last = changes.last else { return }
        try await send(changes)
        guard Self.count(changes.count, in: &overwritten) else { return }
        context?.warn(
            "\(overwritten.counted("change")) met a document with a higher version, and replaced it, such as "
                + "\(last.origin.title); that is expected if the topic was created "
                + "again, a key has changed its partition, or the sink was moved back")
    }

    /// Leaves out the changes whose keys have later ones in other partitions.
    private func send(_ changes: [DocumentChange]) async throws {
        guard let context = context as? any SinkContext else { return try await request(changes) }
        var admitted: [DocumentChange] = []
        for (change, verdict) in zip(changes, try await ledger.judge(changes, context)) {
            if verdict == .write { admitted.append(change) }
            guard verdict == .partlyOutdated else { continue }
            try await request(exchange(&admitted, with: []))
            let reason =
                "its key has a later upsert with other fields in another partition, which it could partly undo; that "
                + "happens if partitions are added during a backlog"
            try await refuse(change.record, because: reason, mayDrop: false)
        }
        try await request(admitted)
    }

    private func request(_ changes: [DocumentChange]) async throws {
        try await requests.send(changes) { change, outcome in
            switch outcome {
            case .written(let hasReplaced):
                if hasReplaced { noteReplacement(by: change) }
                conflicts.release(change.target)
            case .outversioned(let version):
                conflicts.hold(change, storedVersion: version, at: runtime.now)
            case .refused(let reason):
                try await refuse(change.record, because: reason, mayDrop: dropsMalformed)
            }
        }
    }

    private func noteReplacement(by change: DocumentChange) {
        guard !change.hasKey, change.origin.raw.offset < Self.earlyOffsets,
            !exchange(&hasWarnedOfReplacing, with: true)
        else { return }
        context?.warn(
            "the index \(change.target.index) already had a document for \(change.origin.title); a repeat is harmless, "
                + "but if the topic was created again, the sink is replacing the former one's documents; to keep "
                + "them, give the records another index with the transform RegexRouter")
    }

    // MARK: Bad records

    /// Other partitions may still have changes from before the truncation, which would fill an emptied index again.
    private func reasonToStop(atTruncationIn topic: String) async throws -> String {
        let partitions = try await (context as? any SinkContext)?.partitionCount(of: topic) ?? 1
        let way =
            partitions == 1
            ? "if the index's documents are to go too, delete them first"
            : "if the index's documents are to go too, wait until the sink has passed it in all \(partitions) partitions, "
                + "then delete them and have the source copy the table again, as with a signal"
        return
            "its table was truncated; to go on, set behavior.on.truncations=ignore until the sink has passed it; \(way)"
    }

    private func refuseInvalid(_ record: ConnectRecord, because reason: String, mayDrop: Bool)
        async throws
    {
        do { try await refuse(record, because: reason, mayDrop: mayDrop) } catch let stop
            as ConnectError where stop.kind == .record
        {
            // An operator may move the sink past the bad record, which must not skip those before it.
            expectLastFlush()
            _ = try await flush()
            throw stop
        }
    }

    /// A record that may be dropped still becomes a dead letter if the connector has those.
    private func refuse(_ record: ConnectRecord, because reason: String, mayDrop: Bool) async throws
    {
        do { try await context?.reject(record, because: reason) } catch let error as ConnectError
            where error.kind == .record && mayDrop
        {
            guard Self.count(1, in: &dropped), let origin = record.origin else { return }
            context?.warn(
                "the settings have dropped \(dropped.counted("record")); the last is at "
                    + "\(origin.title): \(reason)")
        }
    }

    /// Adds to a total, and returns whether that is its first or has gained a digit.
    private static func count(_ more: Int, in total: inout Int) -> Bool {
        defer { total += more }
        return total == 0 || "\(total + more)".count > "\(total)".count
    }
}

extension ConnectRecord.Origin {
    fileprivate var title: String { "offset \(raw.offset) of \(partition)" }
}
