internal import ApusPrimitives

/// A value in a row.
///
/// Two values are equal if a query would put them in one group: numbers by their magnitude, whatever their
/// types; strings by their bytes; structs whatever the order of their members. Null equals null.
#if hasAttribute(nonexhaustive)
@nonexhaustive
#endif
public enum SQLValue: Sendable {
    /// No value.
    case null
    /// `BOOLEAN`.
    case boolean(Bool)
    /// `INT` or `BIGINT`.
    case integer(Int64)
    /// `DOUBLE`.
    case double(Double)
    /// `DECIMAL`.
    indirect case decimal(SQLDecimal)
    /// `STRING`.
    case string(String)
    /// `BYTES`.
    case bytes([UInt8])
    /// `DATE`, in days since 1970.
    case date(Int64)
    /// `TIME`, in milliseconds since midnight.
    case time(Int64)
    /// `TIMESTAMP`, in milliseconds since 1970.
    case timestamp(Int64)
    /// `ARRAY`.
    case array([SQLValue])
    /// `STRUCT` or `MAP`, which is a JSON object.
    case object([SQLMember])

    /// Whether it is `null`.
    public var isNull: Bool { if case .null = self { true } else { false } }
    /// nil unless it is a boolean.
    public var boolean: Bool? { if case .boolean(let flag) = self { flag } else { nil } }
    /// nil unless it is a string.
    public var string: String? { if case .string(let text) = self { text } else { nil } }

    /// nil unless it is a whole number that fits.
    public var integer: Int64? {
        switch self {
        case .integer(let number): number
        case .double(let number): Int64(exactly: number)
        case .decimal(let number): number.integer
        default: nil
        }
    }

    /// The nearest double; nil unless it is a number.
    public var double: Double? {
        switch self {
        case .integer(let number): Double(number)
        case .double(let number): number
        case .decimal(let number): number.double
        default: nil
        }
    }

    /// nil unless it is an integer or a decimal.
    var exact: SQLDecimal? {
        switch self {
        case .integer(let number): SQLDecimal(number)
        case .decimal(let number): number
        default: nil
        }
    }

    var typeName: String {
        switch self {
        case .null: "NULL"
        case .boolean: "BOOLEAN"
        case .integer: "BIGINT"
        case .double: "DOUBLE"
        case .decimal: "DECIMAL"
        case .string: "STRING"
        case .bytes: "BYTES"
        case .date: "DATE"
        case .time: "TIME"
        case .timestamp: "TIMESTAMP"
        case .array: "ARRAY"
        case .object:
            Instant(self) != nil ? "TIMESTAMP" : Interval(self) == nil ? "STRUCT" : "INTERVAL"
        }
    }

    /// About how many bytes it takes in memory.
    var weight: Int {
        let own = MemoryLayout<SQLValue>.stride
        switch self {
        case .string(let text): return text.utf8.count < 16 ? own : own + 48 + text.utf8.count
        case .bytes(let bytes): return own + 48 + bytes.count
        case .decimal: return own + 64
        case .array(let elements): return own + elements.weight
        case .object(let members):
            return members.reduce(own + 48) {
                $0 + SQLValue.string($1.name).weight + $1.value.weight
            }
        default: return own
        }
    }
}

/// A member of a struct, or an entry of a map.
public struct SQLMember: Sendable {
    /// Its name or key.
    public var name: String
    /// Its value.
    public var value: SQLValue

    /// Creates a member.
    public init(_ name: String, _ value: SQLValue) { (self.name, self.value) = (name, value) }
}

extension [SQLValue] {
    var weight: Int { reduce(48) { $0 + $1.weight } }
}

extension SQLValue: ExpressibleByStringLiteral, ExpressibleByIntegerLiteral,
    ExpressibleByFloatLiteral, ExpressibleByBooleanLiteral
{
    /// A string.
    public init(stringLiteral text: String) { self = .string(text) }
    /// An integer.
    public init(integerLiteral number: Int64) { self = .integer(number) }
    /// A double.
    public init(floatLiteral number: Double) { self = .double(number) }
    /// A boolean.
    public init(booleanLiteral flag: Bool) { self = .boolean(flag) }
}
