internal import ApusEvents
internal import ApusPrimitives
internal import LogCore

/// The two topics of a replicated state. Only partition 0 of each is used.
struct StateTopics: Sendable {
    let name: String
    let log: EventLog
    var commands: String { name + "-commands" }
    var snapshots: String { name + "-snapshots" }
    var backend: any EventBackend { log.backend }
    var runtime: EventRuntime { backend.runtime }

    init(name: String, log: EventLog) throws {
        if let error = EventLogError(checking: name, limit: 200) { throw error }
        self.name = name
        self.log = log
    }

    /// Creates both unless they exist, and reports what an accident could take from them.
    func prepare() async throws {
        for topic in [commands, snapshots] { try await requireOwn(topic) }
        for topic in [commands, snapshots] {
            try await ensure(topic)
            let isCompacted = try await backend.isCompacted(topic) == true
            if try await backend.deletesRecords(topic) || isCompacted {
                throw EventLogError(
                    .invalidArgument,
                    "\(topic) must keep its records until the state \(name) trims it; give it "
                        + "cleanup.policy=delete, retention.ms=-1 and retention.bytes=-1")
            }
            for risk in try await backend.risks(to: topic) { backend.reportLoss(risk) }
        }
    }

    /// A state trims its topics, so it must not adopt one that another program has filled.
    private func requireOwn(_ topic: String) async throws {
        var first: LogRecord?
        do {
            try await read(topic, from: try await start(of: topic), until: .end) { records in
                first = records.first
                return first == nil
            }
        } catch let error as EventLogError
            where [.unknownTopic, .offsetOutOfRange].contains(error.kind)
        {
            // It is new, or an instance is trimming it.
        }
        // "APS" begins the records of both topics.
        guard let first, first.value?.starts(with: "APS".utf8) != true else { return }
        throw EventLogError(
            .invalidArgument,
            "\(topic) has records of another program, which the state \(name) would delete; give the state another name"
        )
    }

    func ensure(_ topic: String) async throws {
        var request = TopicRequest(topic, partitions: 1)
        request.retention = -1
        request.isSynced = true
        request.isReplicated = true
        request.usesAppendTime = true
        // Trimming frees whole segments only.
        request.segmentBytes = 8 << 20
        request.settings = [
            "retention.bytes": "-1", "max.message.bytes": "1048588",
            "unclean.leader.election.enable": "false",
        ]
        try await backend.ensure(request)
    }

    nonisolated(nonsending) func append(_ values: [Bytes], to topic: String) async throws {
        var output = EventOutput()
        output.isUrgent = true
        for value in values {
            output.append(NewRecord(RecordBytes(value)), to: topic, partition: 0)
        }
        try await backend.append(output)
    }

    /// Returns once the leaders that this client knows have committed a record, which a former leader cannot. What they
    /// say about their offsets is then current.
    func proveLeaders() async throws {
        let probe = CommandBatch(kind: .probe, writer: 0).encoded
        try await ensure(snapshots)
        for topic in [commands, snapshots] { try await append([probe], to: topic) }
    }

    func start(of topic: String) async throws -> Int64 {
        try await backend.offsets(of: topic, at: .earliest).first ?? 0
    }

    func end(of topic: String) async throws -> Int64 {
        try await backend.ends(of: topic, partitions: 1, includingOpen: true).first ?? 0
    }

    /// Reads durable records until the stop point, or until `take` returns false. Without an end, it also returns when
    /// it would go on over a new connection, so that the caller can check that the log is still the same.
    nonisolated(nonsending) func read(
        _ topic: String, from offset: Int64, until stop: StopPoint,
        _ take: nonisolated(nonsending) ([LogRecord]) async throws -> Bool
    ) async throws {
        var request = ReadRequest(topic: topic, start: .offsets([offset]), stop: stop)
        request.endsAtReconnect = !stop.isAtEnd
        try await backend.read(request) { feed in
            while let records = try await feed.next(limit: nil)?.filter({ $0.partition == 0 }) {
                if let last = records.last { try await log.awaitDurability(of: last, in: topic) }
                guard try await take(records) else { return }
                try Task.checkCancellation()
            }
        }
    }

    /// Adds the way out to what is known about a loss.
    func lostHistory(_ finding: String) -> EventLogError {
        EventLogError(
            .lostHistory,
            "\(finding); a topic of the state \(name) was deleted, truncated or restored. Put both topics back "
                + "as they were, or stop all instances and call log.recover to go on with what is left"
        )
    }
}

extension LogRecord {
    var digest: Digest { Digest(of: value?.bytes ?? .empty) }
}

extension CommandRecord {
    init(_ record: LogRecord, movedBy shift: Int64 = 0) {
        self.init(
            offset: record.offset + shift, time: record.timestamp,
            value: record.value?.bytes ?? .empty)
    }
}
