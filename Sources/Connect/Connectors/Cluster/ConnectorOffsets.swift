package import ApusConnectData
package import ApusEvents
internal import ApusJSONText
internal import ApusPrimitives
internal import LogCore

/// Makes a connector begin again: a source as if it had never run, and a sink at the earliest records of its topics.
///
/// The caller knows that the connector is not running.
package func resetOffsets(of plan: ConnectorPlan, on log: EventLog, host: ConnectHost) async throws
{
    try await ConnectorOffsets(plan, on: log, host: host).reset()
}

/// A connector's offsets, in the form of Kafka Connect's routes. Used by one task.
///
/// A source has them in its `SourceTopic`, and a sink in its group. A sink's offsets are never deleted, but set to the
/// earliest, because only a moved offset overrules the one that a target keeps. Wrong input is a `ConnectError` of the
/// kind `settings`, and changes nothing.
struct ConnectorOffsets {
    private enum Home {
        case source(any SourceTask, SourceTopic)
        case sink(SinkTopics, group: String)
    }

    private static let mostSourceBytes = 256 << 10

    private let home: Home
    private let log: EventLog
    private let host: ConnectHost

    init(_ plan: ConnectorPlan, on log: EventLog, host: ConnectHost) throws {
        self.log = log
        self.host = host
        switch (plan.role, plan.name) {
        case (.source(let task, _)?, let name?):
            home = .source(task, SourceTopic(of: name.sourceGroup(host), log.backend))
        case (.sink(_, let topics)?, let name?): home = .sink(topics, group: name.sinkGroup)
        default:
            try plan.requireValid()
            throw Self.wrong("the connector has no name or no class")
        }
    }

    /// An array of `{partition, offset}`. It leaves out where a sink has been set to the earliest record.
    func read() async throws -> JSONValue {
        switch home {
        case .source(_, let topic): return try await contents(of: topic)?.position ?? []
        case .sink(let wanted, let group):
            var entries: [JSONValue] = []
            for topic in try await existing(wanted) {
                let positions = try await log.backend.committedPositions(of: group, in: topic)
                if positions.isEmpty { continue }
                let starts = try await log.backend.offsets(of: topic, at: .earliest)
                for (number, start) in starts.enumerated() {
                    guard let found = positions[number],
                        found.offset > start || found.metadata.map(SinkStamp.isStamp) == true
                    else { continue }
                    entries.append([
                        "partition": [
                            "kafka_topic": .string(topic), "kafka_partition": .integer(number),
                        ],
                        "offset": ["kafka_offset": .integer(found.offset)],
                    ])
                }
            }
            return .array(entries)
        }
    }

    func reset() async throws {
        switch home {
        case .source(_, let topic):
            if try await log.facts(of: topic.name) == nil { return }
            try await topic.overwrite(position: .null, topicIDs: [:])
        case .sink(let wanted, let group):
            for topic in try await existing(wanted) {
                let starts = try await log.backend.offsets(of: topic, at: .earliest)
                try await log.backend.setPositions(of: group, in: topic, to: starts)
            }
        }
    }

    /// - Parameter entries: each is `{partition, offset}`. An offset that is null resets its partition.
    func change(_ entries: [JSONValue]) async throws {
        let changes = try entries.map { entry in
            let offset = entry["offset"].flatMap { $0.isNull ? nil : $0 }
            guard let partition = entry["partition"], partition.members != nil,
                offset == nil || offset?.members != nil
            else {
                throw Self.wrong(
                    "each partition must be an object, and each offset an object or null")
            }
            return (partition: partition, offset: offset)
        }
        switch home {
        case .source(let task, let topic):
            var offsets = try SourceOffsets(json: try await contents(of: topic)?.position ?? [])
            for change in changes { offsets[change.partition] = change.offset }
            guard offsets.json.bytes().count <= Self.mostSourceBytes else {
                throw Self.wrong("a source's offsets may have \(Self.mostSourceBytes >> 10) KiB")
            }
            if offsets.entries.isEmpty { return try await reset() }
            do { try task.check(offsets) } catch { throw Self.wrong("\(error)") }
            try await topic.overwrite(position: offsets.json)
        case .sink(let wanted, let group):
            for (topic, offsets) in try await checked(changes, among: existing(wanted)) {
                try await log.backend.setPositions(of: group, in: topic, to: offsets)
            }
        }
    }

    /// The topics that the connector has used, each with a number that changes when it uses the topic again.
    ///
    /// For a source that is the end of the topic, which other writers move too.
    func topicMarks() async throws -> [(topic: String, mark: Int64)] {
        var marks: [(topic: String, mark: Int64)] = []
        switch home {
        case .source(_, let own):
            let written = try await contents(of: own)?.topicIDs ?? [:]
            for topic in try await log.topics() where written[topic] != nil && topic != own.name {
                let ends = try await log.backend.offsets(of: topic, at: .latest)
                marks.append((topic, ends.reduce(0, &+)))
            }
        case .sink(let wanted, let group):
            for topic in try await existing(wanted) {
                let sum = try await log.backend.positions(of: group, in: topic).values.reduce(0, &+)
                if sum != 0 { marks.append((topic, sum)) }
            }
        }
        return marks
    }

    private func checked(
        _ changes: [(partition: JSONValue, offset: JSONValue?)], among topics: [String]
    ) async throws -> [String: [Int: Int64]] {
        func number(_ json: JSONValue?) -> Int64? {
            json?.int64 ?? json?.text.flatMap { Int64($0) }
        }
        // Topic names are ASCII.
        var bounds: [String: [(start: Int64, end: Int64)]] = [:]
        var result: [String: [Int: Int64]] = [:]
        for (partition, offset) in changes {
            guard let topic = partition["kafka_topic"]?.text,
                let index = number(partition["kafka_partition"]).flatMap({ Int(exactly: $0) })
            else { throw Self.wrong("a sink's partition needs kafka_topic and kafka_partition") }
            guard topics.contains(exactly: topic) else {
                throw Self.wrong(
                    "the sink reads no topic \(topic.prefix(300)), or it does not exist")
            }
            if bounds[topic] == nil {
                let starts = try await log.backend.offsets(of: topic, at: .earliest)
                let ends = try await log.backend.offsets(of: topic, at: .latest)
                bounds[topic] = zip(starts, ends).map { ($0, $1) }
            }
            guard let all = bounds[topic], all.indices.contains(index) else {
                throw Self.wrong("\(topic) has no partition \(index)")
            }
            let (start, end) = all[index]
            guard let next = offset == nil ? start : number(offset?["kafka_offset"]),
                start <= next, next <= end
            else {
                throw Self.wrong(
                    "the kafka_offset of \(topic)-\(index) must be a number from \(start) to \(end)"
                )
            }
            result[topic, default: [:]][index] = next
        }
        return result
    }

    private func contents(of topic: SourceTopic) async throws -> SourceTopic.Contents? {
        try await log.facts(of: topic.name) == nil ? nil : try await topic.read()
    }

    private func existing(_ wanted: SinkTopics) async throws -> [String] {
        try await log.topics().filter { wanted.includes($0) && !host.isOwnTopic($0) }
    }

    private static func wrong(_ text: String) -> ConnectError { ConnectError(.settings, text) }
}
