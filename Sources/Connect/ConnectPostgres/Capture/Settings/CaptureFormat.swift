internal import ApusConnectData

/// The settings that say how columns become fields. The raw values are Debezium's.
struct CaptureFormat: Sendable {
    enum Decimals: String, CaseIterable {
        case precise, double, string
    }

    enum Times: String, CaseIterable {
        case adaptive, connect, isostring, microseconds, nanoseconds
        case adaptiveTimeMicroseconds = "adaptive_time_microseconds"
    }

    enum Binary: String, CaseIterable {
        case bytes, base64, hex
        case base64URL = "base64-url-safe"
    }

    enum Intervals: String, CaseIterable {
        case numeric, string
    }

    enum Hstores: String, CaseIterable {
        case json, map
    }

    /// What becomes of the characters that Avro does not allow in a name.
    enum Adjustment: String, CaseIterable {
        case none, avro
        case avroUnicode = "avro_unicode"

        func adjusted(_ name: String, keepsDots: Bool) -> String {
            if self == .none { return name }
            var result = ""
            for (index, unit) in name.utf16.enumerated() {
                let isDigit = unit &- 0x30 < 10
                let isAllowed =
                    (unit | 0x20) &- 0x61 < 26 || isDigit && index > 0
                    || unit == 0x2e && keepsDots && index > 0
                let character = String(decoding: [unit], as: UTF16.self)
                if isAllowed {
                    result += character
                } else if self == .avro {
                    result += isDigit ? "_" + character : "_"
                } else {
                    result += "_u" + String(0x10000 + Int(unit), radix: 16).dropFirst()
                }
            }
            return result
        }
    }

    let decimals: Decimals
    let times: Times
    let binary: Binary
    let intervals: Intervals
    let hstores: Hstores
    let moneyScale: Int
    let includesUnknownTypes: Bool
    let placeholder: String
    let schemaNames: Adjustment
    let fieldNames: Adjustment
    /// Whether a value that is unknown, or that its field cannot hold, is replaced as Debezium replaces it.
    let allowsStandIns: Bool
    /// Whether a column of an unknown type is a string with PostgreSQL's text.
    let spellsUnknownTypes: Bool
    /// Whether the user has chosen a mode in which a month is a number of microseconds.
    let averagesMonths: Bool
    /// Whether a required field gets Debezium's zeros: in an old row that lacks it, and for a default that is not known.
    let fillsRequiredFields: Bool

    init(_ settings: SettingsReader) {
        decimals = settings.choice(
            "decimal.handling.mode", default: .precise, "How numeric and money are written.")
        times = settings.choice(
            "time.precision.mode", default: .adaptive, "How dates and times are written.")
        binary = settings.choice("binary.handling.mode", default: .bytes, "How bytea is written.")
        intervals = settings.choice(
            "interval.handling.mode", default: .numeric, "How intervals are written.")
        hstores = settings.choice("hstore.handling.mode", default: .json, "How hstore is written.")
        moneyScale = settings.integer(
            "money.fraction.digits", default: 2, in: 0...20, "The scale of money.")
        includesUnknownTypes = settings.flag(
            "include.unknown.datatypes", default: false,
            "Whether a column of an unknown type is written as the bytes of its text.")
        placeholder = settings.text(
            settings.spelling("unavailable.value.placeholder", old: "toasted.value.placeholder"),
            default: "__debezium_unavailable_value",
            "What stands for a large value that an update has not changed.")
        if placeholder.hasPrefix("hex:") {
            settings.refuse("unavailable.value.placeholder", "hex: is not supported; give text")
        }
        schemaNames = settings.choice(
            "schema.name.adjustment.mode", default: .none, "How schemas' names are made fit Avro.")
        let sanitizes = settings.flag(
            "sanitize.field.names", default: false, "The old field.name.adjustment.mode=avro.")
        fieldNames = settings.choice(
            "field.name.adjustment.mode", default: sanitizes ? .avro : .none,
            "How fields' names are made fit Avro.")
        allowsStandIns = settings.flag(
            "stand.ins.enabled", default: false,
            "Whether values that are unknown or do not fit are replaced, as in Debezium.")
        spellsUnknownTypes = !allowsStandIns && !settings.has("include.unknown.datatypes")
        averagesMonths = settings.has("interval.handling.mode")
        // A registry refuses a schema that requires a field that was optional, or that adds one without a default.
        fillsRequiredFields =
            allowsStandIns || settings.peek("value.converter")?.hasSuffix("AvroConverter") == true
    }
}

extension SettingsReader {
    /// The name under which a setting that Debezium has renamed is given. The new one wins.
    func spelling(_ name: String, old: String) -> String {
        if has(old), !has(name) {
            _ = optionalText(name, "The newer name of \(old).")
            return old
        }
        ignore(old)
        return name
    }
}
