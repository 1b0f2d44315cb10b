internal import ApusJSONText
internal import ApusPrimitives

/// The sort of JSON that a type's values are written as, in the style `bare`.
enum JSONSort {
    case null, boolean, number, string, array, object

    init(_ type: AvroType) {
        switch type.kind {
        case .null: self = .null
        case .boolean: self = .boolean
        case .int, .long, .float, .double: self = .number
        case .bytes, .fixed: self = if case .decimal? = type.logical { .number } else { .string }
        case .string, .enumeration: self = .string
        case .array: self = .array
        case .record, .map, .union: self = .object
        }
    }

    init(_ value: JSONValue) {
        switch value {
        case .null: self = .null
        case .bool: self = .boolean
        case .number: self = .number
        case .string: self = .string
        case .array: self = .array
        case .object: self = .object
        }
    }
}

/// Writes values as JSON that `AvroFromJSON` reads back as the same values.
///
/// Bytes are strings of U+0000 to U+00FF, as in Avro's JSON encoding. A float that is not finite is
/// "NaN", "Infinity" or "-Infinity". The style `bare` is for people: it also writes a decimal as a
/// number and a fixed UUID as its text.
struct AvroToJSON: ~Copyable {
    private let schema: AvroSchema
    private let style: UnionStyle
    private let isForQueries: Bool
    private let limit: Int
    private var output = JSONWriter()
    /// For each union that has been met, how many of its branches are of each sort.
    private var sorts: [ObjectIdentifier: [JSONSort: Int]] = [:]

    init(_ schema: AvroSchema, _ options: DataOptions, limit: Int) {
        (self.schema, self.limit) = (schema, limit)
        (style, isForQueries) = (options.unions, options.isForQueries)
    }

    consuming func finish() -> [UInt8] { output.finish().array }

    /// Some fields of the root record.
    consuming func json(ofRoot record: AvroValue, keeping isWanted: [Bool]) throws(SchemaError)
        -> Bytes
    {
        let fields = schema[schema.root].parts.fields
        output.beginObject()
        if case .record(let values) = record {
            for position in values.indices where isWanted[position] {
                output.name(fields[position].name)
                try write(values[position], of: fields[position].type)
            }
        }
        output.endObject()
        return output.finish()
    }

    mutating func write(_ value: AvroValue, of index: AvroSchema.Index) throws(SchemaError) {
        var (value, type) = (value, schema[index])
        let isWrapped = enterUnion(&value, &type)
        switch value {
        case .array(let items):
            output.beginArray()
            for item in items { try write(item, of: type.element) }
            output.endArray()
        case .map(let entries):
            output.beginObject()
            for (key, value) in entries {
                output.name(key)
                try write(value, of: type.element)
            }
            output.endObject()
        case .record(let values):
            output.beginObject()
            for position in values.indices {
                output.name(type.parts.fields[position].name)
                try write(values[position], of: type.parts.fields[position].type)
            }
            output.endObject()
        default:
            output.write(
                (isForQueries ? Self.computable(value, of: type) : nil) ?? scalar(value, of: type))
        }
        if isWrapped { output.endObject() }
        guard output.count <= limit else {
            throw SchemaError(.tooLarge, "the JSON has more than \(limit) bytes")
        }
    }

    /// Replaces a union's value and type by those of its branch. Returns whether it has opened an object.
    private mutating func enterUnion(_ value: inout AvroValue, _ type: inout AvroType) -> Bool {
        guard case .union(let branch, let inner) = value else { return false }
        let union = type
        (value, type) = (inner, schema[union.parts.children[branch]])
        guard needsLabel(value, of: type, in: union) else { return false }
        output.beginObject()
        output.name(type.label)
        return true
    }

    /// Whether a union's value must be wrapped in an object that names its branch.
    private mutating func needsLabel(_ value: AvroValue, of branch: AvroType, in union: AvroType)
        -> Bool
    {
        if branch.kind == .null || isForQueries { return false }
        if style == .wrapped { return true }
        let id = ObjectIdentifier(union)
        let counts =
            sorts[id]
            ?? union.parts.children.reduce(into: [:]) { $0[JSONSort(schema[$1]), default: 0] += 1 }
        sorts[id] = counts
        if counts[JSONSort(branch)] != 1 { return true }
        switch value {
        case .record(let values):
            // An object with one member could be taken for a wrapped value.
            return values.count == 1 && union.parts.positions[branch.parts.fields[0].name] != nil
        case .map(let entries):
            return entries.first.map { union.parts.positions[$0.key] != nil } ?? false
        case .float, .double, .bytes:
            return counts[.string] != nil && JSONSort(scalar(value, of: branch)) != JSONSort(branch)
        default: return false
        }
    }

    /// nil for a value that a query takes as it is.
    private static func computable(_ value: AvroValue, of type: AvroType) -> JSONValue? {
        func milliseconds(_ number: some BinaryInteger, digits: Int) -> Int64 {
            Int64(number).floorDivided(by: digits == 3 ? 1 : digits == 6 ? 1000 : 1_000_000)
                .quotient
        }
        switch (value, type.logical) {
        case (.float(let number), _): return .number(number.description)
        case (.double(let number), _): return .number(number.description)
        case (.bytes(let bytes), _):
            return AvroDecimal(bytes, of: type).map { JSONNumberMark.decimal.number($0.text) }
        case (.integer(let days), .date?): return JSONNumberMark.date.number(days)
        case (.integer(let number), .time(let digits)?):
            return JSONNumberMark.time.number(milliseconds(number, digits: digits))
        case (.integer(let number), .timestamp(let digits, _)?):
            let perMillisecond: Int64 = digits == 3 ? 1 : digits == 6 ? 1000 : 1_000_000
            let (whole, rest) = Int64(number).floorDivided(by: perMillisecond)
            return .instant(milliseconds: whole, nanoseconds: rest * (1_000_000 / perMillisecond))
        default: return nil
        }
    }

    private func scalar(_ value: AvroValue, of type: AvroType) -> JSONValue {
        switch value {
        case .boolean(let flag): return .bool(flag)
        case .integer(let number): return .integer(number)
        case .float(let number) where number.isFinite: return .number(number.description)
        case .float(let number): return scalar(.double(Double(number)), of: type)
        case .double(let number):
            if number.isFinite { return .double(number) }
            return .string(number.isNaN ? "NaN" : number < 0 ? "-Infinity" : "Infinity")
        case .string(let text): return .string(text)
        case .symbol(let position): return .string(type.parts.symbols[position])
        case .bytes(let bytes):
            if style == .bare, let decimal = AvroDecimal(bytes, of: type) {
                return .number(decimal.text)
            }
            if style == .bare, type.logical == .uuid, let id = SchemaGUID(bytes: bytes.array) {
                return .string(id.description)
            }
            let text = String(String.UnicodeScalarView(bytes.array.map(Unicode.Scalar.init)))
            // A zero byte in front keeps the value, and lets it be read back.
            let isPadded = style == .bare && type.kind == .bytes && type.couldTakeForNumber(text)
            return .string(isPadded ? "\0" + text : text)
        case .null, .array, .map, .record, .union: return .null
        }
    }
}

extension JSONValue {
    /// A marked timestamp for a query. The nanoseconds beyond the milliseconds follow a point, if there are any.
    static func instant(milliseconds: Int64, nanoseconds: Int64) -> JSONValue {
        let fraction = nanoseconds > 0 ? "." + String(1_000_000 + nanoseconds).dropFirst() : ""
        return JSONNumberMark.timestamp.number("\(milliseconds)\(fraction)")
    }
}
