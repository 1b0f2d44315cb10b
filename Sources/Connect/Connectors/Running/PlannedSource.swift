internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives
internal import LogCore

/// A configured source, as the log runs any source. Each call of `read` has a plan of its own.
struct PlannedSource: ConnectorSource {
    private let settings: ConnectSettings
    private let context: AttemptContext

    static func run(_ settings: ConnectSettings, _ plan: ConnectorPlan, _ run: ConnectorRun)
        async throws
    {
        guard let group = plan.name?.sourceGroup(run.host) else { return }
        let context = try await AttemptContext(plan, run, group: group, sources: [])
        try await run.log.run(
            PlannedSource(settings: settings, context: context), as: group, context.hooks)
    }

    func read(after offsets: SourceOffsets?, into feed: ConnectorFeed<SourceOffsets>) async throws {
        let plan = try ConnectorPlan.valid(settings, host: context.host)
        guard case .source(let task, let creation)? = plan.role else { return }
        let run = context.run
        if run.hasHadPosition.update({ exchange(&$0, with: offsets != nil) }), offsets == nil {
            run.warn("its position's topic was deleted, so it begins again and repeats its records")
        }
        defer { if feed.committed != nil { run.hasHadPosition.update { $0 = true } } }
        // What an earlier reading has sent and not committed is dropped.
        context.endCommitWait()
        let output = SourcePipeline(plan, creation, feed, context)
        try await task.read(after: offsets ?? SourceOffsets(), into: output, context)
    }
}

/// Transforms and converts a source's records, and creates their topics. Used by one task.
///
/// Bound: it keeps the limits of `topicLimit` topics.
private final class SourcePipeline: SourceOutput {
    /// What a topic takes.
    private struct Limits {
        let recordBytes: Int
        let needsKeys: Bool
        let partitions: Int
    }

    private static let topicLimit = 10_000
    private static let sendBytes = 128 << 10
    /// About what a batch of one record takes beside its contents.
    private static let batchBytes = 80

    private let plan: ConnectorPlan
    private let creation: TopicCreation
    private let feed: ConnectorFeed<SourceOffsets>
    private let context: AttemptContext
    private var pending = EventOutput()
    private var limits: [ExactString: Limits] = [:]
    private var hasSent = false

    init(
        _ plan: ConnectorPlan, _ creation: TopicCreation, _ feed: ConnectorFeed<SourceOffsets>,
        _ context: AttemptContext
    ) {
        self.plan = plan
        self.creation = creation
        self.feed = feed
        self.context = context
    }

    var isFull: Bool { pending.bytes >= Self.sendBytes }

    var committed: @Sendable () -> SourceOffsets? { { [feed] in feed.committed } }

    nonisolated(nonsending) func add(_ given: ConnectRecord) async throws {
        // A transform may have masked what no topic should have.
        var record = given
        if let fault = try await append(&record) { try await setAside(record, because: fault) }
    }

    nonisolated(nonsending) func addToEachPartition(_ given: ConnectRecord) async throws {
        var record = given
        if let fault = try await append(&record, toEachPartition: true) {
            try await setAside(record, because: fault)
        }
    }

    nonisolated(nonsending) func offer(_ given: ConnectRecord) async throws -> String? {
        var record = given
        return try await append(&record)
    }

    /// Transforms and converts the record. Returns why it is a bad one, if it is.
    private nonisolated(nonsending) func append(
        _ record: inout ConnectRecord, toEachPartition: Bool = false
    ) async throws -> String? {
        do {
            guard try plan.transforms.apply(to: &record) else { return nil }
            // Partitions may have been added since the limits were read.
            let limits =
                if !toEachPartition, let known = limits[record.topic] { known } else {
                    try await create(record.topic)
                }
            var encoded: NewRecord
            do { encoded = try plan.conversion.encode(record) } catch is ConverterNeed {
                encoded = try await ConnectorWaits.during("its converter's registry") {
                    try await RecordConversion.fulfilling { try plan.conversion.encode(record) }
                }
            }
            if toEachPartition, limits.needsKeys, encoded.key == nil { encoded.key = RecordBytes() }
            if toEachPartition, limits.partitions > 1 {
                encoded.headers.append(
                    LogHeader("__apus.truncation.partitions", RecordBytes("\(limits.partitions)")))
            }
            // An operator may have changed the topic meanwhile.
            if Self.misfit(of: encoded, record, limits) != nil,
                let misfit = Self.misfit(of: encoded, record, try await create(record.topic))
            {
                return misfit
            }
            if toEachPartition {
                for number in 0..<limits.partitions {
                    pending.append(encoded, to: record.topic, partition: number)
                }
            } else {
                pending.append(encoded, to: record.topic, partition: record.partition)
            }
            return nil
        } catch let error as ConnectError where error.kind == .record {
            return error.description
        }
    }

