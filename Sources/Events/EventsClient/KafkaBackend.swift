// Whoever imports this module sees the client and the log's own types too.
@_exported public import ApusClient
@_exported public import ApusEvents
internal import ApusPrimitives
package import ApusRecordFormat
internal import ApusWireProtocol
package import LogCore

extension Kafka {
    /// This client's cluster as an `EventLog`, which uses the client's settings and ends with it.
    public var log: EventLog { log(in: .system) }

    package func log(in runtime: EventRuntime) -> EventLog {
        EventLog(KafkaBackend(.success(self), runtime: runtime))
    }
}

/// An `EventLog` on a client: a name is a consumer group.
package struct KafkaBackend: EventBackend {
    private let client: Result<Kafka, EventLogError>
    /// A node, which would stop if nothing referred to it.
    private let owner: (any Sendable)?
    package let runtime: EventRuntime

    /// - Parameter client: or the error that every call throws.
    package init(
        _ client: Result<Kafka, EventLogError>, owner: (any Sendable)? = nil,
        runtime: EventRuntime = .system
    ) {
        (self.client, self.owner, self.runtime) = (client, owner, runtime)
    }

    package var store: LogStore? { nil }

    var session: Session { get throws { try Session(try client.get(), runtime) } }

    package func reportStall(_ message: String) { try? client.get().report(.stalled, message) }

    package func ensure(_ topic: String, partitions: Int, keeping: Retention, isState: Bool)
        async throws
    {
        if try await exists(topic) { return }
        let more = isState ? ["segment.bytes": "\(64 << 20)"] : [:]
        try await translating { try await create(topic, partitions, keeping, settings: more) }
    }

    package func ensure(_ topic: String, partitions: Int, forCopiesFrom sources: [String])
        async throws
    {
        if try await exists(topic) { return }
        try await translating {
            try await session.kafka.createTopic(forCopiesFrom: sources) {
                try await create(topic, partitions, .forever, settings: $0)
            }
        }
    }

    package func ensure(_ request: TopicRequest) async throws {
        if try await exists(request.name) {
            if request.isSynced { _ = try await requireSync(of: request.name) }
            return
        }
        var (own, replicas) = (["cleanup.policy": request.cleanup.rawValue], request.replicas)
        if let model = request.model {
            let theirs = try await settings(of: model)
            own["max.message.bytes"] = theirs?["max.message.bytes"]
            if theirs?["cleanup.policy"] == "compact" {
                own["retention.ms"] = "-1"
            } else if theirs != nil {
                // On Apus only a retention that is not set counts from a record's arrival.
                let given = try await translating {
                    try await session.kafka.admin.givenSettings(ofTopic: model)
                }
                for name in ["retention.ms", "retention.start.timestamp"] {
                    own[name] = given[name]
                }
            }
            let info = try await translating { try await session.kafka.admin.describeTopic(model) }
            // A partition that is being moved has more.
            if replicas == nil, let count = info.partitions.map(\.replicas.count).min() {
                replicas = await Admin(try session.kafka.cluster)
                    .replicationFactor(atLeast: count, ofNew: request.name)
            }
        }
        if request.isReplicated {
            let count = try await replicasToExpect()
            replicas = await Admin(try session.kafka.cluster)
                .replicationFactor(atLeast: count, ofNew: request.name)
            if count == 3 { own["min.insync.replicas"] = "2" }
        }
        if request.usesAppendTime { own["message.timestamp.type"] = "LogAppendTime" }
        own["segment.bytes"] = request.segmentBytes.map { "\($0)" }
        if request.keepsDefaults { own["cleanup.policy"] = nil }
        own.merge(request.settings) { $1 }
        if let retention = request.retention { own["retention.ms"] = "\(retention)" }
        let make: @Sendable ([String: String]) async throws -> Void = { [replicas] in
            try await create(request.name, request.partitions, replicas: replicas, settings: $0)
        }
        try await translating {
            try await request.isSynced ? KafkaAdmin.creatingSynced(own, make) : make(own)
        }
    }

    package func requireSync(of topic: String) async throws -> String? {
        try await translating { try await session.kafka.admin.requireSync(of: topic) }
    }

    /// Asked before a topic is created, because a program that may not create topics may still use those
    /// that exist.
    private func exists(_ topic: String) async throws -> Bool {
        do { try await session.require(topic, asksAgain: true) } catch let error as EventLogError
            where error.kind == .unknownTopic
        {
            return false
        }
        return true
    }

    /// Throws the client's errors.
    private func create(
        _ topic: String, _ partitions: Int, _ keeping: Retention, settings more: [String: String]
    ) async throws {
        // Each is stated, because the cluster's defaults delete records.
        var settings = [
            "cleanup.policy": keeping.isCompacted ? "compact" : "delete",
            "retention.ms": "\(keeping.age?.wholeMilliseconds ?? -1)", "retention.bytes": "-1",
        ].merging(more) { $1 }
        if keeping.isCompacted { settings["delete.retention.ms"] = "86400000" }
        try await create(topic, partitions, replicas: nil, settings: settings)
    }

    private func create(
        _ topic: String, _ partitions: Int, replicas: Int?, settings: [String: String]
    ) async throws {
        let session = try session
        let deadline =
            runtime.now.adding(
                milliseconds: min(session.kafka.settings.operationTimeout, .seconds(3600))
                    .wholeMilliseconds)
        while true {
            do {
                try await session.kafka.admin.createTopic(
                    topic, partitions: partitions < 0 ? nil : Int32(partitions),
                    replicationFactor: replicas.map(Int16.init(clamping:)), settings: settings)
                break
            } catch let error as KafkaError {
                if error.kind == .topicExists { break }
                guard error.code == ErrorCode.invalidReplicationFactor.rawValue else { throw error }
                // Nodes that start together may not all have joined yet. The error is translated, so that
                // this wait is not repeated with another size limit.
                guard replicas == nil, runtime.now < deadline else {
                    throw EventLogError.translating(error)
                }
                try await runtime.sleep(milliseconds: 200)
            }
        }
        session.noteExisting(topic)
    }

    /// nil if the program may not read settings, or the broker does not know a new topic yet.
    func settings(of topic: String) async throws -> [String: String]? {
        do {
            return try await translating { try await session.kafka.admin.settings(ofTopic: topic) }
        } catch let error as EventLogError where [.denied, .unknownTopic].contains(error.kind) {
            return nil
        }
    }

    package func recordLimit(of topic: String) async throws -> RecordLimit? {
        let compresses = try session.kafka.settings.producer.compression != .none
        return try await settings(of: topic)?["max.message.bytes"].flatMap { Int($0) }.map {
            RecordLimit(bytes: $0, isAfterCompression: compresses)
        }
    }

    package func deletesRecords(_ topic: String) async throws -> Bool {
        guard let settings = try await settings(of: topic) else { return false }
        return settings["cleanup.policy", default: "compact"] != "compact"
            && ["retention.ms", "retention.bytes"].contains { settings[$0, default: "-1"] != "-1" }
    }

    package func isCompacted(_ topic: String) async throws -> Bool? {
        try await settings(of: topic)?["cleanup.policy"].map { $0 != "delete" }
    }

    package func tombstoneRetention(of topic: String) async throws -> Int64? {
        try await settings(of: topic)?["delete.retention.ms"].flatMap { Int64($0) }
    }

    package func describe(_ topic: String) async throws -> TopicFacts {
        try await session.describe(topic)
    }

    package func describe(_ topics: [String]) async throws -> [TopicFacts] {
        let session = try session
        do {
            return try await translating { try await session.kafka.describe(topics: topics) }.map {
                TopicFacts(id: $0.id ?? "", partitions: $0.partitions.count)
            }
        } catch let error as EventLogError where error.kind == .unknownTopic {
            // One at a time, which waits for a broker that does not know a new topic yet.
            var facts: [TopicFacts] = []
            for topic in topics { facts.append(try await session.describe(topic)) }
            return facts
        }
    }

    package func grow(_ topic: String, to partitions: Int) async throws {
        let kafka = try session.kafka
        do {
            try await kafka.admin.increasePartitions(of: topic, to: Int32(clamping: partitions))
        } catch let error as KafkaError {
            // The topic has that many partitions already.
            if error.code == ErrorCode.invalidPartitions.rawValue { return }
            throw EventLogError.translating(error)
        }
    }

    package func trim(before offsets: [Place: Int64]) async throws {
        let all = Dictionary(offsets.map { (KafkaPartition($0), $1) }) { $1 }
        try await translating { try await session.kafka.deleteRecords(before: all) }
    }

    package func partition(of key: RecordBytes, among count: Int) -> Int? {
        try? client.get().partition(of: key.bytes, among: count)
    }

    package func placesWithState(of name: String) async throws -> [Place] {
        let metadata = try await translating { try await session.kafka.offsetMetadata(of: name) }
        return StateMark.partitions(in: metadata).map(\.place)
    }

    package func offsets(of topic: String, at position: ReadPosition) async throws -> [Int64] {
        let session = try session
        let places = try await session.places(of: topic)
        let ends = try await session.ends(of: places)
        if position == .latest { return places.map { ends[$0] ?? 0 } }
        let found = try await translating {
            try await session.kafka.admin.offsets(of: topic, at: ReadStart(position))
        }
        return places.map { place in
            let offset = found[KafkaPartition(place)] ?? 0
            // A time after the last committed record must not skip an open transaction.
            if case .time = position { return min(offset, ends[place] ?? 0) }
            return offset
        }
    }

    package func ends(of topic: String, partitions: Int, includingOpen: Bool) async throws
        -> [Int64]
    {
        let all = (0..<partitions).map { KafkaPartition(Place(topic, $0)) }
        let found = try await translating {
            try await session.kafka.ends(of: all, isStable: !includingOpen)
        }
        return all.map { found[$0] ?? 0 }
    }

    package func gaps(of topic: String, below ends: [Int: Int64]) async throws -> [Int: OffsetGaps]
    {
        let all = Dictionary(ends.map { (KafkaPartition(Place(topic, $0)), $1) }) { $1 }
        let found = try await translating { try await session.kafka.gaps(below: all) }
        return Dictionary(found.map { (Int($0.partition), $1) }) { $1 }
    }

    package func positions(of name: String, in topic: String) async throws -> [Int: Int64] {
        let all = try await translating { try await session.kafka.admin.committedOffsets(of: name) }
        return Dictionary(all.filter { $0.key.topic == topic }.map { (Int($0.partition), $1) }) {
            $1
        }
    }

    package func committedPositions(of name: String, in topic: String) async throws -> [Int:
        CommittedPosition]
    {
        let offsets = try await positions(of: name, in: topic)
        if offsets.isEmpty { return [:] }
        let marks = try await translating { try await session.kafka.offsetMetadata(of: name) }
        return offsets.reduce(into: [:]) { positions, next in
            let mark = marks[KafkaPartition(Place(topic, next.key))] ?? ""
            positions[next.key] = CommittedPosition(
                next.value, by: StateMark.author(of: mark), metadata: mark)
        }
    }

    package func setPositions(of name: String, in topic: String, to offsets: [Int: Int64])
        async throws
    {
        let all = offsets.map { (KafkaPartition(Place(topic, $0)), $1) }
        try await translating {
            try await session.kafka.admin.setOffsets(of: name, to: Dictionary(all) { $1 })
        }
    }

    package nonisolated(nonsending) func append(_ output: EventOutput) async throws {
        let session = try session
        let turn = try WriteTurn(for: output, session, on: #isolation)
        defer { turn?.pass(.finished) }
        for part in output.parts { try await session.require(part.topic) }
        try await turn?.waitUntilEarlierOnes(are: .handedOver)
        var sending = try await translating { try BulkSend(session.kafka) }
        do {
            for part in output.parts { try await sending.add(RecordBulk(part)) }
            turn?.pass(.handedOver)
            try await sending.wait(isUrgent: output.isUrgent)
        } catch {
            guard var error = EventLogError.translating(error) as? EventLogError else {
                throw error
            }
            let count = output.parts.reduce(0) { $0 + $1.records.count }
            if count > 1, !sending.isEmpty { error.isOutcomeUnknown = true }
            throw error
        }
    }

    package nonisolated(nonsending) func commit(_ output: EventOutput, instance: String?)
        async throws
    {
        let session = try session
        let turn = try WriteTurn(for: output, session, on: #isolation)
        defer { turn?.pass(.finished) }
        try await turn?.waitUntilEarlierOnes(are: .finished)
        let id = try await TransactionID(for: "apus", instance: instance, session)
        defer { id.release() }
        do {
            _ = try await session.commit(output, as: id) { _ in }
        } catch {
            if (error as? KafkaError)?.kind == .fenced { id.retire() }
            throw EventLogError.translating(error)
        }
    }

    package nonisolated(nonsending) func read(
        _ request: ReadRequest,
        _ body: nonisolated(nonsending) (any RecordFeed) async throws -> Void
    ) async throws {
        try await ConsumerFeed.lend(request, of: self, body)
    }

    package nonisolated(nonsending) func work(
        _ request: WorkRequest,
        _ body: nonisolated(nonsending) (any WorkFeed) async throws -> Void
    ) async throws {
        try await GroupFeed.lend(request, try session, body)
    }
}
