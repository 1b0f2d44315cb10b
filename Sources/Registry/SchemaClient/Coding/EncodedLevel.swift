/// One level of an `Encodable` value: what its `encode(to:)` has put into the containers.
///
/// Members are kept as they are, and encoded when the schema's type for them is known. So the
/// `codingPath` is always empty, and errors get their path from the schema.
final class EncodedLevel: Encoder, SingleValueEncodingContainer {
    enum Member {
        case null
        case value(any Encodable)
        /// A nested container.
        case level(EncodedLevel)
    }

    enum Shape {
        case single(Member)
        case list
        case keyed
    }

    /// A type that encodes nothing is like a struct without properties.
    private(set) var shape = Shape.keyed
    fileprivate(set) var items: [Member] = []
    fileprivate(set) var members: [(key: String, value: Member)] = []

    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key> {
        KeyedEncodingContainer(KeyedMembers(level: self))
    }

    func unkeyedContainer() -> any UnkeyedEncodingContainer {
        shape = .list
        return ListedMembers(level: self)
    }

    func singleValueContainer() -> any SingleValueEncodingContainer { self }
    func encodeNil() { shape = .single(.null) }
    func encode<Value: Encodable>(_ value: Value) { shape = .single(.value(value)) }
}

private struct KeyedMembers<Key: CodingKey>: KeyedEncodingContainerProtocol {
    let level: EncodedLevel
    var codingPath: [any CodingKey] { [] }

    func encodeNil(forKey key: Key) { level.members.append((key.stringValue, .null)) }

    func encode<Value: Encodable>(_ value: Value, forKey key: Key) {
        level.members.append((key.stringValue, .value(value)))
    }

    func nestedContainer<Inner: CodingKey>(keyedBy type: Inner.Type, forKey key: Key)
        -> KeyedEncodingContainer<Inner>
    {
        nested(key).container(keyedBy: type)
    }

    func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedEncodingContainer {
        nested(key).unkeyedContainer()
    }

    func superEncoder() -> any Encoder { nested(PlainKey.superclass) }
    func superEncoder(forKey key: Key) -> any Encoder { nested(key) }

    private func nested(_ key: some CodingKey) -> EncodedLevel {
        if case .level(let known)? = level.members.last(where: { $0.key == key.stringValue })?.value
        {
            return known
        }
        let inner = EncodedLevel()
        level.members.append((key.stringValue, .level(inner)))
        return inner
    }
}

private struct ListedMembers: UnkeyedEncodingContainer {
    let level: EncodedLevel
    var codingPath: [any CodingKey] { [] }
    var count: Int { level.items.count }

    func encodeNil() { level.items.append(.null) }
    func encode<Value: Encodable>(_ value: Value) { level.items.append(.value(value)) }

    func nestedContainer<Inner: CodingKey>(keyedBy type: Inner.Type) -> KeyedEncodingContainer<
        Inner
    > {
        superEncoder().container(keyedBy: type)
    }

    func nestedUnkeyedContainer() -> any UnkeyedEncodingContainer {
        superEncoder().unkeyedContainer()
    }

    func superEncoder() -> any Encoder {
        let inner = EncodedLevel()
        level.items.append(.level(inner))
        return inner
    }
}
