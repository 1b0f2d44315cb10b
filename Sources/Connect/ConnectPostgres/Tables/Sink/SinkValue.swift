internal import ApusConnectData
internal import ApusJSONText
internal import ApusPrimitives

/// Spells the values of one field as the text that one column reads. Its errors are those of the record.
struct SinkValue {
    /// The column would not keep the value as it is.
    struct Misfit: Error {}

    let column: SinkColumn
    /// Whether the server is to move it into the session's zone, which the column lacks. Connect's timestamps are such
    /// instants, and so are the texts that the polling source has in their place.
    let isInstant: Bool
    private let schema: ConnectSchema?
    /// Of the value, or of its elements if both it and the column are arrays.
    private let scalarSchema: ConnectSchema?
    private let type: SinkType
    private let limits: [SinkLimit]

    /// - Parameter evolves: whether the sink may widen the column.
    init(
        _ schema: ConnectSchema?, into column: SinkColumn, isCaptured: Bool = false,
        evolves: Bool = false
    ) {
        self.schema = schema
        self.column = column
        var inner = schema
        while column.isArray, inner?.kind == .array { inner = inner?.element }
        scalarSchema = inner
        type = SinkType(inner)
        let isWidened =
            evolves && schema.flatMap { column.widened(for: $0, isCaptured: isCaptured) } != nil
        isInstant =
            column.kind == .localTimestamp && !column.isArray
            && (schema?.logical == .timestamp
                || !isCaptured && TimeMeaning(schema) == .timestampText)
        var reader = column
        if isInstant { reader.typeName = "timestamptz" }
        limits = SinkLimit.all(for: inner, in: reader, isCaptured: isCaptured, isWidened: isWidened)
    }

    /// nil is NULL. It throws `Misfit` or a `ConnectError`.
    func text(of value: ConnectValue) throws -> String? {
        if value.isNull { return nil }
        let text: String
        if column.isArray, case .array(let elements) = value {
            text = try array(elements)
        } else if column.isArray, let literal = value.text {
            text = literal
        } else {
            text = try checked(value)
        }
        if text.utf8.contains(0) {
            throw ConnectError(.record, "PostgreSQL's text cannot have a NUL character")
        }
        return text
    }

    static func hexadecimal(_ bytes: Bytes) -> String {
        func digit(_ half: UInt8) -> UInt8 { half + (half < 10 ? 0x30 : 0x57) }
        var text: [UInt8] = []
        text.reserveCapacity(2 * bytes.count)
        for byte in bytes.array {
            text.append(digit(byte >> 4))
            text.append(digit(byte & 15))
        }
        return String(decoding: text, as: UTF8.self)
    }

    /// The converters limit the depth of values.
    private func array(_ elements: [ConnectValue]) throws -> String {
        let texts = try elements.map { element -> String in
            if case .array(let inner) = element, column.kind != .json { return try array(inner) }
            return element.isNull ? "NULL" : Self.quoted(try checked(element))
        }
        return "{" + texts.joined(separator: ",") + "}"
    }

    private static func quoted(_ text: String) -> String {
        var bytes: [UInt8] = [0x22]
        for byte in text.utf8 {
            if byte == 0x22 || byte == 0x5c { bytes.append(0x5c) }
            bytes.append(byte)
        }
        return String(decoding: bytes + [0x22], as: UTF8.self)
    }

    private func checked(_ value: ConnectValue) throws -> String {
        let text = try scalar(value)
        for limit in limits where !limit.admits(value, as: text) { throw Misfit() }
        return text
    }

    private func scalar(_ value: ConnectValue) throws(ConnectError) -> String {
        switch value {
        case .null: return "NULL"
        case .boolean(let flag):
            return column.kind == .bits || column.kind == .integer ? (flag ? "1" : "0") : "\(flag)"
        case .integer(let number): return try text(of: number)
        case .float(let number) where number.isFinite:
            return try text(of: Double(number), "\(number)")
        case .float(let number): return ConnectDatum(nil, .double(Double(number))).javaText
        case .double(let number) where number.isFinite: return try text(of: number, "\(number)")
        case .double: return ConnectDatum(nil, value).javaText
        case .string(let text): return try self.text(of: text)
        case .bytes(let bytes): return try text(of: bytes)
        case .map(let entries) where column.kind == .hstore:
            return Self.hstore(
                entries.map {
                    (
                        ConnectDatum(nil, $0.key).javaText,
                        $0.value.isNull
                            ? nil : ConnectDatum(scalarSchema?.element, $0.value).javaText
                    )
                })
        default: return try text(ofNested: ConnectDatum(scalarSchema, value))
        }
    }

