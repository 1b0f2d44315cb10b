internal import ApusJSONText
package import ApusPrimitives

extension AuditEvent {
    /// A line ends with the change that brings its changes to so many bytes.
    private static let lineBytes = 32 << 10

    /// One JSON object in printable ASCII, which no log or terminal can mistake for anything else.
    package var line: Bytes {
        var members: [(String, JSONValue)] = [
            ("time", .string(UTCTime.text(time))), ("node", node.map { .integer($0) } ?? .null),
            ("sequence", .integer(sequence)), ("principal", .optional(client.principal)),
            ("address", .optional(client.address)), ("clientId", .optional(client.id)),
            ("request", .optional(request)), ("outcome", .string(outcome.rawValue)),
            ("count", .integer(count)), ("changes", .array(changes.map(\.json))),
        ]
        if let via { members.append(("via", .string(via))) }
        if omittedCount > 0 { members.append(("omitted", .integer(omittedCount))) }
        return JSONValue.object(JSONMembers(members)).bytes(escaping: .ascii)
    }

    /// Reads a `line`; nil for anything else.
    package init?(line: Bytes) {
        guard let json = try? JSONValue(line), let time = json["time"]?.text.flatMap(UTCTime.parse),
            let outcome = json["outcome"]?.text.flatMap({ Outcome(rawValue: $0) }),
            let changes = json["changes"]?.elements
        else { return nil }
        let client = Client(
            principal: json["principal"]?.text, address: json["address"]?.text,
            id: json["clientId"]?.text)
        self.init(json["request"]?.text, of: client, outcome, changes.map { AuditChange(json: $0) })
        self.time = time
        node = json["node"]?.int64.flatMap { Int32(exactly: $0) }
        sequence = json["sequence"]?.int64 ?? 0
        count = json["count"]?.int ?? 1
        via = json["via"]?.text
        omittedCount = json["omitted"]?.int ?? 0
    }

    /// This event, or several that share its changes if it is too long for one line.
    var parts: [AuditEvent] {
        var empty = self
        empty.changes = []
        empty.omittedCount = 0
        var parts = [empty]
        var size = 0
        for change in changes {
            if size >= Self.lineBytes {
                parts.append(empty)
                size = 0
            }
            parts[parts.count - 1].changes.append(change)
            size += change.json.bytes(escaping: .ascii).count
        }
        parts[parts.count - 1].omittedCount = omittedCount
        return parts
    }
}

extension AuditChange {
    fileprivate var json: JSONValue {
        let members: [(String, JSONValue)] = [
            ("action", .string(action)), ("type", .string(type)), ("name", .optional(name)),
            ("topic", .optional(topic)), ("partition", partition.map { .integer($0) } ?? .null),
            ("key", .optional(key)), ("from", .optional(from)), ("to", .optional(to)),
            ("error", .optional(error)),
        ]
        return .object(JSONMembers(members.filter { !$0.1.isNull }))
    }

    fileprivate init(json: JSONValue) {
        self.init(
            json["action"]?.text ?? "", json["type"]?.text ?? "", json["name"]?.text,
            topic: json["topic"]?.text,
            partition: json["partition"]?.int64.flatMap { Int32(exactly: $0) },
            key: json["key"]?.text, from: json["from"]?.text, to: json["to"]?.text)
        error = json["error"]?.text
    }
}
