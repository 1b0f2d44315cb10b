package import ApusJSONText

/// A source's position that is JSON already. It is stored as it is.
package protocol JSONPosition: Codable, Sendable {
    init(json: JSONValue) throws
    var json: JSONValue { get }
}

extension JSONPosition {
    package init(from decoder: any Decoder) throws {
        try self.init(json: JSONValue(parsing: String(from: decoder)))
    }

    package func encode(to encoder: any Encoder) throws { try json.compact.encode(to: encoder) }
}

/// Converts a `Codable` position to JSON and back, without Foundation.
enum PositionCoding {
    static func encode(_ value: some Encodable) throws -> JSONValue {
        let node = PositionNode()
        try PositionEncoder(node: node, codingPath: []).encode(value)
        return node.json
    }

    static func decode<Value: Decodable>(_ json: JSONValue) throws -> Value {
        try PositionDecoder(json: json, codingPath: []).decode(Value.self)
    }
}

// MARK: Encoding

/// A value that its containers are still filling.
private final class PositionNode {
    var scalar: JSONValue?
    var elements: [PositionNode]?
    var members: [(name: String, node: PositionNode)] = []

    var json: JSONValue {
        scalar ?? elements.map { .array($0.map(\.json)) }
            ?? .object(JSONMembers(members.map { ($0.name, $0.node.json) }))
    }
}

private struct PositionEncoder: Encoder, SingleValueEncodingContainer {
    let node: PositionNode
    let codingPath: [any CodingKey]
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key>(keyedBy _: Key.Type) -> KeyedEncodingContainer<Key> {
        KeyedEncodingContainer(Members(base: self))
    }

    func unkeyedContainer() -> any UnkeyedEncodingContainer {
        node.elements = node.elements ?? []
        return Elements(base: self)
    }

    func singleValueContainer() -> any SingleValueEncodingContainer { self }

    func encodeNil() { node.scalar = .null }

    func encode<Value: Encodable>(_ value: Value) throws {
        // A cast of the value itself would also unwrap an optional, and so lose the difference.
        switch Value.self {
        case is any JSONPosition.Type: node.scalar = (value as? any JSONPosition)?.json
        case is Bool.Type: node.scalar = (value as? Bool).map(JSONValue.bool)
        case is String.Type: node.scalar = (value as? String).map(JSONValue.string)
        case is any FixedWidthInteger.Type: node.scalar = .number("\(value)")
        case is Double.Type, is Float.Type:
            let text = "\(value)"
            node.scalar = Double(text)?.isFinite == true ? .number(text) : .string(text)
        default: try value.encode(to: self)
        }
    }

    private struct Members<Key: CodingKey>: KeyedEncodingContainerProtocol {
        let base: PositionEncoder
        var codingPath: [any CodingKey] { base.codingPath }

        private func add(_ name: String, _ path: [any CodingKey]) -> PositionEncoder {
            let known = base.node.members.first { $0.name == name }?.node
            let node = known ?? PositionNode()
            if known == nil { base.node.members.append((name, node)) }
            return PositionEncoder(node: node, codingPath: path)
        }

        private func add(_ key: Key) -> PositionEncoder { add(key.stringValue, codingPath + [key]) }

        func encodeNil(forKey key: Key) { add(key).encodeNil() }
        func encode(_ value: some Encodable, forKey key: Key) throws { try add(key).encode(value) }

        func nestedContainer<Nested>(keyedBy type: Nested.Type, forKey key: Key)
            -> KeyedEncodingContainer<Nested>
        { add(key).container(keyedBy: type) }

        func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedEncodingContainer {
            add(key).unkeyedContainer()
        }

        func superEncoder() -> any Encoder { add("super", codingPath) }
        func superEncoder(forKey key: Key) -> any Encoder { add(key) }
    }

    private struct Elements: UnkeyedEncodingContainer {
        let base: PositionEncoder
        var codingPath: [any CodingKey] { base.codingPath }
        var count: Int { base.node.elements?.count ?? 0 }

        private func add() -> PositionEncoder {
            let node = PositionNode()
            base.node.elements?.append(node)
            return PositionEncoder(node: node, codingPath: codingPath)
        }

        func encodeNil() { add().encodeNil() }
        func encode(_ value: some Encodable) throws { try add().encode(value) }

