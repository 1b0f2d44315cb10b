/// Finds out what a `Decodable` consists of, by letting it decode placeholders.
final class TypeProbe: Decoder, SingleValueDecodingContainer {
    /// The properties that it has asked for, in order.
    private(set) var properties: [(name: String, type: Any.Type)] = []
    /// The one value that a wrapper has asked for.
    private(set) var wrapped: Any.Type?
    private let depth: Int

    init(depth: Int = 0) { self.depth = depth }

    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key: CodingKey>(keyedBy _: Key.Type) -> KeyedDecodingContainer<Key> {
        KeyedDecodingContainer(Properties(probe: self))
    }

    func unkeyedContainer() throws -> any UnkeyedDecodingContainer { throw Self.unsupported }
    func singleValueContainer() -> any SingleValueDecodingContainer { self }
    func decodeNil() -> Bool { false }

    func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
        wrapped = type
        return try placeholder(type)
    }

    /// Optionals and collections are left empty, which ends the recursion of a recursive type.
    private func placeholder<Value: Decodable>(_ type: Value.Type) throws -> Value {
        var known: Any?
        if let scalar = type as? any AvroScalar.Type {
            known = scalar.placeholder
        } else if let optional = type as? any OptionalValue.Type {
            known = .some(optional.absent as Any)
        } else if let collection = type as? any AvroCollection.Type {
            known = collection.init()
        } else if let enumeration = type as? any CaseIterable.Type {
            known = cases(of: enumeration).first
        }
        if let known, let value = known as? Value { return value }
        guard depth < 50 else { throw Self.unsupported }
        do { return try Value(from: TypeProbe(depth: depth + 1)) } catch {
            throw error as? SchemaRegistryError ?? Self.refusal(of: type)
        }
    }

    private struct Unsupported: Error {}
    private static var unsupported: any Error { Unsupported() }

    static func refusal(of type: Any.Type) -> SchemaRegistryError {
        SchemaRegistryError(
            .invalidSchema,
            "no schema can be derived for \(type): only plain structs, arrays, dictionaries with "
                + "String keys, and CaseIterable enums with String values have one; write the schema"
                + advice(on: type))
    }

    private struct Properties<Key: CodingKey>: KeyedDecodingContainerProtocol {
        let probe: TypeProbe
        var codingPath: [any CodingKey] { [] }
        var allKeys: [Key] { [] }

        func contains(_ key: Key) -> Bool { true }

        /// `decodeIfPresent` asks this first, and then for the value.
        func decodeNil(forKey key: Key) -> Bool {
            probe.optionalName = key.stringValue
            return false
        }

        func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
            let isOptional = probe.optionalName.take() == key.stringValue
            probe.properties.append((key.stringValue, isOptional ? Value?.self : type))
            return try probe.placeholder(type)
        }

        /// Without a placeholder, so that a type may contain itself.
        func decodeIfPresent<Value: Decodable>(_ type: Value.Type, forKey key: Key) -> Value? {
            probe.properties.append((key.stringValue, Value?.self))
            return nil
        }

        func nestedContainer<Inner: CodingKey>(keyedBy _: Inner.Type, forKey key: Key) throws
            -> KeyedDecodingContainer<Inner>
        {
            throw unsupported
        }

        func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
            throw unsupported
        }

        func superDecoder() throws -> any Decoder { throw unsupported }
        func superDecoder(forKey key: Key) throws -> any Decoder { throw unsupported }
    }

    private var optionalName: String?
}

func cases<Enumeration: CaseIterable>(of _: Enumeration.Type) -> [Any] {
    Enumeration.allCases.map { $0 }
}

/// A collection that is an Avro array or map.
protocol AvroCollection {
    static var element: Any.Type { get }
    static var isMap: Bool { get }
    init()
}

extension Array: AvroCollection {
    static var element: Any.Type { Element.self }
    static var isMap: Bool { false }
}

extension Set: AvroCollection {
    static var element: Any.Type { Element.self }
    static var isMap: Bool { false }
}

extension Dictionary: AvroCollection where Key == String {
    static var element: Any.Type { Value.self }
    static var isMap: Bool { true }
}
