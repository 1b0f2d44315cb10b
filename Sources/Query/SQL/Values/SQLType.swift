/// The type of a declared column, or of an expression over such columns.
package enum SQLType: Sendable, Hashable, CustomStringConvertible {
    case boolean, int, bigint, double, string, bytes, date, time, timestamp
    case decimal(precision: Int, scale: Int)
    indirect case array(SQLType)
    /// The type of its values. Its keys are strings.
    indirect case map(SQLType)
    /// A value of it has all of these members, in this order.
    case structure([SQLField])

    var isNested: Bool {
        switch self {
        case .array, .map, .structure: true
        default: false
        }
    }

    /// How deep arrays, maps and structs may lie within each other.
    static let mostLevels = 32

    /// How many parts it has.
    var size: Int {
        switch self {
        case .array(let inner), .map(let inner): 1 + inner.size
        case .structure(let fields): fields.reduce(1) { $0 + $1.nameSize + $1.type.size }
        default: 1
        }
    }

    /// Why the catalog could not read it back; nil if it could.
    package var excess: String? {
        levels > Self.mostLevels
            ? "a type may have at most \(Self.mostLevels) levels" : nil
    }

    private var levels: Int { innerTypes?.reduce(1) { max($0, 1 + $1.levels) } ?? 0 }

    /// Whether it is this type, or has it at any depth.
    func hasPart(_ part: SQLType) -> Bool {
        self == part || innerTypes?.contains { $0.hasPart(part) } == true
    }

    /// Equal maps may have their entries in different orders, so they cannot be keys.
    var hasMap: Bool {
        switch self {
        case .map: true
        case .array(let element): element.hasMap
        case .structure(let fields): fields.contains { $0.type.hasMap }
        default: false
        }
    }

    /// As a statement writes it.
    package var description: String {
        switch self {
        case .boolean: "BOOLEAN"
        case .int: "INT"
        case .bigint: "BIGINT"
        case .double: "DOUBLE"
        case .string: "STRING"
        case .bytes: "BYTES"
        case .date: "DATE"
        case .time: "TIME"
        case .timestamp: "TIMESTAMP"
        case .decimal(let precision, let scale): "DECIMAL(\(precision), \(scale))"
        case .array(let element): "ARRAY<\(element)>"
        case .map(let value): "MAP<STRING, \(value)>"
        case .interval: "INTERVAL"
        case .structure(let fields):
            "STRUCT<\(fields.map { "\($0.name.inBackticks) \($0.type)" }.joined(separator: ", "))>"
        }
    }
}

/// A column, or a member of a struct. Its name is in upper case unless it was declared in quotes.
package struct SQLField: Sendable, Hashable {
    package let name: String
    package let type: SQLType

    package init(_ name: String, _ type: SQLType) { (self.name, self.type) = (name, type) }

    /// A long name counts as so many more members.
    var nameSize: Int { name.utf8.count / 32 }
}

/// A column of a stream or a table.
package struct SQLColumn: Sendable, Hashable {
    package enum Role: Sendable, Hashable {
        case key, value
        /// The last header of a name, or all headers.
        case header(String?)

        package var name: String { self == .key ? "key" : self == .value ? "value" : "header" }
    }

    static let headersType = SQLType.array(
        .structure([SQLField("KEY", .string), SQLField("VALUE", .bytes)]))

    package let name: String
    package let type: SQLType
    package let role: Role

    init(_ field: SQLField, _ role: Role) {
        (name, type, self.role) = (field.name, field.type, role)
    }

    var field: SQLField { SQLField(name, type) }
}
