internal import ApusPrimitives
internal import ApusSchemas

/// Lets a `Decodable` read a value of a schema. A union is seen as the value of its branch, except
/// by an enum, which sees one case that is named after the branch.
final class AvroDecoder: Decoder, SingleValueDecodingContainer {
    fileprivate let schema: AvroSchema
    /// Never a union.
    fileprivate let value: AvroValue
    fileprivate let type: AvroType
    /// Whether the value is a union's.
    fileprivate let isBranch: Bool
    private let parent: AvroDecoder?
    private let key: (any CodingKey)?

    /// Throws `SchemaError` with the path of the value, or what an `init(from:)` throws.
    static func decode<Value: Decodable>(_ value: AvroValue, _ schema: AvroSchema) throws -> Value {
        do {
            return try AvroDecoder(value, of: schema.root, in: schema).decode(Value.self)
        } catch let error as DecodingError {
            switch error {
            case .typeMismatch(_, let context), .valueNotFound(_, let context),
                .keyNotFound(_, let context), .dataCorrupted(let context):
                let path = context.codingPath.map { "/\($0.stringValue.abridged)" }.joined()
                throw SchemaError(.invalidData, context.debugDescription, at: path)
            @unknown default: throw error
            }
        }
    }

    private init(
        _ value: AvroValue, of index: AvroSchema.Index, in schema: AvroSchema,
        parent: AvroDecoder? = nil, key: (any CodingKey)? = nil
    ) {
        (self.schema, self.parent, self.key) = (schema, parent, key)
        if case .union(let branch, let inner) = value {
            (self.value, type, isBranch) = (
                inner, schema[schema[index].parts.children[branch]], true
            )
        } else {
            (self.value, type, isBranch) = (value, schema[index], false)
        }
    }

    fileprivate func child(_ value: AvroValue, of index: AvroSchema.Index, at key: some CodingKey)
        -> AvroDecoder
    {
        AvroDecoder(value, of: index, in: schema, parent: self, key: key)
    }

    var codingPath: [any CodingKey] {
        sequence(first: self, next: \.parent).compactMap(\.key).reversed()
    }

    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key: CodingKey>(keyedBy _: Key.Type) throws -> KeyedDecodingContainer<Key> {
        guard isBranch || [.record, .map, .enumeration].contains(type.kind) else {
            throw mismatch("a type with properties", Key.self)
        }
        return KeyedDecodingContainer(KeyedValues(self, isPayload: false))
    }

    func unkeyedContainer() throws -> any UnkeyedDecodingContainer {
        guard case .array(let items) = value else { throw mismatch("a list", [Any].self) }
        return ListedValues(decoder: self, items: items)
    }

    func singleValueContainer() -> any SingleValueDecodingContainer { self }

    func decodeNil() -> Bool { type.kind == .null }

    func decode<Value: Decodable>(_ wanted: Value.Type) throws -> Value {
        guard let scalar = wanted as? any AvroScalar.Type else {
            if type.logical != nil, !advice(on: wanted).isEmpty, "\(wanted)" != "UUID" {
                throw mismatch("\(wanted)\(advice(on: wanted))", wanted)
            }
            return try Value(from: self)
        }
        if let result = scalar.init(avro: value, of: type) as? Value { return result }
        guard wanted == [UInt8].self, type.kind == .array else {
            throw mismatch("\(wanted)", wanted)
        }
        return try Value(from: self)
    }

    private func mismatch(_ title: String, _ wanted: Any.Type) -> DecodingError {
        var found = type.title
        if case .integer(let number) = value { found = "the \(found) \(number)" }
        let context = context("\(found) cannot be read as \(title)")
        return decodeNil() ? .valueNotFound(wanted, context) : .typeMismatch(wanted, context)
    }

    fileprivate func context(_ message: String) -> DecodingError.Context {
        DecodingError.Context(codingPath: codingPath, debugDescription: message)
    }
}

/// The fields of a record, the entries of a map, or the case of an enum.
private struct KeyedValues<Key: CodingKey>: KeyedDecodingContainerProtocol {
    private let decoder: AvroDecoder
    /// Whether this is the container of an enum's case. Any key of it has the branch's value.
    private let isPayload: Bool
    /// Of a map. If a key is repeated, the last entry counts.
    private var entries: [ExactString: AvroValue] = [:]

