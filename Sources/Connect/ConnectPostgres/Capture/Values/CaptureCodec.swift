internal import ApusConnectData
internal import ApusJSONText
internal import ApusPrimitives

/// A column's type, after its domains have been followed to their base.
struct CapturedType {
    enum Kind {
        /// A type of PostgreSQL or of an extension, which is known by its name.
        case base
        case enumeration([String])
        /// The server no longer knows it.
        case dropped
        /// A composite, or a range that a user has created.
        case other
    }

    var name: String
    var kind = Kind.base
    /// The length, precision or scale as PostgreSQL packs it; -1 if there is none.
    var modifier: Int32 = -1
    var isDomain = false
    /// If it is an array, the other properties are its elements'.
    var isArray = false
    /// The name of the column's own type, which may be a domain or an array.
    var declaredName = ""
    /// Whether commas separate its values in an array.
    var hasCommas = true
}

/// How the values of one type become those of a field, as Debezium has it.
struct CaptureCodec {
    /// What a reader gives up of a value. The raw values follow the column's name in a message.
    enum Loss: String {
        case dimensions = "has an array of several dimensions, and its field is a flat one"
        case bounds = "has an array whose first index is not 1, which its field cannot say"
        case length = "has a string of bits whose length its field cannot say"
        case months =
            "has an interval with months, or a very long one, which is no number of microseconds; interval.handling.mode=string keeps it"
        case value =
            "has a value that its field cannot hold, such as NaN; another decimal.handling.mode or time.precision.mode may keep it"
    }

    typealias Reader = (Bytes, inout Loss?) throws -> ConnectValue

    /// It has no default, and is optional only if its field must be.
    var schema: ConnectSchema
    /// It stands for a required column that a deletion does not have.
    var zero: ConnectValue
    /// The text that stands for a default that a function computes. Without it the type has no defaults.
    var computedDefault: String?
    /// It stands for a large value that the server has not sent.
    var placeholder = ConnectValue.null
    var read: Reader

    /// - Parameter read: returns null for a value that the schema cannot hold.
    init(
        _ schema: ConnectSchema, zero: ConnectValue, computedDefault: String? = nil,
        read: @escaping (Bytes) throws -> ConnectValue
    ) {
        self.schema = schema
        self.zero = zero
        self.computedDefault = computedDefault
        self.read = { text, loss in
            let value = try read(text)
            if value.isNull { loss = .value }
            return value
        }
    }

    /// A copy whose reader also reports a loss, if a text and its value meet the condition.
    func reporting(_ kind: Loss, if isLost: @escaping (Bytes, ConnectValue) throws -> Bool) -> Self
    {
        var codec = self
        codec.read = { [read] text, loss in
            let value = try read(text, &loss)
            if try isLost(text, value) { loss = kind }
            return value
        }
        return codec
    }

    /// nil if the type is unknown, unless `include.unknown.datatypes` is true.
    ///
    /// - Parameter moneyDigits: how many of money's digits follow the point in the server's locale.
    init?(_ type: CapturedType, _ format: CaptureFormat, moneyDigits: Int) {
        let known = Self.scalar(type, format, moneyDigits: moneyDigits)
        let unknown = format.includesUnknownTypes ? Self.binary(format) { $0 } : nil
        guard var codec = known ?? unknown else { return nil }
        if type.isArray {
            // Debezium has no arrays of these.
            let lacking = ["bit", "varbit", "interval", "money", "name", "point", "xml", "box"]
            if lacking.contains(type.name) || !type.hasCommas { return nil }
            let isEnumeration = codec.schema.name == "io.debezium.data.Enum"
            codec = codec.array(
                hasOptionalElements: known != nil && !isEnumeration && type.name != "tsvector",
                format)
        }
        if type.isDomain { codec.computedDefault = nil }
        self = codec
    }

    static func named(
        _ kind: ConnectSchema.Kind, _ name: String, _ parameters: ConnectSchema.Parameter...
    )
        -> ConnectSchema
    {
        ConnectSchema(kind, name: "io.debezium." + name, version: 1, parameters: parameters)
    }

    static func text(
        _ schema: ConnectSchema, computedDefault: String? = nil, _ format: CaptureFormat
    )
        -> Self
    {
        var codec = Self(schema, zero: .string(""), computedDefault: computedDefault) {
            .string(try CapturedText.string($0))
        }
        codec.placeholder = .string(format.placeholder)
        return codec
    }

