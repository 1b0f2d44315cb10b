internal import ApusClient
internal import ApusHTTP
internal import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat

/// `GET /topics/T/records`, which reads by a cursor, and Redpanda's `GET /topics/T/partitions/P/records`.
struct ReadRoutes {
    private static let recordLimit: Int64 = 10_000
    private static let byteLimit: Int64 = 8 << 20
    private static let waitLimit: Int64 = 60_000

    let kafka: Kafka
    let meters: ServingMeters
    let random: any RandomSource
    let request: HTTPRequest

    /// A parameter above `limit` counts as that.
    private func number(_ name: String, from least: Int64, limit: Int64) throws -> Int64? {
        guard let text = request.query[name] else { return nil }
        guard let number = Int64(text), number >= least else {
            throw RegistryError(400, "The parameter \(name) must be a number from \(least) on.")
        }
        return min(number, limit)
    }

    private func page(records: Int64) throws -> RecordPage {
        let bytes = try number("max_bytes", from: 1, limit: Self.byteLimit) ?? 1 << 20
        return RecordPage(records: Int(records), bytes: Int(bytes))
    }

    private func deadline(_ name: String) throws -> MonotonicTime {
        let wait = try number(name, from: 0, limit: Self.waitLimit) ?? 0
        return kafka.cluster.clock.monotonic().adding(milliseconds: wait)
    }

    // MARK: By a cursor

    func page(of name: String) async throws -> HTTPResponse {
        var page = try page(records: number("max", from: 1, limit: Self.recordLimit) ?? 500)
        let deadline = try deadline("wait")
        let reader = try await reader(of: name)
        try await reader.read(into: &page, waitingUntil: deadline)
        var json = JSONWriter(escaping: .terminal)
        json.object { json in
            json.name("records")
            json.array {
                for (record, partition) in page.records { $0.write(record, of: partition) }
            }
            json.member("cursor", reader.cursor.text)
        }
        return HTTPResponse(.ok, contentType: HTTPResponse.plainJSON, body: json.finish())
    }

    /// A reader of all partitions, at the place that Last-Event-ID or the parameter `from` names.
    func reader(of name: String) async throws -> TopicReader {
        let resumed = request.fields["last-event-id"].flatMap { $0.isEmpty ? nil : $0 }
        let from = resumed ?? request.query["from"] ?? "earliest"
        let topic = try await TopicRoutes.describe(name, kafka.cluster)
        let cursor = TopicCursor(from)
        var offsets: [Int32: Int64] = [:]
        for (number, offset) in (cursor?.offsets ?? []).enumerated() {
            offsets[Int32(number)] = offset
        }
        if cursor == nil { offsets = try await self.offsets(in: topic, from: from) }
        let reader = TopicReader(topic, offsets: offsets, for: self)
        try reader.check(cursor?.topicID ?? .zero)
        try reader.addPartitions(of: topic)
        return reader
    }

    private func offsets(in topic: ClusterMetadata.Topic, from: String) async throws -> [Int32:
        Int64]
    {
        let partitions = topic.partitions.map(\.index.rawValue)
        func offsets(at query: OffsetQuery) async throws -> [Int32: Int64] {
            try await kafka.cluster.offsets(of: topic.name, partitions, at: query)
        }
        if from == "earliest" { return try await offsets(at: .earliest) }
        if from == "latest" { return try await offsets(at: .latestStable) }
        // A plus in a query is a blank.
        guard let time = Timestamp(iso8601: from.replacing(" ", with: "+")) else {
            throw RegistryError(
                400,
                "The parameter from must be earliest, latest, a time such as 2024-05-01T10:30:00Z, "
                    + "or a whole cursor.")
        }
        // The ends come first, so that a record that is written in between is not skipped.
        let ends = try await offsets(at: .latestStable)
        return ends.merging(try await offsets(at: .time(time))) { $1 }
    }

    // MARK: By an offset

    func page(of name: String, partition: Int32) async throws -> HTTPResponse {
        guard let offset = try number("offset", from: 0, limit: .max) else {
            throw RegistryError(400, "The parameter offset is missing.")
        }
        var page = try page(records: Self.recordLimit)
        let deadline = try deadline("timeout")
        let topic = try await TopicRoutes.describe(name, kafka.cluster)
        guard partition < topic.partitions.count else { throw RegistryError.noPartition(partition) }
        let reader = TopicReader(topic, offsets: [partition: offset], for: self)
        try await reader.read(into: &page, waitingUntil: deadline)
        let isJSON = request.fields["accept"]?.contains("vnd.kafka.json") == true
        var found: [JSONValue] = []
        for (record, _) in page.records {
            guard let key = Self.embed(record.key, asJSON: isJSON),
                let value = Self.embed(record.value, asJSON: isJSON)
            else {
                if !found.isEmpty { break }
                throw RegistryError(
                    406,
                    "The record at offset \(record.offset) is not JSON. "
                        + "Accept application/vnd.kafka.binary.v2+json to read it.")
            }
            found.append([
                "topic": .string(name), "key": key, "value": value,
                "partition": .integer(partition),
                "offset": .integer(record.offset.rawValue),
            ])
        }
        return HTTPResponse(
            .array(found), as: "application/vnd.kafka.\(isJSON ? "json" : "binary").v2+json")
    }

    private static func embed(_ bytes: Bytes?, asJSON: Bool) -> JSONValue? {
        guard let bytes else { return .null }
        return asJSON ? try? JSONValue(bytes) : .optional(Base64.encode(bytes: bytes).text)
    }
}