    private func text(of number: Int64) throws(ConnectError) -> String {
        // Confluent's sink creates such columns for Debezium's times.
        if column.kind == .integer || column.kind == .number { return String(number) }
        switch type {
        case .date: return TableTime.date(days: number)
        case .timestamp(let unit): return TableTime.timestamp(number, perSecond: unit)
        case .duration: return "\(number) microseconds"
        case .time(let unit):
            guard number >= 0 else { throw ConnectError(.record, "a time of day is negative") }
            return TableTime.time(number, perSecond: unit)
        default:
            guard column.kind == .time || column.kind == .localTimestamp else {
                return String(number)
            }
            throw ConnectError(
                .record,
                "a number without a unit cannot go into a column of the type \(column.typeName); "
                    + "use a converter with schemas, or the transform TimestampConverter")
        }
    }

    private func text(of number: Double, _ shortest: String) throws(ConnectError) -> String {
        guard column.kind == .integer || type == .duration, let whole = Int64(exactly: number)
        else {
            return shortest
        }
        return try text(of: whole)
    }

    private func text(of text: String) throws(ConnectError) -> String {
        switch column.kind {
        case .time, .localTimestamp: return TableTime.respelled(iso: text)
        case .number where text == "POSITIVE_INFINITY": return "Infinity"
        case .number where text == "NEGATIVE_INFINITY": return "-Infinity"
        case .bytes:
            // JSON has bytes as Base64.
            guard let bytes = schema == nil ? Base64.decode(bytes: Bytes(text)) : Bytes(text) else {
                throw ConnectError(.record, "without a schema, bytes must be Base64")
            }
            return "\\x" + Self.hexadecimal(bytes)
        case .json where schema == nil && (try? JSONValue(parsing: text)) == nil:
            return try json(ConnectDatum(nil, .string(text)))
        case .hstore:
            guard let members = (try? JSONValue(parsing: text))?.members else { return text }
            return Self.hstore(members.map { ($0.name, $0.value.text ?? $0.value.numberText) })
        default: return text
        }
    }

    private func text(of bytes: Bytes) throws(ConnectError) -> String {
        if type == .decimal {
            return try text(of: ConnectDatum(scalarSchema, .bytes(bytes)).decimal)
        }
        if type == .bits, column.kind != .bytes {
            // The least significant byte comes first, and zeros at the other end are left out.
            let digits = bytes.array.reversed().flatMap {
                String(256 + Int($0), radix: 2).utf8.dropFirst()
            }
            .drop { $0 == UInt8(ascii: "0") }
            let zeros = max(bitCount - digits.count, 0)
            return String(repeating: "0", count: zeros) + String(decoding: digits, as: UTF8.self)
        }
        if column.kind == .json, let text = bytes.text { return text }
        return "\\x" + Self.hexadecimal(bytes)
    }

    /// The length of the field's values. The column's stands in only if the schema names none, not even a varying one.
    private var bitCount: Int {
        if let count = SinkType.bitCount(of: scalarSchema) { return count }
        let isVarying = scalarSchema?.parameter("length") == "\(Int32.max)"
        return column.typeName == "bit" && !isVarying ? column.modifier : 1
    }

    private func text(of decimal: BigDecimal?) throws(ConnectError) -> String {
        guard let decimal else {
            throw ConnectError(.record, "a decimal is empty or too long, or has no valid scale")
        }
        return ((column.kind == .integer ? decimal.rescaled(to: 0) : nil) ?? decimal).description
    }

    private func text(ofNested datum: ConnectDatum) throws(ConnectError) -> String {
        func bytes(_ name: String) -> Bytes? {
            guard let value = datum[name]?.value else { return nil }
            if case .bytes(let bytes) = value { return bytes }
            return value.text.flatMap { Base64.decode(bytes: Bytes($0)) }
        }
        if type == .variableDecimal || column.kind == .number,
            let scale = datum["scale"]?.value.integer, let unscaled = bytes("value")
        {
            return try text(of: BigDecimal(unscaled: unscaled, scale: Int(clamping: scale)))
        }
        if column.kind == .point, let x = datum["x"], let y = datum["y"] {
            return "(\(x.javaText),\(y.javaText))"
        }
        if column.kind == .geometry, let shape = bytes("wkb") {
            return (datum["srid"]?.value.integer.map { "SRID=\($0);" } ?? "")
                + Self.hexadecimal(shape)
        }
        return try json(datum)
    }

    private func json(_ datum: ConnectDatum) throws(ConnectError) -> String {
        var encoding = JSONEncoding()
        encoding.writesDecimalsAsNumbers = true
        return try encoding.bytes(of: datum).text ?? ""
    }

    private static func hstore(_ pairs: [(key: String, value: String?)]) -> String {
        pairs.map { quoted($0.key) + "=>" + ($0.value.map(quoted) ?? "NULL") }.joined(
            separator: ",")
    }
}
