internal import ApusConnectData
internal import ApusPrimitives

/// A column of a polled table or query, with the schema that Confluent's source gives it.
///
/// Where that schema would drop a part of a time, it has Debezium's schema for ISO 8601.
struct PollingColumn {
    /// PostgreSQL's numbers of types.
    private enum Known: UInt32 {
        case boolean = 16
        case bytes = 17
        case int8 = 20
        case int2 = 21
        case int4 = 23
        case oid = 26
        case float4 = 700
        case float8 = 701
        case money = 790
        case date = 1082
        case time = 1083
        case timestamp = 1114
        case zonedTimestamp = 1184
        case zonedTime = 1266
        case bits = 1560
        case numeric = 1700
    }

    /// The scale of a decimal whose column has none.
    private static let openScale = 127

    let name: String
    let schema: ConnectSchema
    private let type: Known?
    /// How many digits a time has after its seconds.
    private let digits: Int32
    private let granularity: PollingSettings.Granularity

    init(
        _ column: PostgresResult.Column, isOptional: Bool,
        _ mapping: PollingSettings.NumericMapping,
        _ granularity: PollingSettings.Granularity = .exact
    ) {
        name = column.name
        type = Known(rawValue: column.type)
        digits = column.modifier < 0 ? 6 : column.modifier
        self.granularity = granularity
        let isText = granularity == .exact && (digits > 3 || type == .zonedTime)
        let required: ConnectSchema =
            switch type {
            case .boolean?: ConnectSchema(.boolean)
            case .bytes?: ConnectSchema(.bytes)
            case .int2?: ConnectSchema(.int16)
            case .int4?: ConnectSchema(.int32)
            case .int8?, .oid?: ConnectSchema(.int64)
            case .float4?: ConnectSchema(.float)
            case .float8?, .money?: ConnectSchema(.double)
            case .date?: ConnectSchema(.date)
            case .time? where isText: Self.text("IsoTime")
            case .zonedTime? where isText: Self.text("ZonedTime")
            case .timestamp? where isText: Self.text("IsoTimestamp")
            case .zonedTimestamp? where isText: Self.text("ZonedTimestamp")
            case .time?, .zonedTime?: ConnectSchema(.time)
            case .timestamp?, .zonedTimestamp?: ConnectSchema(.timestamp)
            case .numeric?: Self.numeric(modifier: Int(column.modifier), mapping)
            case .bits? where column.modifier == 1: ConnectSchema(.boolean)
            case .bits?, nil: .string
            }
        schema = required.with { $0.isOptional = isOptional }
    }

    /// Whether it can be the incrementing column.
    var isNumber: Bool { [.int2, .int4, .int8, .oid, .numeric].contains(type) }
    var isTime: Bool { [.date, .timestamp, .zonedTimestamp].contains(type) }

    /// The finest unit of `date_trunc` whose times it holds without rounding.
    var timeUnit: (name: String, microseconds: Int64) {
        if type == .date { return ("day", 86_400_000_000) }
        return digits < 3
            ? ("second", 1_000_000) : digits < 6 ? ("milliseconds", 1000) : ("microseconds", 1)
    }

    /// What a query selects for it. The session's zone turns a timestamp into an instant.
    var selection: String {
        PostgresName.quoted(name)
            + (type == .timestamp ? "::timestamptz" : type == .money ? "::numeric" : "")
    }

    /// nil if the schema has no such value, as for a decimal that is NaN.
    func value(of text: String?) -> ConnectValue? {
        guard let text else { return .null }
        switch schema.logical {
        case .decimal?:
            return BigDecimal(text.utf8)?.rescaled(to: schema.scale ?? 0).map {
                .bytes($0.unscaled)
            }
        case .date?: return TableTime.read(text).map { .integer($0.milliseconds / 86_400_000) }
        case .time?:
            return TableTime.read(text).map {
                .integer(
                    type == .time
                        ? $0.milliseconds : $0.milliseconds.floorDivided(by: 86_400_000).remainder)
            }
        case .timestamp?:
            if let instant = TableTime.read(text) { return .integer(instant.milliseconds) }
            if granularity == .exact { return nil }
            return .integer(text.hasPrefix("-") ? TableTime.negativeInfinity : TableTime.infinity)
        case nil: break
        }
        switch schema.kind {
        case .string where schema.name != nil: return .string(iso(text))
        case .string: return .string(text)
        case .double where type == .money:
            // Beyond 15 digits, a double may be another amount.
            let amount = BigDecimal(text.utf8)
            return Double(text).flatMap {
                BigDecimal("\($0)".utf8)?.rescaled(to: amount?.scale ?? 0) == amount
                    ? .double($0) : nil
            }
        case .boolean: return .boolean(text == "t" || text == "1")
        case .float: return Float(text).map(ConnectValue.float)
        case .double: return Double(text).map(ConnectValue.double)
        case .bytes: return .bytes(Self.bytes(hexadecimal: text))
        default: return Int64(text).map(ConnectValue.integer)
        }
    }

    private static func text(_ name: String) -> ConnectSchema {
        ConnectSchema(.string, name: "io.debezium.time." + name, version: 1)
    }

    /// Respells a time of PostgreSQL's. An infinity stays as it is.
    private func iso(_ text: String) -> String {
        if type == .time { return text + "Z" }
        let words = text.utf8.split(separator: 0x20).map { String(decoding: $0, as: UTF8.self) }
        guard var time = words.first(where: { $0.utf8.contains(UInt8(ascii: ":")) }) else {
            return text
        }
        // PostgreSQL leaves out an offset's minutes if they are zero.
        if time.hasSuffix("+00") {
            time = String(time.dropLast(3)) + "Z"
        } else if time.utf8.dropLast(2).last != UInt8(ascii: ":") {
            time += ":00"
        }
        guard words.count > 1, let end = words[0].firstIndex(of: "-"),
            let stated = Int(words[0][..<end])
        else { return time }
        if words.count == 2 { return (stated > 9999 ? "+" : "") + words[0] + "T" + time }
        // The year before 1 is 0.
        let year = String("000\(stated - 1)".suffix(4))
        return "\(stated > 1 ? "-" : "")\(year)\(words[0][end...])T\(time)"
    }

    /// The text begins with `\x`, and has small letters.
    private static func bytes(hexadecimal text: String) -> Bytes {
        let halves = text.utf8.dropFirst(2).map { $0 < 0x61 ? $0 & 15 : ($0 &+ 9) & 15 }
        return Bytes((0..<halves.count / 2).map { halves[2 * $0] << 4 | halves[2 * $0 + 1] })
    }

    private static func numeric(modifier: Int, _ mapping: PollingSettings.NumericMapping)
        -> ConnectSchema
    {
        guard modifier >= 4 else {
            return mapping == .eagerDouble
                ? ConnectSchema(.double) : ConnectSchema(.decimal, scale: openScale)
        }
        // The scale has 11 bits, and may be negative.
        let precision = (modifier - 4) >> 16
        let scale = ((modifier - 4) & 0x7ff ^ 0x400) - 0x400
        let digits = precision - scale
        if mapping != .none, digits < 19, scale == 0 || scale < 0 && mapping != .precisionOnly {
            return ConnectSchema(
                digits > 9 ? .int64 : digits > 4 ? .int32 : digits > 2 ? .int16 : .int8)
        }
        if scale > 0, mapping == .eagerDouble || mapping == .bestFit && precision < 19 {
            return ConnectSchema(.double)
        }
        return ConnectSchema(.decimal, scale: scale).with {
            $0.parameters.append(.init("connect.decimal.precision", "\(precision)"))
        }
    }
}
