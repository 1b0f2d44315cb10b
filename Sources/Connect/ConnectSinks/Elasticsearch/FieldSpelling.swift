internal import ApusConnectData
internal import ApusJSONText
internal import ApusPrimitives

/// How the dates, times and decimals of one schema are written, so that the fields which an index has read them right.
indirect enum FieldSpelling {
    case unchanged
    case dateAsText(TimeMeaning)
    case dateAsMilliseconds(TimeMeaning)
    case timeAsText(perSecond: Int64)
    /// A date field has a time of day as that time on the first day of 1970.
    case timeOnFirstDay(FieldSpelling)
    case withoutZone
    /// A number if a double has all its digits. Otherwise it is text, which the server keeps as it is, also in an update.
    case decimal(ConnectSchema, isAlwaysText: Bool, isWhole: Bool)
    /// For upserts without a schema. An update would round a long fraction to a double.
    case longFractionsAsText
    case fields([(name: String, spelling: FieldSpelling)])
    case elements(FieldSpelling)
    case entries(key: FieldSpelling, value: FieldSpelling)

    private static let integers = ["byte", "short", "integer", "long", "unsigned_long"]
    private static let fractions = ["half_float", "float", "double", "scaled_float"]

    /// - Parameters:
    ///   - stored: the field's mapping in the index, if it has one.
    ///   - isLeftToServer: whether the server chooses mappings by the values.
    init(_ schema: ConnectSchema?, stored: JSONValue?, isLeftToServer: Bool) {
        func part(_ schema: ConnectSchema?, _ stored: JSONValue?) -> Self {
            Self(schema, stored: stored, isLeftToServer: isLeftToServer)
        }
        self = .unchanged
        guard let schema, schema.hasDatesOrDecimals else { return }
        let type = stored?["type"]?.text ?? ""
        let isNumeric = Self.integers.contains(type) || Self.fractions.contains(type)
        if schema.isAnyDecimal {
            if type == "binary" || stored?["properties"] != nil { return }
            self = .decimal(
                schema, isAlwaysText: !isNumeric && (stored != nil || isLeftToServer),
                isWhole: Self.integers.contains(type))
        } else if let meaning = TimeMeaning(schema) {
            // A numeric field keeps the number as it is.
            if isNumeric { return }
            self = Self.time(
                meaning, isDateField: type.hasPrefix("date"), format: stored?["format"]?.text,
                prefersNumber: schema.logical == .timestamp && !isLeftToServer)
        } else if schema.kind == .array {
            self = .elements(part(schema.element, stored))
        } else if schema.kind == .map {
            // The members of an object are all alike.
            let value = stored?.mapping(of: "value") ?? stored?["properties"]?.members?.first?.value
            self = .entries(
                key: part(schema.parts.key, stored?.mapping(of: "key")),
                value: part(schema.element, value))
        } else {
            self = .fields(
                schema.fields.map { ($0.name, part($0.schema, stored?.mapping(of: $0.name))) })
        }
    }

    private static func time(
        _ meaning: TimeMeaning, isDateField: Bool, format: String?, prefersNumber: Bool
    ) -> Self {
        switch meaning {
        case .timestampText: return .unchanged
        case .dateText: return isDateField || format != nil ? .withoutZone : .unchanged
        case .timeText:
            return isDateField && format == nil ? .timeOnFirstDay(.unchanged) : .unchanged
        case .time(let unit) where !isDateField: return .timeAsText(perSecond: unit)
        case .time(let unit):
            // The usual format reads a number as milliseconds.
            return unit == 1000 || format != nil
                ? .unchanged : .timeOnFirstDay(.timeAsText(perSecond: unit))
        case .timestamp(1_000_000) where format == "epoch_micros": return .unchanged
        case .date, .timestamp(1000):
            let takesNumber = isDateField && format?.contains("epoch_millis") != false
            let usesNumber = takesNumber && (prefersNumber || format == "epoch_millis")
            return usesNumber ? .dateAsMilliseconds(meaning) : .dateAsText(meaning)
        case .timestamp: return .dateAsText(meaning)
        }
    }

    func applied(to value: ConnectValue) throws(ConnectError) -> ConnectValue {
        switch (self, value) {
        case (.unchanged, _), (_, .null): return value
        case (.dateAsText(let meaning), .integer(let number)):
            return .string(try Self.time(number, meaning).text)
        case (.dateAsMilliseconds(let meaning), .integer(let number)):
            return .integer(try Self.time(number, meaning).milliseconds)
        case (.timeAsText(let unit), .integer(let number)):
            guard let text = CalendarTime.text(ofTime: number, perSecond: unit) else {
                throw ConnectError(.record, "the time does not lie within a day")
            }
            return .string(text)
        case (.timeOnFirstDay(let spelling), _):
            return try spelling.applied(to: value).text.map { .string("1970-01-01T" + $0) } ?? value
        case (.withoutZone, .string(let text)):
            return text.hasSuffix("Z") ? .string(String(text.dropLast())) : value
        case (.decimal(let schema, let isAlwaysText, let isWhole), _):
            return try Self.decimal(ConnectDatum(schema, value), isAlwaysText, isWhole)
        case (.longFractionsAsText, .number(let text)):
            return text.contains(where: ".eE".contains) ? .string(text) : value
        case (.longFractionsAsText, .array): return try Self.elements(self).applied(to: value)
        case (.longFractionsAsText, .map):
            return try Self.entries(key: .unchanged, value: self).applied(to: value)
        case (.fields(let fields), .structure(var values)) where values.count == fields.count:
            for (index, field) in fields.enumerated() {
                do { values[index] = try field.spelling.applied(to: values[index]) } catch {
                    throw error.within(field: field.name)
                }
            }
            return .structure(values)
        case (.elements(let spelling), .array(var elements)):
            for index in elements.indices {
                elements[index] = try spelling.applied(to: elements[index])
            }
            return .array(elements)
        case (.entries(let key, let element), .map(var entries)):
            for (index, entry) in entries.enumerated() {
                entries[index] = ConnectEntry(
                    try key.applied(to: entry.key), try element.applied(to: entry.value))
            }
            return .map(entries)
        default: return value
        }
    }

    private static func time(_ number: Int64, _ meaning: TimeMeaning) throws(ConnectError)
        -> CalendarTime
    {
        if let time = CalendarTime(number, meaning) { return time }
        throw ConnectError(
            .record,
            "it is infinite or lies outside the years 1 to 9999, so a date field cannot have it; leave it out with "
                + "the transform ReplaceField, or use an index in which it is a long")
    }

    private static func decimal(_ datum: ConnectDatum, _ isAlwaysText: Bool, _ isWhole: Bool)
        throws(ConnectError) -> ConnectValue
    {
        var found = datum.decimal
        if let scale = datum["scale"]?.value.integer,
            case .bytes(let bytes)? = datum["value"]?.value
        {
            found = BigDecimal(unscaled: bytes, scale: Int(clamping: scale))
        }
        guard let number = found else {
            throw ConnectError(.record, "a decimal is empty or too long, or has no valid scale")
        }
        if isWhole, number.rescaled(to: 0) == nil {
            throw ConnectError(
                .record,
                "it has a fraction, which the index's integer field would cut off; if its type has changed, "
                    + "reindex into an index in which it is a double")
        }
        let double = number.double
        let isExact = BigDecimal("\(double)".utf8)?.rescaled(to: number.scale) == number
        return isExact && !isAlwaysText ? .double(double) : .string(number.description)
    }
}

extension ConnectSchema {
    var isAnyDecimal: Bool { logical == .decimal || isVariableDecimal }

    var hasDatesOrDecimals: Bool {
        isAnyDecimal || TimeMeaning(self) != nil
            || fields.contains(where: \.schema.hasDatesOrDecimals)
            || element?.hasDatesOrDecimals == true || parts.key?.hasDatesOrDecimals == true
    }
}

extension JSONValue {
    /// In the mapping of an object, that of one field. The server takes a name with dots for a path.
    func mapping(of field: String) -> JSONValue? {
        self["properties"]?[field]
            ?? field.split(separator: ".").reduce(Optional(self)) { $0?["properties"]?[String($1)] }
    }
}