    init(_ decoder: AvroDecoder, isPayload: Bool) {
        (self.decoder, self.isPayload) = (decoder, isPayload)
        guard !isPayload, case .map(let all) = decoder.value else { return }
        for (key, value) in all { entries[key] = value }
    }

    var codingPath: [any CodingKey] { decoder.codingPath }

    /// Only enums and dictionaries ask for this.
    var allKeys: [Key] {
        if let caseKey { return [caseKey] }
        let names = decoder.type.parts.fields.map(\.name) + entries.keys.map(\.text)
        return names.compactMap(Key.init(stringValue:))
    }

    /// The case that stands for the branch or the symbol, if `Key` has one and does not take any text.
    private var caseKey: Key? {
        guard !isPayload, Key(stringValue: "\0") == nil else { return nil }
        var names = decoder.isBranch ? decoder.type.caseNames : []
        if case .symbol(let position) = decoder.value {
            names.append(decoder.type.parts.symbols[position])
        }
        return names.lazy.compactMap(Key.init(stringValue:)).first
    }

    private func find(_ key: some CodingKey) -> AvroDecoder? {
        if isPayload { return decoder }
        guard case .record(let values) = decoder.value else {
            return entries[key.stringValue].map {
                decoder.child($0, of: decoder.type.element, at: key)
            }
        }
        guard let position = decoder.type.parts.positions[key.stringValue] else { return nil }
        return decoder.child(
            values[position], of: decoder.type.parts.fields[position].type, at: key)
    }

    private func require(_ key: some CodingKey) throws -> AvroDecoder {
        if let found = find(key) { return found }
        let message = "\(decoder.type.title) has no field '\(key.stringValue.abridged)'"
        throw DecodingError.keyNotFound(key, decoder.context(message))
    }

    func contains(_ key: Key) -> Bool { find(key) != nil }
    func decodeNil(forKey key: Key) throws -> Bool { try require(key).decodeNil() }

    func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
        try require(key).decode(type)
    }

    func nestedContainer<Inner: CodingKey>(keyedBy type: Inner.Type, forKey key: Key) throws
        -> KeyedDecodingContainer<Inner>
    {
        guard caseKey?.stringValue == key.stringValue else {
            return try require(key).container(keyedBy: type)
        }
        return KeyedDecodingContainer(KeyedValues<Inner>(decoder, isPayload: true))
    }

    func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
        try require(key).unkeyedContainer()
    }

    func superDecoder() throws -> any Decoder { try require(PlainKey.superclass) }
    func superDecoder(forKey key: Key) throws -> any Decoder { try require(key) }
}

private struct ListedValues: UnkeyedDecodingContainer {
    let decoder: AvroDecoder
    let items: [AvroValue]
    var currentIndex = 0

    var codingPath: [any CodingKey] { decoder.codingPath }
    var count: Int? { items.count }
    var isAtEnd: Bool { currentIndex == items.count }

    /// Moves on only if `read` succeeds.
    private mutating func next<Value>(_ read: (AvroDecoder) throws -> Value) throws -> Value {
        guard !isAtEnd else {
            throw DecodingError.valueNotFound(Value.self, decoder.context("the array is too short"))
        }
        let key = PlainKey(intValue: currentIndex)
        let value = try read(decoder.child(items[currentIndex], of: decoder.type.element, at: key))
        currentIndex += 1
        return value
    }

    mutating func decodeNil() throws -> Bool {
        let isNil = try next { $0.decodeNil() }
        if !isNil { currentIndex -= 1 }
        return isNil
    }

    mutating func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
        try next { try $0.decode(type) }
    }

    mutating func nestedContainer<Inner: CodingKey>(keyedBy type: Inner.Type) throws
        -> KeyedDecodingContainer<Inner>
    {
        try next { try $0.container(keyedBy: type) }
    }

    mutating func nestedUnkeyedContainer() throws -> any UnkeyedDecodingContainer {
        try next { try $0.unkeyedContainer() }
    }

    mutating func superDecoder() throws -> any Decoder { try next { $0 } }
}