    /// The transforms may mask what no topic should have.
    nonisolated(nonsending) func reject(_ given: ConnectRecord, because reason: String) async throws
    {
        var record = given
        if (try? plan.transforms.apply(to: &record)) == false { return }
        try await setAside(record, because: reason)
    }

    /// A dead letter has the record as far as it has come, as JSON without schemas.
    private nonisolated(nonsending) func setAside(_ record: ConnectRecord, because reason: String)
        async throws
    {
        func json(_ datum: ConnectDatum) -> RecordBytes? {
            datum.value.isNull
                ? nil : RecordBytes((try? JSONEncoding().bytes(of: datum)) ?? Bytes(datum.javaText))
        }
        let key = json(record.key)
        let title =
            "a record for \(record.topic.prefix(300))"
            + (key.map { " with the key \("\($0)".prefix(200))" } ?? "")
        guard context.toleratesErrors else {
            throw ConnectError(.failure, "\(title): \(reason)\(AttemptContext.advice)")
        }
        if let topic = context.lettersTopic {
            let limits = if let known = limits[topic] { known } else { try await create(topic) }
            let headers = context.contextHeaders(
                record.topic, nil, stage: "TASK_POLL", reason: context.run.redacted(reason))
            var letter = NewRecord(json(record.value), key: key, headers: headers)
            if Self.size(of: letter) > limits.recordBytes {
                letter = NewRecord(
                    RecordBytes(), key: key.map { $0.count <= 1024 ? $0 : RecordBytes() },
                    headers: headers + [LogHeader("apus_dlt-omitted", "too large")])
            }
            pending.append(letter, to: topic)
        }
        context.count("\(title): \(reason)")
    }

    nonisolated(nonsending) func send(upTo offsets: SourceOffsets) async throws {
        if !exchange(&hasSent, with: true) { context.noteConnected() }
        let output = exchange(&pending, with: EventOutput())
        context.expectCommit()
        try await ConnectorWaits.during(AttemptContext.commitWait) {
            try await feed.send(output, upTo: offsets)
        }
    }

    private static func size(of record: NewRecord) -> Int { record.approximateSize + batchBytes }

    private static func misfit(of encoded: NewRecord, _ record: ConnectRecord, _ limits: Limits)
        -> String?
    {
        if size(of: encoded) > limits.recordBytes {
            return
                "it has \(size(of: encoded)) bytes, and the max.message.bytes of \(record.topic) leaves room for \(limits.recordBytes)"
        }
        if limits.needsKeys, encoded.key == nil {
            return "it has no key, and \(record.topic) is compacted"
        }
        if let number = record.partition, !(0..<limits.partitions).contains(number) {
            return "\(record.topic) has no partition \(number)"
        }
        return record.timestamp ?? 0 < 0 ? "its timestamp is negative" : nil
    }

    private nonisolated(nonsending) func create(_ topic: String) async throws -> Limits {
        try context.host.requireUsable(topic: topic)
        let backend = context.run.log.backend
        let request = creation.request(for: topic)
        do { try await backend.ensure(request) } catch let error as EventLogError
            where error.kind == .failed && request.replicas != nil
        {
            throw ConnectError(
                .failure, "cannot create the topic \(topic) as topic.creation.* asks: \(error)")
        }
        let limit = try await backend.recordLimit(of: topic)
        let found = Limits(
            // A store takes a send's records for one partition as one batch.
            recordBytes: limit.flatMap {
                $0.isAfterCompression
                    ? nil
                    : max($0.bytes - (backend.store == nil ? 0 : 2 * Self.sendBytes), $0.bytes / 2)
            } ?? .max,
            needsKeys: try await backend.isCompacted(topic) == true,
            partitions: try await backend.describe(topic).partitions)
        if limits.count >= Self.topicLimit { limits = [:] }
        limits[topic] = found
        return found
    }
}