    private static func scalar(_ type: CapturedType, _ format: CaptureFormat, moneyDigits: Int)
        -> Self?
    {
        switch type.kind {
        case .base:
            return number(type, format, moneyDigits: moneyDigits) ?? time(type, format)
                ?? other(type, format)
        case .enumeration(let labels):
            let schema = named(
                .string, "data.Enum", .init("allowed", labels.joined(separator: ",")))
            return text(schema, computedDefault: "", format)
        case .dropped: return text(.string, format)
        case .other: return nil
        }
    }

    private static func other(_ type: CapturedType, _ format: CaptureFormat) -> Self? {
        switch type.name {
        case "bool": return boolean
        case "bit" where type.modifier == 1:
            return boolean
        case "text", "varchar", "bpchar": return text(.string, computedDefault: "", format)
        case "char", "name", "citext", "inet", "cidr", "macaddr", "macaddr8", "int4range",
            "int8range",
            "numrange", "daterange", "tsrange", "tstzrange":
            return text(.string, format)
        case "json", "jsonb":
            return text(named(.string, "data.Json"), computedDefault: "{}", format)
        case "xml": return text(named(.string, "data.Xml"), computedDefault: "", format)
        case "ltree": return text(named(.string, "data.Ltree"), format)
        case "tsvector": return text(named(.string, "data.Tsvector"), format)
        case "uuid":
            var codec = text(
                named(.string, "data.Uuid"),
                computedDefault: "00000000-0000-0000-0000-000000000000", format)
            // Debezium derives it from the usual placeholder, for arrays.
            codec.placeholder = .string("b68a35a7-17ad-35b3-af2a-ae46edb4545a")
            return codec
        case "bytea": return binary(format) { try CapturedText.hexadecimal($0, from: 2) }
        case "bit", "varbit":
            let length = type.modifier < 0 ? Int32.max : type.modifier
            let schema = named(.bytes, "data.Bits", .init("length", "\(length)"))
            var codec = Self(schema, zero: .bytes(.empty), computedDefault: "0") {
                .bytes(CapturedText.bits($0))
            }
            codec.placeholder = .bytes(Bytes(format.placeholder))
            if type.name == "bit" { return codec }
            return codec.reporting(.length) { text, _ in
                type.modifier < 0 ? text.isEmpty || text[0] == 0x30 : text.count != Int(length)
            }
        case "hstore": return hstore(format)
        case "point": return point
        default: return nil
        }
    }

    private static var boolean: Self {
        Self(ConnectSchema(.boolean), zero: .boolean(false), computedDefault: "f") {
            .boolean(!$0.isEmpty && ($0[0] == UInt8(ascii: "t") || $0[0] == UInt8(ascii: "1")))
        }
    }

    private static func binary(_ format: CaptureFormat, _ decode: @escaping (Bytes) throws -> Bytes)
        -> Self
    {
        let digits = Array("0123456789abcdef".utf8)
        let isText = format.binary != .bytes
        var codec = Self(
            ConnectSchema(isText ? .string : .bytes), zero: isText ? .string("") : .bytes(.empty)
        ) {
            let bytes = try decode($0)
            switch format.binary {
            case .bytes: return .bytes(bytes)
            case .base64: return .string(try CapturedText.string(Base64.encode(bytes: bytes)))
            case .base64URL:
                return .string(
                    Base64.encodeURL(bytes) + repeatElement("=", count: (3 - bytes.count % 3) % 3))
            case .hex:
                let text = bytes.array.flatMap { [digits[Int($0 >> 4)], digits[Int($0 & 15)]] }
                return .string(String(decoding: text, as: UTF8.self))
            }
        }
        codec.placeholder = isText ? .string(format.placeholder) : .bytes(Bytes(format.placeholder))
        return codec
    }

    private static func hstore(_ format: CaptureFormat) -> Self {
        func value(_ pairs: [(key: String, value: String?)]) -> ConnectValue {
            guard format.hstores == .json else {
                return .map(
                    pairs.map { ConnectEntry(.string($0), $1.map(ConnectValue.string) ?? .null) })
            }
            let members = JSONMembers(pairs.map { ($0, JSONValue.optional($1)) })
            return .string(JSONValue.object(members).bytes().text ?? "")
        }
        let schema =
            format.hstores == .json
            ? named(.string, "data.Json")
            : ConnectSchema(.map, key: .string, element: .optionalString)
        var codec = Self(schema, zero: value([])) { value(try CapturedText.hstore($0)) }
        codec.placeholder = value([(format.placeholder, format.placeholder)])
        return codec
    }

