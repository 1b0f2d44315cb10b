internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity

/// The body of a request: a JSON object. Numbers are text, since JavaScript rounds long ones.
struct Arguments {
    private let object: JSONValue

    init(_ body: Bytes) throws { object = try JSONValue(body) }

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

    func topic() throws -> String { try text("topic", limit: 249) }
}
