package import ApusJSONText
internal import ApusPrimitives
package import ApusSchemas

/// A Swift type that is converted to and from Avro directly, not through its `Codable` methods.
package protocol AvroScalar: Codable {
    /// What a derived schema has for it.
    static var avroSchema: JSONValue { get }
    /// Any value. It stands in while a schema is derived.
    static var placeholder: Self { get }

    /// nil if the value does not fit.
    init?(avro value: AvroValue, of type: AvroType)
    /// nil if it does not fit the type.
    func avroValue(as type: AvroType) -> AvroValue?
}

extension Bool: AvroScalar {
    package static var avroSchema: JSONValue { "boolean" }
    package static var placeholder: Bool { false }

    package init?(avro value: AvroValue, of type: AvroType) {
        guard case .boolean(let flag) = value else { return nil }
        self = flag
    }

    package func avroValue(as type: AvroType) -> AvroValue? {
        type.kind == .boolean ? .boolean(self) : nil
    }
}

extension String: AvroScalar {
    package static var avroSchema: JSONValue { "string" }
    package static var placeholder: String { "" }

    package init?(avro value: AvroValue, of type: AvroType) {
        switch value {
        case .string(let text): self = text
        case .symbol(let position): self = type.parts.symbols[position]
        default: return nil
        }
    }

    package func avroValue(as type: AvroType) -> AvroValue? {
        switch type.kind {
        case .string: .string(self)
        case .enumeration: type.parts.positions[self].map(AvroValue.symbol)
        default: nil
        }
    }
}

extension [UInt8]: AvroScalar {
    package static var avroSchema: JSONValue { "bytes" }
    package static var placeholder: [UInt8] { [] }

    package init?(avro value: AvroValue, of type: AvroType) {
        guard case .bytes(let bytes) = value else { return nil }
        self = bytes.array
    }

    package func avroValue(as type: AvroType) -> AvroValue? {
        let fits = type.kind == .bytes || type.kind == .fixed && type.parts.size == count
        return fits ? .bytes(Bytes(self)) : nil
    }
}

extension AvroScalar where Self: FixedWidthInteger {
    package static var avroSchema: JSONValue { Int32(exactly: max) == nil ? "long" : "int" }
    package static var placeholder: Self { 0 }

    package init?(avro value: AvroValue, of type: AvroType) {
        guard case .integer(let number) = value else { return nil }
        self.init(exactly: number)
    }

    package func avroValue(as type: AvroType) -> AvroValue? {
        switch type.kind {
        case .int: Int32(exactly: self).map { .integer(Int64($0)) }
        case .long: Int64(exactly: self).map(AvroValue.integer)
        case .float: Float(exactly: self).map(AvroValue.float)
        case .double: Double(exactly: self).map(AvroValue.double)
        default: nil
        }
    }
}

extension Int: AvroScalar {}
extension Int8: AvroScalar {}
extension Int16: AvroScalar {}
extension Int32: AvroScalar {}
extension Int64: AvroScalar {}
extension UInt: AvroScalar {}
extension UInt8: AvroScalar {}
extension UInt16: AvroScalar {}
extension UInt32: AvroScalar {}
extension UInt64: AvroScalar {}

extension AvroScalar where Self: BinaryFloatingPoint {
    package static var avroSchema: JSONValue { self == Float.self ? "float" : "double" }
    package static var placeholder: Self { 0 }

    package init?(avro value: AvroValue, of type: AvroType) {
        switch value {
        case .float(let number): self.init(number)
        case .double(let number) where Self(number).isFinite == number.isFinite: self.init(number)
        case .integer(let number): self.init(number)
        default: return nil
        }
    }

    package func avroValue(as type: AvroType) -> AvroValue? {
        switch type.kind {
        case .float where Float(self).isFinite == isFinite: .float(Float(self))
        case .double: .double(Double(self))
        default: nil
        }
    }
}

extension Float: AvroScalar {}
extension Double: AvroScalar {}

/// Lets generic code recognise an optional.
protocol OptionalValue {
    static var absent: Self { get }
    static var wrapped: Any.Type { get }
    var isNil: Bool { get }
}

extension Optional: OptionalValue {
    static var absent: Self { nil }
    static var wrapped: Any.Type { Wrapped.self }
    var isNil: Bool { self == nil }
}

/// The key of an array's item, of a map's entry or of a superclass.
struct PlainKey: CodingKey {
    static let superclass = PlainKey(stringValue: "super")

    let stringValue: String
    var intValue: Int?

    init(stringValue: String) { self.stringValue = stringValue }
    init(intValue: Int) { (stringValue, self.intValue) = ("\(intValue)", intValue) }
}

extension AvroType {
    /// The spellings of the Swift enum case that stands for this branch of a union: `creditCard` or
    /// `CreditCard` for the record `shop.CreditCard`, and `string` for a string.
    var caseNames: [String] {
        let name = parts.name?.short ?? kind.rawValue
        return [name.prefix(1).lowercased() + name.dropFirst(), name, name.lowercased()]
    }
}