    private static var point: Self {
        func value(_ x: Double, _ y: Double) -> ConnectValue {
            // Well-known binary: little-endian, the type 1, and the coordinates.
            var writer = ByteWriter()
            writer.write(1 as UInt8)
            writer.write(UInt32(1).byteSwapped)
            writer.write(x.bitPattern.byteSwapped)
            writer.write(y.bitPattern.byteSwapped)
            return .structure([.double(x), .double(y), .bytes(writer.finish()), .null])
        }
        let schema = named(.structure, "data.geometry.Point").with {
            $0.doc = "Geometry (POINT)"
            $0.fields = [
                .init("x", ConnectSchema(.double)), .init("y", ConnectSchema(.double)),
                .init("wkb", ConnectSchema(.bytes, isOptional: true)),
                .init("srid", ConnectSchema(.int32, isOptional: true)),
            ]
        }
        return Self(schema, zero: value(0, 0)) {
            let numbers = try CapturedText.string($0).split { "(,)".contains($0) }.compactMap {
                Double($0)
            }
            guard numbers.count == 2 else { throw CapturedText.malformed }
            return value(numbers[0], numbers[1])
        }
    }

    private func array(hasOptionalElements: Bool, _ format: CaptureFormat) -> Self {
        var codec = self
        codec.schema = ConnectSchema(
            .array, element: schema.with { $0.isOptional = hasOptionalElements })
        codec.zero = .array([])
        codec.computedDefault = nil
        codec.read = { [read] text, loss in
            let (elements, isNested) = try CapturedText.array(text)
            if text[0] == UInt8(ascii: "[") { loss = .bounds }
            if isNested { loss = .dimensions }
            return .array(try elements.map { try $0.map { try read($0, &loss) } ?? .null })
        }
        // An array of numbers has the placeholder's bytes.
        let bytes = format.placeholder.utf8
        codec.placeholder =
            switch schema.kind {
            case .int16, .int32, .int64: .array(bytes.map { .integer(Int64($0)) })
            case .float: .array(bytes.map { .float(Float($0)) })
            case .double: .array(bytes.map { .double(Double($0)) })
            case .string where placeholder.isNull: .array([.string(format.placeholder)])
            default: placeholder.isNull ? .null : .array([placeholder])
            }
        return codec
    }

    // MARK: Defaults

    /// The field's value for the server's text, as JSON; nil if the field cannot hold it.
    func json(of text: String) -> String? {
        var loss: Loss?
        guard let value = try? read(Bytes(text), &loss), loss == nil else { return nil }
        return try? JSONEncoding().bytes(of: ConnectDatum(schema, value)).text
    }

    /// The schema's default for a column's expression.
    ///
    /// - Parameters:
    ///   - computed: the text to take if a function computes the default.
    ///   - allowsLoss: whether a value that the field holds only in part will do.
    func defaultValue(of expression: String, computed: String?, allowsLoss: Bool) -> ConnectValue? {
        if computedDefault == nil { return nil }
        let bytes = Array(expression.utf8)
        let quote = UInt8(ascii: "'")
        var text: [UInt8] = []
        if bytes.first == quote {
            var index = 1
            while index + 1 < bytes.count, bytes[index] != quote || bytes[index + 1] == quote {
                text.append(bytes[index])
                index += bytes[index] == quote ? 2 : 1
            }
        } else if Double(expression) != nil || expression == "true" || expression == "false" {
            text = bytes
        } else {
            let word = expression.drop { $0 == "(" }.prefix { $0 != " " && $0 != ":" }
            let isComputed =
                word.contains("(") || word.hasPrefix("CURRENT_") || word.hasPrefix("LOCAL")
            guard isComputed, word.first != "'", let computed else { return nil }
            text = Array(computed.utf8)
        }
        var loss: Loss?
        guard let value = try? read(Bytes(text), &loss), !value.isNull else { return nil }
        return loss == nil || allowsLoss ? value : nil
    }
}
