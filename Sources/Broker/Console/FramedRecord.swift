internal import ApusJSONText
internal import ApusPrimitives
internal import ApusRecordFormat

/// A record as the gateway decodes it: with only the parts that may name a schema, and those in full.
struct FramedRecord: Sendable {
    /// The longest key or value that is decoded. Two in Base64 must fit in one request of the page.
    static let partLimit = 350 << 10

    /// Null if there is nothing to decode.
    private(set) var json = JSONValue.null
    /// Which of "key" and "value" name no schema.
    private(set) var plainParts: [String] = []
    /// Whether a part may name a schema, but is over the limit.
    private(set) var isTooLong = false

    init(_ record: Record, topic: String, limit: Int = partLimit) {
        func base64(_ bytes: Bytes) -> JSONValue { .string(Base64.encode(bytes.array)) }
        var found: JSONMembers = [:]
        var headers: [JSONValue] = []
        for (name, data) in [("key", record.key), ("value", record.value)] {
            guard let data else { continue }
            let header = record.headers.last { $0.key == Self.headerNames[name] }
            if let header, let id = header.value, id.count <= 1024 {
                headers.append([base64(header.key), base64(id)])
            } else if data.count < 5 || data[0] > 1 {
                plainParts.append(name)
                continue
            }
            if data.count <= limit { found[name] = base64(data) } else { isTooLong = true }
        }
        if found.isEmpty { return }
        found["topic"] = .string(topic)
        found["headers"] = .array(headers)
        json = .object(found)
    }

    private static let headerNames = [
        "key": Bytes("__key_schema_id"), "value": Bytes("__value_schema_id"),
    ]
}

extension Record {
    /// The record as the page shows it, given the gateway's response for it.
    ///
    /// - Parameter failure: set to the reason if a part stays bytes.
    func decoded(as response: JSONValue?, failure: inout String?) -> Record {
        func shown(_ name: String, _ stored: Bytes?) -> Bytes? {
            if let json = response?[name]?["json"]?.text { return Bytes(json) }
            // A small 64-bit integer only seems to name a schema.
            if stored?.count != 8 { failure = failure ?? response?[name]?["reason"]?.text }
            return stored
        }
        var record = self
        (record.key, record.value) = (shown("key", key), shown("value", value))
        return record
    }
}
