import ApusJSONText
import ApusPrimitives
import ApusSchemas

/// Avro schemas and data in a short form: single quotes stand for double ones.
enum Avro {
    static func json(_ text: String) -> String { String(text.map { $0 == "'" ? "\"" : $0 }) }

    static func source(_ text: String, _ references: [String] = []) -> SchemaSource {
        SchemaSource(
            type: .avro, text: json(text),
            references: references.map { SchemaReference(name: $0, subject: $0, version: 1) })
    }

    static func parse(_ text: String) throws(SchemaError) -> ParsedSchema {
        var budget = SchemaBudget()
        return try ParsedSchema(source(text), budget: &budget)
    }

    /// - Parameter fields: each is a name, a blank, and the type with any further members.
    static func record(_ fields: String..., name: String = "R", more: String = "") -> String {
        let list = fields.map { field in
            let parts = field.split(separator: " ", maxSplits: 1)
            return "{'name':'\(parts[0])','type':\(parts[1])}"
        }
        return "{'type':'record','name':'\(name)','fields':[\(list.joined(separator: ","))]\(more)}"
    }

    static func symbols(_ letters: String, more: String = "") -> String {
        "{'type':'enum','name':'E','symbols':[\(letters.map { "'\($0)'" }.joined(separator: ","))]\(more)}"
    }

    static func encode(_ data: String, _ schema: ParsedSchema, _ unions: UnionStyle = .bare) throws
        -> [UInt8]
    {
        var budget = SchemaBudget()
        let value = try JSONValue(parsing: json(data), limits: JSONLimits(depth: 300))
        return try schema.encode(value, options: DataOptions(unions: unions), budget: &budget)
    }

    static func decode(_ bytes: [UInt8], _ schema: ParsedSchema, _ unions: UnionStyle = .bare)
        throws -> String
    {
        var budget = SchemaBudget()
        let text = try schema.decode(
            Bytes(bytes), options: DataOptions(unions: unions), budget: &budget)
        return String(decoding: text, as: UTF8.self)
    }

    /// The error's description, or "no error".
    static func failure(_ body: () throws -> some Any) -> String {
        do { _ = try body() } catch { return "\(error)" }
        return "no error"
    }
}
