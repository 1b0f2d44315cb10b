internal import ApusConnectData
internal import ApusEvents
internal import ApusJSONText
internal import ApusPrimitives
internal import LogCore

/// Confluent's Elasticsearch sink. It sends one bulk request at a time, in the records' order, and checks each item.
///
/// Invariant: `flush` returns no offset past a change that is queued or held.
///
/// Bound: the queue is sent when it has `batch.size` changes or `bulk.size.bytes`.
final class ElasticsearchSink: SinkTask {
    private enum OnMalformed: String, CaseIterable { case fail, warn, ignore, report }

    /// The server leaves out the rest of each item's result.
    private static let bulkTarget = "/_bulk?filter_path=error,items.*.status,items.*.error"
    private static let mostIndices = 4096
    /// Any repeat replaces a document. Only at a partition's first offsets does that point to a new topic.
    private static let earlyOffsets: Int64 = 100

    private let servers: SearchServers
    private let rules: DocumentRules
    private let runtime: EventRuntime
    private let batchSize: Int
    /// It is less than `batchSize` after the server has found a request too large.
    private var mostChanges: Int
    private let mostBytes: Int
    private let retries: Int
    private let firstPause: Int
    private let dropsMalformed: Bool
    private let dropsInvalid: Bool
    private var context: (any ConnectorContext)?
    private var queue: [DocumentChange] = []
    private var queuedBytes = 0
    private var conflicts = HeldConflicts()
    private var recent = RecentChanges()
    private var taken: [EventPartition: Int64] = [:]
    private var mapped: Set<ExactString> = []
    private var dropped = 0
    private var overwritten = 0
    private var outdated = 0
    private var undeleted = 0
    private var hasWarnedOfReplacing = false
    private var isLastFlush = false

    init(_ settings: SettingsReader) {
        servers = SearchServers(settings)
        rules = DocumentRules(settings)
        runtime = settings.host.runtime
        batchSize = min(
            settings.integer(
                "batch.size", default: 2000, in: 1...1_000_000, "The most changes in a request."),
            10_000)
        mostChanges = batchSize
        let bytes = settings.integer(
            "bulk.size.bytes", default: 5 << 20, in: -1...Int.max, "The most bytes in a request.")
        mostBytes = bytes < 0 ? 8 << 20 : min(bytes, 8 << 20)
        retries = settings.integer(
            "max.retries", default: 5, in: 0...Int.max, "Further tries before an outage is shown.")
        firstPause = settings.integer(
            "retry.backoff.ms", default: 100, in: 0...Int(Int32.max),
            "The first pause between them.")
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
        recent = RecentChanges()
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
        return taken.merging(conflicts.firstOffsets, uniquingKeysWith: min)
    }

    func expectLastFlush() { isLastFlush = true }

    func close() async { servers.close() }

    private func add(_ record: ConnectRecord) async throws {
        guard let origin = record.origin else { return }
        let change: DocumentChange?
        do { change = try rules.change(for: record, from: origin) } catch {
            return try await refuseInvalid(record, because: error.description)
        }
        guard let change else {
            guard rules.deletes, Self.count(1, in: &undeleted) else { return }
            context?.warn(
                "a tombstone deletes no document if it has no key or keys are ignored; that has happened to "
                    + "\(undeleted.counted("tombstone")), last at \(origin.title)")
            return
        }
        // An upsert has no version, and is never left out, because it may have other fields.
        if change.version != nil, !recent.admit(change) {
            guard Self.count(1, in: &outdated) else { return }
            context?.warn(
                "the sink has left out \(outdated.counted("change")) whose key has a later one in another partition, "
                    + "last at \(origin.title); it compares only recent keys, so others may end with their older change"
            )
            return
        }
        try await ensureMapping(for: change, of: record)
        queue.append(change)
        queuedBytes += change.size
        if queue.count >= mostChanges || queuedBytes >= mostBytes { try await sendQueue() }
    }

    private func ensureMapping(for change: DocumentChange, of record: ConnectRecord) async throws {
        guard change.document != nil, let schema = record.value.schema,
            rules.usesSchema(of: record.topic), !mapped.contains(change.target.index)
        else { return }
        try await rules.mapping.ensure(change.target.index.text, for: schema, on: servers)
        if mapped.count >= Self.mostIndices { mapped = [] }
        mapped.insert(change.target.index)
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

    /// After an item that may pass, all later ones are sent again too, which keeps each document's changes in order.
    private func send(_ changes: [DocumentChange]) async throws {
        var rest = changes[...]
        var failures = 0
        while !rest.isEmpty {
            let before = rest.count
            do { try await sendSome(of: &rest) } catch let error as ConnectError
                where error.kind == .outage
            {
                failures = rest.count < before ? 1 : failures + 1
                if failures > min(retries, 10) { throw error }
                try await runtime.sleep(
                    milliseconds: min(Int64(firstPause) << (failures - 1), 2000))
            }
        }
    }

    /// Makes one request, and removes the changes that are settled.
    private func sendSome(of rest: inout ArraySlice<DocumentChange>) async throws {
        let batch = rest.prefix(mostChanges)
        var body = ByteWriter()
        for change in batch { change.write(into: &body) }
        let response = try await servers.call("POST", Self.bulkTarget, body: body.finish())
        if response.status == 413 {
            guard batch.count == 1, let change = rest.popFirst() else {
                mostChanges = batch.count / 2
                return
            }
            // This document was the cause, so the others need no smaller requests.
            mostChanges = batchSize
            return try await refuse(
                change.record, because: "it is too large for the server", mayDrop: dropsMalformed)
        }
        guard response.isSuccess, let items = response.json["items"]?.elements,
            items.count == batch.count
        else {
            throw ConnectError(
                .failure, "a bulk request did not get a result for each item: \(response.summary)")
        }
        for (change, item) in zip(batch, items) {
            let result = item[change.action.rawValue] ?? .null
            try await settle(change, .init(status: result["status"]?.int ?? 0, json: result))
            rest.removeFirst()
        }
    }

    private func settle(_ change: DocumentChange, _ result: SearchServers.Response) async throws {
        if !change.hasKey, result.status == 200, change.origin.raw.offset < Self.earlyOffsets,
            !exchange(&hasWarnedOfReplacing, with: true)
        {
            context?.warn(
                "the index \(change.target.index) already had a document for \(change.origin.title); a repeat is harmless, "
                    + "but if the topic was created again, the sink is replacing the former one's documents; to keep "
                    + "them, give the records another index with the transform RegexRouter")
        }
        let isGone = change.action == .delete && result.status == 404
        if result.isSuccess || isGone { return conflicts.release(change.target) }
        let problem = "the index \(change.target.index) responds with \(result.summary)"
        if result.status == 409, change.version != nil {
            let reason = result.json["error"]?["reason"]?.text ?? ""
            guard let version = HeldConflicts.storedVersion(in: reason) else {
                throw ConnectError(.failure, problem)
            }
            return conflicts.hold(change, storedVersion: version, at: runtime.now)
        }
        // Without a version, a conflict means that somebody else has written at the same moment.
        if result.mayPass || result.status == 409 { throw ConnectError(.outage, problem) }
        guard result.blamesDocument else { throw ConnectError(.failure, problem) }
        try await refuse(change.record, because: problem, mayDrop: dropsMalformed)
    }

    // MARK: Bad records

    private func refuseInvalid(_ record: ConnectRecord, because reason: String) async throws {
        do { try await refuse(record, because: reason, mayDrop: dropsInvalid) } catch let stop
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
