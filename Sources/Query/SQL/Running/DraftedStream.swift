internal import ApusPrimitives

/// A declaration that fits the first records of a topic, for somebody to edit.
package struct DraftedStream {
    private static let mostMembers = 200

    package let topic: String
    /// nil is a type that no value has shown yet.
    private var members: [(name: String, type: SQLType?)] = []
    private var hasTextKeys = false

    init(topic: String) { self.topic = topic }

    package var fields: [SQLField] { members.map { SQLField($0.name, $0.type ?? .string) } }

    /// - Parameter rows: of `SELECT *`.
    mutating func add(_ rows: [SQLRow]) {
        for (name, value) in rows.lazy.flatMap({ zip($0.columns, $0.values) }) {
            if name == "ROWKEY" { hasTextKeys = hasTextKeys || value.string != nil }
            guard Columns.isMember(Name(name)) else { continue }
            let type = SQLType(example: value)
            if let index = members.firstIndex(where: { $0.name.exact == name.exact }) {
                members[index].type = SQLType.holding(members[index].type, type)
            } else if members.count < Self.mostMembers {
                members.append((name, type))
            }
        }
    }

    /// - Parameter format: that of the values' schema in the registry, which then gives the columns.
    package func statement(withSchema format: SQLFormat.Kind?) -> String {
        let values =
            members.isEmpty
            ? ["`value` STRING"] : fields.map { "\($0.name.inBackticks) \($0.type)" }
        let isKeyFree = !members.contains { $0.name.uppercased() == "KEY" }
        let keys = hasTextKeys && isKeyFree ? ["`key` STRING KEY"] : []
        let columns = keys + (format == nil ? values : [])
        let list = columns.isEmpty ? "" : " (\n  \(columns.joined(separator: ",\n  "))\n)"
        let name = String(topic.uppercased().map { $0.isLetter || $0.isNumber ? $0 : "_" })
        let kind = format ?? (members.isEmpty ? .kafka : .json)
        return "CREATE STREAM \(name.inBackticks)\(list) "
            + "WITH (KAFKA_TOPIC = \(topic.enclosed(in: "'")), VALUE_FORMAT = '\(kind.rawValue)');"
    }
}

extension SQLType {
    /// nil for null, and for an array or a struct without any other value.
    package init?(example: SQLValue) { self.init(example: example, levels: 8) }

    private init?(example: SQLValue, levels: Int) {
        switch example {
        case .null: return nil
        case .boolean: self = .boolean
        case .integer: self = .bigint
        case .double, .decimal: self = .double
        case .date: self = .date
        case .time: self = .time
        case _ where Instant(example) != nil: self = .timestamp
        case .array(let elements) where levels > 0:
            let types = elements.prefix(20).map { SQLType(example: $0, levels: levels - 1) }
            guard let element = types.reduce(nil, Self.holding) else { return nil }
            self = .array(element)
        case .object(let members) where levels > 0 && members.count <= Self.mostDraftedMembers:
            let fields = members.compactMap { member in
                SQLType(example: member.value, levels: levels - 1).map { SQLField(member.name, $0) }
            }
            if fields.isEmpty { return nil }
            self = .structure(fields)
        default: self = .string
        }
    }

    /// A struct with more is rather a map, and is left as text.
    private static let mostDraftedMembers = 50

    /// A type as which JSON of both can be read. Anything reads as a STRING.
    package static func holding(_ first: SQLType?, _ second: SQLType?) -> SQLType? {
        guard let first, let second, first != second else { return first ?? second }
        switch (first, second) {
        case (.bigint, .double), (.double, .bigint): return .double
        case (.array(let left), .array(let right)): return holding(left, right).map(SQLType.array)
        case (.structure(let left), .structure(let right)):
            let shared = left.map { field in
                let other = right.first { $0.name.exact == field.name.exact }
                return SQLField(field.name, holding(field.type, other?.type) ?? .string)
            }
            let all =
                shared
                + right.filter { field in !left.contains { $0.name.exact == field.name.exact } }
            return all.count > mostDraftedMembers ? .string : .structure(all)
        default: return .string
        }
    }
}
