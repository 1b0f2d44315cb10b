package import ApusJSONText
internal import ApusPrimitives
internal import LogCore

/// The compacted topic in which a source keeps its position. Whoever owns its one partition runs the source.
///
/// It has two keys. `position` is written by each commit. `topics` has the ids of the topics that the source has written
/// to. It is written when it changes and now and then besides, so that both keys are near the end.
package struct SourceTopic: Sendable {
    /// The newest value of each key.
    package struct Contents: Sendable {
        /// nil if there is none, or it has been reset.
        package var position: JSONValue?
        /// Names the commit that has written the position.
        var token = ""
        /// Topic names are ASCII.
        package var topicIDs: [String: String] = [:]
    }

    private static let positionKey: RecordBytes = "position"
    private static let topicsKey: RecordBytes = "topics"

    package let name: String
    let backend: any EventBackend
    private let source: String

    package init(of source: String, _ backend: any EventBackend) {
        name = source + "-position"
        self.source = source
        self.backend = backend
    }

    var place: Place { Place(name, 0) }

    /// The topic is synced, so that no power cut separates records from their position.
    func ensure() async throws {
        if try await EventLog(backend).facts(of: name) != nil { return }
        var request = TopicRequest(name, partitions: 1)
        request.isCompacted = true
        request.segmentBytes = 4 << 20
        request.isSynced = true
        try await backend.ensure(request)
    }

    /// Waits for the transactions that are open. It reads from the end, further back each time, until it has both keys.
    package func read() async throws -> Contents {
        let start = try await backend.offsets(of: name, at: .earliest)[0]
        let end = try await backend.ends(of: name, partitions: 1, includingOpen: true)[0]
        var span: Int64 = 4096
        while true {
            var position: LogRecord?
            var topics: LogRecord?
            let first = max(end - span, start)
            let request = ReadRequest(
                topic: name, start: .state(partition: 0, from: first), stop: .end)
            try await backend.read(request) { feed in
                while let records = try await feed.next(limit: nil) {
                    position = records.last { $0.key == Self.positionKey } ?? position
                    topics = records.last { $0.key == Self.topicsKey } ?? topics
                }
            }
            if first == start || position != nil && topics != nil {
                return try contents(position: position, topics: topics)
            }
            span = span < 1 << 56 ? span * 64 : .max
        }
    }

    /// Replaces what is given. Throws `invalidArgument` if the source is running.
    package func overwrite(position: JSONValue? = nil, topicIDs: [String: String]? = nil)
        async throws
    {
        var output = EventOutput()
        if let topicIDs { add(topicIDs: topicIDs, to: &output) }
        if let position {
            add(
                position: position, token: "\(UUID128.random(backend.runtime.world.random))",
                to: &output)
        }
        try await ensure()
        // A name cannot be moved while it reads.
        do {
            try await backend.setPositions(
                of: source, in: name, to: try await backend.offsets(of: name, at: .latest))
        } catch let error as EventLogError where error.kind == .invalidArgument {
            throw EventLogError(
                .invalidArgument,
                "it is running; stop it first. One that was killed counts until session.timeout.ms has passed",
                cause: error)
        }
        try await backend.append(output)
    }

    func add(position: JSONValue, token: String, to output: inout EventOutput) {
        add(
            ["version": 1, "token": .string(token), "position": position], Self.positionKey, &output
        )
    }

    func add(topicIDs: [String: String], to output: inout EventOutput) {
        let members = topicIDs.sorted { $0.key < $1.key }.map {
            ($0.key, JSONValue.string($0.value))
        }
        add(["version": 1, "topics": .object(JSONMembers(members))], Self.topicsKey, &output)
    }

    private func add(_ value: JSONValue, _ key: RecordBytes, _ output: inout EventOutput) {
        output.append(NewRecord(RecordBytes(value.bytes()), key: key), to: name, partition: 0)
    }

    private func contents(position: LogRecord?, topics: LogRecord?) throws -> Contents {
        var contents = Contents()
        if let json = try json(of: position) {
            contents.token = json["token"]?.text ?? ""
            contents.position = json["position"].flatMap { $0.isNull ? nil : $0 }
        }
        for member in try json(of: topics)?["topics"]?.members ?? [:] {
            contents.topicIDs[member.name] = member.value.text
        }
        return contents
    }

    private func json(of record: LogRecord?) throws -> JSONValue? {
        guard let record, let value = record.value else { return nil }
        guard let json = try? JSONValue(value.bytes), json["version"] == 1 else {
            throw EventLogError(
                .decodingFailed,
                "offset \(record.offset) of \(name) was written by a later release or by another program"
            )
        }
        return json
    }
}
