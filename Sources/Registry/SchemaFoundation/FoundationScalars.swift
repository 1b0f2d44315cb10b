package import ApusJSONText
internal import ApusPrimitives
// Whoever imports this module sees the registry's client too.
@_exported public import ApusSchemaClient
package import ApusSchemas
package import Foundation

/// A timestamp of any unit, or a date. A local timestamp is taken as UTC.
extension Date: AvroScalar {
    package static var avroSchema: JSONValue {
        ["type": "long", "logicalType": "timestamp-micros"]
    }
    package static var placeholder: Date { Date(timeIntervalSince1970: 0) }

    package init?(avro value: AvroValue, of type: AvroType) {
        guard case .integer(let count) = value else { return nil }
        switch type.logical {
        case .date: self.init(timeIntervalSince1970: Double(count) * 86_400)
        case .timestamp(let digits, _):
            let (seconds, rest) = count.quotientAndRemainder(dividingBy: Self.ticks(digits))
            // A date counts from 2001. Converting the seconds first keeps the fraction's precision.
            let whole = Double(seconds) - Self.timeIntervalBetween1970AndReferenceDate
            self.init(
                timeIntervalSinceReferenceDate: whole + Double(rest) / Double(Self.ticks(digits)))
        default: return nil
        }
    }

    package func avroValue(as type: AvroType) -> AvroValue? {
        switch type.logical {
        case .date:
            let days = (timeIntervalSince1970 / 86_400).rounded(.down)
            return Int32(exactly: days).map { .integer(Int64($0)) }
        case .timestamp(let digits, _):
            let whole = timeIntervalSinceReferenceDate.rounded(.down)
            guard let seconds = Int64(exactly: whole + Self.timeIntervalBetween1970AndReferenceDate)
            else { return nil }
            let ticks = Self.ticks(digits)
            let rest = ((timeIntervalSinceReferenceDate - whole) * Double(ticks)).rounded()
            return Int64(exactly: Int128(seconds) * Int128(ticks) + Int128(rest)).map(
                AvroValue.integer)
        default: return nil
        }
    }

    /// In a second.
    private static func ticks(_ digits: Int) -> Int64 {
        (0..<digits).reduce(1) { ticks, _ in 10 * ticks }
    }
}

/// A string in lower case, or a fixed type of 16 bytes.
extension UUID: AvroScalar {
    package static var avroSchema: JSONValue { ["type": "string", "logicalType": "uuid"] }
    package static var placeholder: UUID {
        UUID(uuid: (0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0))
    }

    package init?(avro value: AvroValue, of type: AvroType) {
        switch value {
        case .string(let text): self.init(uuidString: text)
        case .bytes(let bytes):
            self.init(uuidString: SchemaGUID(bytes: bytes.array)?.description ?? "")
        default: return nil
        }
    }

    package func avroValue(as type: AvroType) -> AvroValue? {
        if type.kind == .string { return .string(uuidString.lowercased()) }
        return type.kind == .fixed ? SchemaGUID(text: uuidString)?.bytes.avroValue(as: type) : nil
    }
}

/// A decimal of up to 38 digits. A value with more places than the scale is refused, not rounded.
extension Decimal: AvroScalar {
    package static var avroSchema: JSONValue {
        ["type": "bytes", "logicalType": "decimal", "precision": 38, "scale": 9]
    }
    package static var placeholder: Decimal { 0 }

    package init?(avro value: AvroValue, of type: AvroType) {
        guard case .bytes(let bytes) = value, let decimal = AvroDecimal(bytes, of: type) else {
            return nil
        }
        self.init(string: decimal.text)
    }

    package func avroValue(as type: AvroType) -> AvroValue? {
        AvroDecimal(description)?.bytes(as: type).map(AvroValue.bytes)
    }
}

/// Bytes, or a fixed type.
extension Data: AvroScalar {
    package static var avroSchema: JSONValue { "bytes" }
    package static var placeholder: Data { Data() }

    package init?(avro value: AvroValue, of type: AvroType) {
        guard case .bytes(let bytes) = value else { return nil }
        self.init(bytes.array)
    }

    package func avroValue(as type: AvroType) -> AvroValue? { [UInt8](self).avroValue(as: type) }
}