        func nestedContainer<Nested>(keyedBy type: Nested.Type) -> KeyedEncodingContainer<Nested> {
            add().container(keyedBy: type)
        }

        func nestedUnkeyedContainer() -> any UnkeyedEncodingContainer { add().unkeyedContainer() }
        func superEncoder() -> any Encoder { add() }
    }
}

// MARK: Decoding

private struct PositionDecoder: Decoder, SingleValueDecodingContainer {
    let json: JSONValue
    let codingPath: [any CodingKey]
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key>(keyedBy _: Key.Type) throws -> KeyedDecodingContainer<Key> {
        KeyedDecodingContainer(Members(members: try require(json.members), codingPath: codingPath))
    }

    func unkeyedContainer() throws -> any UnkeyedDecodingContainer {
        Elements(elements: try require(json.elements), codingPath: codingPath)
    }

    func singleValueContainer() -> any SingleValueDecodingContainer { self }

    func decodeNil() -> Bool { json.isNull }

    func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
        let number = json.numberText ?? ""
        let scalar: Any?
        switch type {
        case let own as any JSONPosition.Type: scalar = try own.init(json: json)
        case is Bool.Type: scalar = json.flag
        case is String.Type: scalar = json.text
        case let integer as any FixedWidthInteger.Type: scalar = integer.init(number, radix: 10)
        case is Double.Type: scalar = Double(json.text ?? number)
        case is Float.Type: scalar = Float(json.text ?? number)
        default: return try Value(from: self)
        }
        return try require(scalar as? Value)
    }

    private func require<Value>(_ value: Value?) throws -> Value {
        if let value { return value }
        throw DecodingError.typeMismatch(
            Value.self, .init(codingPath: codingPath, debugDescription: "found \(json.kind)"))
    }

    private struct Members<Key: CodingKey>: KeyedDecodingContainerProtocol {
        let members: JSONMembers
        let codingPath: [any CodingKey]

        var allKeys: [Key] { members.names.compactMap(Key.init) }

        private func at(_ key: Key) throws -> PositionDecoder {
            guard let json = members[key.stringValue] else {
                throw DecodingError.keyNotFound(
                    key, .init(codingPath: codingPath, debugDescription: "it is missing"))
            }
            return PositionDecoder(json: json, codingPath: codingPath + [key])
        }

        func contains(_ key: Key) -> Bool { members[key.stringValue] != nil }
        func decodeNil(forKey key: Key) throws -> Bool { try at(key).decodeNil() }

        func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
            try at(key).decode(type)
        }

        func nestedContainer<Nested>(keyedBy type: Nested.Type, forKey key: Key) throws
            -> KeyedDecodingContainer<Nested>
        { try at(key).container(keyedBy: type) }

        func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
            try at(key).unkeyedContainer()
        }

        func superDecoder() -> any Decoder {
            PositionDecoder(json: members["super"] ?? .null, codingPath: codingPath)
        }

        func superDecoder(forKey key: Key) throws -> any Decoder { try at(key) }
    }

    private struct Elements: UnkeyedDecodingContainer {
        let elements: [JSONValue]
        let codingPath: [any CodingKey]
        var currentIndex = 0
        var count: Int? { elements.count }
        var isAtEnd: Bool { currentIndex == elements.count }

        private mutating func next() throws -> PositionDecoder {
            guard !isAtEnd else {
                throw DecodingError.valueNotFound(
                    Any.self, .init(codingPath: codingPath, debugDescription: "the array has ended")
                )
            }
            currentIndex += 1
            return PositionDecoder(json: elements[currentIndex - 1], codingPath: codingPath)
        }

        mutating func decodeNil() -> Bool {
            guard !isAtEnd, elements[currentIndex].isNull else { return false }
            currentIndex += 1
            return true
        }

        mutating func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
            try next().decode(type)
        }

        mutating func nestedContainer<Nested>(keyedBy type: Nested.Type) throws
            -> KeyedDecodingContainer<Nested>
        { try next().container(keyedBy: type) }

        mutating func nestedUnkeyedContainer() throws -> any UnkeyedDecodingContainer {
            try next().unkeyedContainer()
        }

        mutating func superDecoder() throws -> any Decoder { try next() }
    }
}
