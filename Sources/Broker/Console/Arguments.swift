internal import ApusHTTP
internal import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat

/// The body of a request: a JSON object. Numbers are text, since JavaScript rounds long ones.
struct Arguments {
    private let object: JSONValue

    init(_ body: Bytes) throws { object = try JSONValue(body, limits: .guarded) }

    subscript(name: String) -> String? { object[name]?.text }

    func text(_ name: String, limit: Int) throws -> String {
        guard let text = self[name], text.utf8.count <= limit else {
            throw HTTPRefusal(.badRequest, "The \(name) must be text of at most \(limit) bytes.")
        }
        return text
    }

    func number<Number: FixedWidthInteger>(_ name: String) throws -> Number {
        guard let number = self[name].flatMap({ Number($0) }), number >= 0 else {
            throw HTTPRefusal(.badRequest, "\"\(name)\" must be a number from 0 to \(Number.max).")
        }
        return number
    }

    /// A key or a value: text, or `{"base64"}`.
    func contents(_ name: String) throws -> Bytes? {
        guard let encoded = object[name]?["base64"] else { return self[name].map { Bytes($0) } }
        guard let bytes = encoded.text.flatMap({ Base64.decode(bytes: Bytes($0)) }) else {
            throw HTTPRefusal(.badRequest, "The \(name) is not valid Base64.")
        }
        return bytes
    }

    func topic() throws -> String { try text("topic", limit: 249) }

    func filter() throws -> RecordFilter { try RecordFilter(text("search", limit: 1024)) }

    /// Pairs of a name and a value, which may be null.
    func headers() throws -> [RecordHeader] {
        guard let given = object["headers"] else { return [] }
        let refusal = HTTPRefusal(.badRequest, "The headers must be a list of [name, value].")
        guard let pairs = given.elements else { throw refusal }
        return try pairs.map { pair in
            guard let parts = pair.elements, parts.count == 2, let name = parts[0].text,
                parts[1].text != nil || parts[1] == .null
            else { throw refusal }
            return RecordHeader(name, parts[1].text.map { Bytes($0) })
        }
    }
}
