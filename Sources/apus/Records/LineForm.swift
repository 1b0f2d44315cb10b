internal import ApusAdministration
internal import ApusArguments
internal import ApusClient
internal import ApusJSONText
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusSchemas

/// How a line becomes a record.
struct LineForm: LineParser {
    /// What is wrong with a line.
    struct Malformed: Error { let reason: String }

    /// Whether lines are taken byte for byte.
    let isRaw: Bool
    let topic: String
    /// That of `--partition`, which replaces a line's own.
    let partition: PartitionIndex?
    /// For `--key-schema` and `--schema`.
    var keyEncoder: SubjectEncoder?
    var valueEncoder: SubjectEncoder?
    private let isJSON: Bool
    private let separator: String?
    private let separatorBytes: Bytes
    private let null: Bytes?
    private let fixedHeaders: [RecordHeader]
    /// Milliseconds from the reading of a line to its due time.
    private let delay: Int64?
    var clock: (any Clock)?

    private var headers: [RecordHeader] {
        guard let delay, let clock else { return fixedHeaders }
        let time = clock.wall().rawValue + min(delay, 1 << 50)
        return fixedHeaders + [RecordHeader(QueueHeaders.due, Bytes("\(time)"))]
    }

    init(_ options: Options, topic: String) throws(UsageError) {
        self.topic = topic
        try options.refuse("--from-json", with: "--key-separator", "--null")
        isRaw = options.has("--raw")
        isJSON = options.has("--from-json")
        separator = options.text("--key-separator")
        if separator == "" { throw UsageError(reason: "--key-separator needs some text") }
        separatorBytes = try options.unescaped("--key-separator") ?? Bytes("")
        null = options.text("--null").map { Bytes($0) }
        var headers = try options.pairs("--header").map { RecordHeader($0.name, Bytes($0.value)) }
        delay = options.text("--due").flatMap(TimeSpan.milliseconds)
        if delay == nil,
            let time = try options.value(
                "--due", expecting: "a length of time such as 30s, or \(UTCTime.expected)",
                {
                    ResetTarget.time($0).flatMap {
                        QueueHeaders.mistakenTimes.contains($0.rawValue) ? nil : $0
                    }
                })
        {
            headers.append(RecordHeader(QueueHeaders.due, Bytes("\(max(time.rawValue, 0))")))
        }
        fixedHeaders = headers
        partition = try options.number("--partition", in: 0...Int32.max).map { PartitionIndex($0) }
    }

    /// Returns nil for a blank line that cannot be a record: it is not JSON, or has no separator. Also
    /// for a record of an aborted transaction, as the console's export marks it.
    func record(_ line: Bytes) throws(Malformed) -> ProducerRecord? {
        var isBlank: Bool { (0..<line.count).allSatisfy { line[$0] == 0x20 || line[$0] == 0x09 } }
        if isJSON { return isBlank ? nil : try record(json: line) }
        if valueEncoder != nil, isBlank { return nil }
        var key: Bytes?
        var value = line
        if let separator {
            guard let parts = line.split(at: separatorBytes) else {
                if isBlank { return nil }
                throw Malformed(reason: "has no \"\(separator)\" between key and value")
            }
            key = parts.before == null ? nil : parts.before
            value = parts.after
        }
        if let text = key, let keyEncoder { key = try keyEncoder.encode(text: text) }
        return ProducerRecord(
            topic: topic, key: key,
            value: value == null ? nil : try valueEncoder?.encode(text: value) ?? value,
            rawHeaders: headers, partition: partition)
    }

    private func record(json line: Bytes) throws(Malformed) -> ProducerRecord? {
        let object: JSONValue
        do { object = try JSONValue(line, limits: JSONLimits(bytes: .max, isLenient: true)) } catch
        {
            throw Malformed(reason: line.text == nil ? "is not UTF-8" : "is \(error)")
        }
        // A forgotten value must not become a tombstone.
        guard let value = object["value"] else { throw Malformed(reason: "has no \"value\"") }
        if object["transaction"]?.text == "aborted" { return nil }
        if object["transaction"]?.text == "pending" {
            throw Malformed(
                reason: "is marked as pending, so its transaction may have been aborted")
        }
        // The console's export marks a record of which it has only the beginning.
        if object["truncated"] == .bool(true) {
            throw Malformed(reason: "is marked as truncated, so it lacks a part of its record")
        }
        var record = ProducerRecord(
            topic: topic, key: try part("key", object["key"] ?? .null, of: object, keyEncoder),
            value: try part("value", value, of: object, valueEncoder),
            rawHeaders: [], partition: partition)
        let wrongHeaders = Malformed(reason: "has headers that are not [[name, value], ...]")
        guard let pairs = (object["headers"] ?? .array([])).elements else { throw wrongHeaders }
        for pair in pairs {
            guard let parts = pair.elements, parts.count == 2, let name = try bytes(parts[0]) else {
                throw wrongHeaders
            }
            // Such a header would name another schema than the one that has encoded the part.
            if keyEncoder != nil, name == Bytes(SchemaFrame.keyHeader) { continue }
            if valueEncoder != nil, name == Bytes(SchemaFrame.valueHeader) { continue }
            record.rawHeaders.append(RecordHeader(key: name, value: try bytes(parts[1])))
        }
        record.rawHeaders += headers
        if partition == nil, let named = object["partition"], !named.isNull {
            guard let number = named.int.flatMap({ Int32(exactly: $0) }), number >= -1 else {
                throw Malformed(reason: "has a partition that is not a partition's number")
            }
            record.partition = number < 0 ? nil : number
        }
        if let time = object["timestamp"] {
            guard case .number(let digits) = time, let milliseconds = Int64(digits),
                milliseconds >= -1
            else {
                throw Malformed(reason: "has a timestamp that is not milliseconds since 1970")
            }
            record.timestamp = milliseconds < 0 ? nil : milliseconds
        }
        return record
    }

    private func part(
        _ name: String, _ value: JSONValue, of line: JSONValue, _ encoder: SubjectEncoder?
    )
        throws(Malformed) -> Bytes?
    {
        let wasDecoded = line["\(name)_schema"] != nil
        guard let encoder else {
            guard wasDecoded else { return try bytes(value) }
            let option = name == "key" ? "--key-schema" : "--schema"
            throw Malformed(reason: "has a \(name) that was decoded, so it needs \(option)")
        }
        // A null that was decoded is a value of the schema, and not a tombstone.
        return value.isNull && !wasDecoded ? nil : try encoder.encode(value)
    }

    private func bytes(_ value: JSONValue) throws(Malformed) -> Bytes? {
        if value == .null { return nil }
        if let text = value.text { return Bytes(text) }
        if let digits = value["base64"]?.text, let bytes = Base64.decode(digits) {
            return Bytes(bytes)
        }
        throw Malformed(
            reason: "has a key or value that is not a string, null or {\"base64\": ...}")
    }
}
