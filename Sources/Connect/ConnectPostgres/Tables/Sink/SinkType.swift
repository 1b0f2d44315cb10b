internal import ApusConnectData

/// What a schema's name says about its values, and which column holds them.
enum SinkType: Equatable {
    case plain, decimal, variableDecimal, date, duration, bits, point, geometry
    case time(perSecond: Int64)
    case timestamp(perSecond: Int64)
    /// Text that PostgreSQL reads as the type of this name.
    case text(String)

    private static let debezium: [String: SinkType] = [
        "time.ZonedTimestamp": .text("timestamptz"), "time.ZonedTime": .text("timetz"),
        "time.IsoDate": .text("date"), "time.IsoTime": .text("time"),
        "time.IsoTimestamp": .text("timestamp"), "time.Interval": .text("interval"),
        "time.MicroDuration": .duration, "data.VariableScaleDecimal": .variableDecimal,
        "data.Json": .text("json"), "data.Uuid": .text("uuid"), "data.Xml": .text("xml"),
        "data.Ltree": .text("ltree"), "data.Tsvector": .text("tsvector"), "data.Bits": .bits,
        "data.geometry.Point": .point, "data.geometry.Geometry": .geometry,
        "data.geometry.Geography": .geometry,
    ]
    /// The types that a source may name for a string, with `column.propagate.source.type`.
    private static let propagated: Set<String> = [
        "jsonb", "inet", "cidr", "macaddr", "macaddr8", "int4range", "int8range", "numrange",
        "tsrange", "tstzrange", "daterange", "citext",
    ]

    init(_ schema: ConnectSchema?) {
        let prefix = "io.debezium."
        switch TimeMeaning(schema) {
        case .date?: self = .date
        case .time(let unit)?: self = .time(perSecond: unit)
        case .timestamp(let unit)?: self = .timestamp(perSecond: unit)
        case _ where schema?.logical == .decimal: self = .decimal
        default:
            let name = schema?.name ?? ""
            let known = name.hasPrefix(prefix) ? String(name.dropFirst(prefix.count)) : ""
            self = Self.debezium[known] ?? .plain
        }
    }

    /// The type of a new column. Nothing of the schema's own text gets into it.
    static func column(for schema: ConnectSchema, isDebezium: Bool) -> String {
        func number(_ name: String) -> Int? { schema.parameter(name).flatMap { Int($0) } }
        if isDebezium, schema.kind == .string,
            let source = schema.parameter("__debezium.source.column.type")?.lowercased()
        {
            if propagated.contains(source) { return source }
            if ["varchar", "bpchar"].contains(source),
                let length = number("__debezium.source.column.length"), 1...10_485_760 ~= length
            {
                return "\(source)(\(length))"
            }
        }
        switch SinkType(schema) {
        case .decimal:
            guard isDebezium, let precision = number("connect.decimal.precision"),
                let scale = schema.scale, 1...1000 ~= precision, 0...precision ~= scale
            else { return "numeric" }
            return "numeric(\(precision),\(scale))"
        case .variableDecimal: return "numeric"
        case .date: return "date"
        case .time: return "time"
        case .timestamp: return "timestamp"
        case .duration: return "interval"
        case .bits: return bitCount(of: schema).map { "bit(\($0))" } ?? "varbit"
        case .point: return "point"
        case .geometry:
            return schema.name?.hasSuffix("Geography") == true ? "geography" : "geometry"
        case .text(let name): return name
        case .plain: return plainColumn(for: schema, isDebezium: isDebezium)
        }
    }

    /// nil unless the schema's bits have a fixed number. Each value is padded to it in memory.
    static func bitCount(of schema: ConnectSchema?) -> Int? {
        schema?.parameter("length").flatMap { Int($0) }.flatMap { 1...8192 ~= $0 ? $0 : nil }
    }

    private static func plainColumn(for schema: ConnectSchema, isDebezium: Bool) -> String {
        switch schema.kind {
        case .int8, .int16: return "smallint"
        case .int32: return "integer"
        case .int64: return "bigint"
        case .float: return "real"
        case .double: return "double precision"
        case .boolean: return "boolean"
        case .string: return "text"
        case .bytes: return "bytea"
        case .map: return isDebezium && schema.element?.kind == .string ? "hstore" : "jsonb"
        case .structure: return "jsonb"
        case .array:
            guard let element = schema.element, element.kind != .array,
                case let inner = column(for: element, isDebezium: isDebezium), inner != "jsonb"
            else { return "jsonb" }
            return inner + "[]"
        }
    }
}
