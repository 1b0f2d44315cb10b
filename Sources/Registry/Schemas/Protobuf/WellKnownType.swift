internal import ApusPrimitives

/// The messages of `google.protobuf` that JSON does not write as their fields.
enum WellKnownType: Sendable {
    case timestamp, duration, fieldMask, any
    /// JSON has its only field in its place: the wrappers, `Struct` and `ListValue`.
    case transparent
    /// Any JSON value.
    case value

    /// By short name, with the fields that it must have. A schema may declare these names itself.
    private static let all: [String: (type: WellKnownType, fields: String)] = [
        "Timestamp": (.timestamp, "1 int64, 2 int32"), "Duration": (.duration, "1 int64, 2 int32"),
        "FieldMask": (.fieldMask, "1 [string]"), "Any": (.any, "1 string, 2 bytes"),
        "Struct": (.transparent, "1 [google.protobuf.Struct.FieldsEntry]"),
        "ListValue": (.transparent, "1 [google.protobuf.Value]"),
        "DoubleValue": (.transparent, "1 double"), "FloatValue": (.transparent, "1 float"),
        "Int64Value": (.transparent, "1 int64"), "UInt64Value": (.transparent, "1 uint64"),
        "Int32Value": (.transparent, "1 int32"), "UInt32Value": (.transparent, "1 uint32"),
        "BoolValue": (.transparent, "1 bool"), "StringValue": (.transparent, "1 string"),
        "BytesValue": (.transparent, "1 bytes"),
        "Value": (
            .value,
            "1 \(nullValue), 2 double, 3 string, 4 bool, 5 google.protobuf.Struct, 6 google.protobuf.ListValue"
        ),
    ]

    static let nullValue = "google.protobuf.NullValue"

    init?(_ name: String, _ fields: [FieldLayout]) {
        let package = "google.protobuf."
        guard name.hasPrefix(package), let known = Self.all[String(name.dropFirst(package.count))]
        else { return nil }
        let found = fields.map {
            "\($0.number) \($0.isRepeated ? "[\($0.typeName)]" : $0.typeName)"
        }
        guard found.joined(separator: ", ") == known.fields else { return nil }
        self = known.type
    }

    // MARK: Times

    /// The years 1 to 9999, and 10,000 years in either direction.
    private static let timestamps: ClosedRange<Int64> = -62_135_596_800...253_402_300_799
    private static let durations: ClosedRange<Int64> = -315_576_000_000...315_576_000_000

    /// A timestamp or a duration as JSON has it; nil if it is out of range.
    func text(seconds: Int64, nanos: Int32) -> String? {
        guard nanos.magnitude < 1_000_000_000 else { return nil }
        var fraction = String(String(1_000_000_000 + nanos.magnitude).dropFirst())
        while fraction.hasSuffix("000") { fraction.removeLast(3) }
        if !fraction.isEmpty { fraction = ".\(fraction)" }
        if self == .timestamp {
            guard Self.timestamps.contains(seconds), nanos >= 0 else { return nil }
            return "\(UTCTime.text(Timestamp(seconds * 1000)).prefix(19))\(fraction)Z"
        }
        guard Self.durations.contains(seconds), seconds.signum() * Int64(nanos.signum()) >= 0 else {
            return nil
        }
        return "\(seconds < 0 || nanos < 0 ? "-" : "")\(seconds.magnitude)\(fraction)s"
    }

    /// The reverse of `text`. A timestamp may have an offset from UTC.
    func time(in text: String) -> (seconds: Int64, nanos: Int32)? {
        guard text.utf8.count <= 40, text.utf8.allSatisfy({ $0 < 0x80 }) else { return nil }
        if self == .duration {
            let sign: Int32 = text.hasPrefix("-") ? -1 : 1
            let number = text.dropFirst(sign < 0 ? 1 : 0).dropLast()
            let whole = number.prefix(while: \.isNumber)
            guard text.hasSuffix("s"), let seconds = Int64(whole), Self.durations.contains(seconds),
                let nanos = Self.nanos(number.dropFirst(whole.count))
            else { return nil }
            return (seconds * Int64(sign), nanos * sign)
        }
        let rest = text.dropFirst(19)
        let fraction = rest.prefix { $0 == "." || $0.isNumber }
        guard text.contains("T"), let local = UTCTime.parse(String(text.prefix(19)) + "Z"),
            let nanos = Self.nanos(fraction),
            let offset = Self.offset(rest.dropFirst(fraction.count))
        else { return nil }
        let seconds = local.rawValue / 1000 - offset
        return Self.timestamps.contains(seconds) ? (seconds, nanos) : nil
    }

    /// Reads nothing, or a dot and up to nine digits.
    private static func nanos(_ fraction: Substring) -> Int32? {
        if fraction.isEmpty { return 0 }
        let digits = fraction.dropFirst()
        guard fraction.first == ".", (1...9).contains(digits.count), digits.allSatisfy(\.isNumber)
        else { return nil }
        return Int32(digits + String(repeating: "0", count: 9 - digits.count))
    }

    /// Reads `Z` or `+01:30` as seconds.
    private static func offset(_ zone: Substring) -> Int64? {
        if zone == "Z" { return 0 }
        guard zone.count == 6, zone.first == "+" || zone.first == "-",
            let time = UTCTime.parse("1970-01-01T\(zone.dropFirst())")
        else { return nil }
        return time.rawValue / (zone.first == "-" ? -1000 : 1000)
    }

    // MARK: Field masks

    /// nil if the paths would not be read back as they are.
    static func text(ofMask paths: [String]) -> String? {
        let text = paths.map { $0.camelCased(startingUpper: false) }.joined(separator: ",")
        return self.paths(ofMask: text).map(\.exact) == paths.map(\.exact) ? text : nil
    }

    static func paths(ofMask text: String) -> [String] {
        text.utf8.split(separator: UInt8(ascii: ",")).map { path in
            let bytes = path.flatMap { (byte: UInt8) -> [UInt8] in
                (0x41...0x5a).contains(byte) ? [0x5f, byte + 0x20] : [byte]
            }
            return String(decoding: bytes, as: UTF8.self)
        }
    }
}
