/// Collects the parts of one value, and then writes them in the one order that they can have.
final class CBOREncoder: Encoder {
    private enum Shape { case single, array, map, bytes }

    /// An element, or a key with its value.
    private struct Part {
        let range: Range<Int>
        /// A nested container, which may still grow. Its bytes follow those of `range`.
        var nested: CBOREncoder?
    }

    private let depth: Int
    private var shape = Shape.map
    private var body: [UInt8] = []
    private var parts: [Part] = []

    private init(depth: Int) { self.depth = depth }

    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    static func write<Value: Encodable>(_ value: Value, to output: inout [UInt8], depth: Int) throws
    {
        // The commonest types need no encoder of their own.
        if Value.self == String.self, let text = value as? String {
            output.appendText(text)
        } else if Value.self == Int.self, let number = value as? Int {
            output.appendInteger(Int64(number))
        } else if Value.self == UInt8.self, let byte = value as? UInt8 {
            output.appendInteger(Int64(byte))
        } else if Value.self == [UInt8].self, let bytes = value as? [UInt8] {
            output.appendHead(.bytes, UInt64(bytes.count))
            output += bytes
        } else {
            guard depth < CBOR.depthLimit else {
                throw refusal(of: Value.self, "is nested more than \(CBOR.depthLimit) levels deep")
            }
            let encoder = CBOREncoder(depth: depth + 1)
            try value.encode(to: encoder)
            if encoder.shape == .array, encoder.parts.count > 1,
                let unordered = unordered(in: value),
                encoder.parts.count == unordered.count * unordered.elementsInGroup
            {
                encoder.sortElements(inGroupsOf: unordered.elementsInGroup)
            }
            if encoder.shape == .single, encoder.body == [CBOR.null],
                Value.self is any Nullable.Type
            {
                throw ambiguousNil(in: Value.self)
            }
            encoder.finish(into: &output)
        }
    }

    /// The set or dictionary that the value is, or that is all it stores. A wrapper may pass its encoder on to that.
    private static func unordered(in value: Any) -> (any Unordered)? {
        if type(of: value) is any Ordered.Type { return nil }
        if let unordered = value as? any Unordered { return unordered }
        let mirror = Mirror(reflecting: value)
        guard mirror.displayStyle == .struct, mirror.children.count == 1 else { return nil }
        return mirror.children.first.flatMap { unordered(in: $0.value) }
    }

    private static func ambiguousNil(in type: Any.Type) -> EncodingError {
        refusal(of: type, "is .some(nil), which would be decoded as nil; use an enum")
    }

    private static func refusal(of type: Any.Type, _ reason: String) -> EncodingError {
        .invalidValue(type, .init(codingPath: [], debugDescription: "a \(type) \(reason)"))
    }

    private func finish(into output: inout [UInt8]) {
        if shape == .single {
            output += body.isEmpty ? [CBOR.null] : body
            return
        }
        if shape == .bytes {
            output.appendHead(.bytes, UInt64(body.count))
            output += body
            return
        }
        if shape == .map { parts.sort { precedes($0.range, $1.range) } }
        output.appendHead(shape == .map ? .map : .array, UInt64(parts.count))
        for part in parts {
            output += body[part.range]
            part.nested?.finish(into: &output)
        }
    }

    private func precedes(_ left: Range<Int>, _ right: Range<Int>) -> Bool {
        let body = body
        for (first, second) in zip(left, right) where body[first] != body[second] {
            return body[first] < body[second]
        }
        return left.count < right.count
    }

    private func sortElements(inGroupsOf size: Int) {
        let unsorted = parts
        parts = stride(from: 0, to: unsorted.count, by: size)
            .sorted { precedes(unsorted[$0].range, unsorted[$1].range) }
            .flatMap { unsorted[$0...].prefix(size) }
    }

    /// Bytes that turn out to be only the beginning of an array become its first elements.
    private func spreadBytes() {
        guard shape == .bytes else { return }
        shape = .array
        for byte in exchange(&body, with: []) {
            let start = body.count
            body.appendInteger(Int64(byte))
            parts.append(Part(range: start..<body.count))
        }
    }

    private func add(_ value: some Encodable, key: String?) throws {
        spreadBytes()
        let start = body.count
        if let key { body.appendText(key) }
        try Self.write(value, to: &body, depth: depth)
        parts.append(Part(range: start..<body.count))
    }

    private func addNested(key: String?) -> CBOREncoder {
        spreadBytes()
        let start = body.count
        let nested = CBOREncoder(depth: depth + 1)
        if let key { body.appendText(key) }
        parts.append(Part(range: start..<body.count, nested: nested))
        return nested
    }

    func container<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key> {
        KeyedEncodingContainer(Fields(encoder: self))
    }

    func unkeyedContainer() -> any UnkeyedEncodingContainer {
        if shape != .bytes { shape = .array }
        return Elements(encoder: self)
    }

    func singleValueContainer() -> any SingleValueEncodingContainer {
        shape = .single
        return Single(encoder: self)
    }

    private struct Single: SingleValueEncodingContainer {
        let encoder: CBOREncoder
        var codingPath: [any CodingKey] { [] }

        func encodeNil() { encoder.body = [] }
        func encode(_ value: Bool) { encoder.body = [value ? CBOR.yes : CBOR.no] }
        func encode(_ value: Float) { encode(Double(value)) }

        func encode(_ value: Double) {
            encoder.body = [CBOR.double]
            encoder.body.appendBigEndian((value.isNaN ? .nan : value).bitPattern, count: 8)
        }

        func encode<Number: Encodable & FixedWidthInteger>(_ value: Number) throws {
            guard let argument = UInt64(exactly: value < 0 ? ~value : value) else {
                throw CBOREncoder.refusal(of: Number.self, "needs more than 64 bits")
            }
            encoder.body = []
            encoder.body.appendHead(value < 0 ? .negative : .unsigned, argument)
        }

        func encode<Value: Encodable>(_ value: Value) throws {
            encoder.body = []
            try CBOREncoder.write(value, to: &encoder.body, depth: encoder.depth)
        }
    }

    private struct Elements: UnkeyedEncodingContainer {
        let encoder: CBOREncoder
        var codingPath: [any CodingKey] { [] }
        var count: Int { encoder.shape == .bytes ? encoder.body.count : encoder.parts.count }

        /// `Data` encodes itself in this way.
        func encode<Run: Sequence>(contentsOf bytes: Run) throws where Run.Element == UInt8 {
            guard encoder.parts.isEmpty, !(Run.self is any Unordered.Type) else {
                return try bytes.forEach(encode)
            }
            encoder.shape = .bytes
            encoder.body += bytes
        }

        func encodeNil() throws { try encode(Bool?.none) }
        func encode<Value: Encodable>(_ value: Value) throws { try encoder.add(value, key: nil) }
        func superEncoder() -> any Encoder { encoder.addNested(key: nil) }

        func nestedContainer<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key>
        {
            superEncoder().container(keyedBy: type)
        }

        func nestedUnkeyedContainer() -> any UnkeyedEncodingContainer {
            superEncoder().unkeyedContainer()
        }
    }

    private struct Fields<Key: CodingKey>: KeyedEncodingContainerProtocol {
        let encoder: CBOREncoder
        var codingPath: [any CodingKey] { [] }

        func encodeNil(forKey key: Key) throws { try encode(Bool?.none, forKey: key) }

        func encode<Value: Encodable>(_ value: Value, forKey key: Key) throws {
            try encoder.add(value, key: key.stringValue)
        }

        func encodeIfPresent<Value: Encodable>(_ value: Value?, forKey key: Key) throws {
            guard let value else { return }
            let start = encoder.body.count
            try encode(value, forKey: key)
            guard encoder.body.last == CBOR.null else { return }
            var null: [UInt8] = []
            null.appendText(key.stringValue)
            if encoder.body.count == start + null.count + 1 {
                throw CBOREncoder.ambiguousNil(in: Value?.self)
            }
        }

        func superEncoder() -> any Encoder {
            encoder.addNested(key: PlainKey.superclass.stringValue)
        }

        func superEncoder(forKey key: Key) -> any Encoder {
            encoder.addNested(key: key.stringValue)
        }

        func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type, forKey key: Key)
            -> KeyedEncodingContainer<Nested>
        {
            superEncoder(forKey: key).container(keyedBy: type)
        }

        func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedEncodingContainer {
            superEncoder(forKey: key).unkeyedContainer()
        }
    }
}

/// A collection that encodes its elements in an order that differs between processes.
private protocol Unordered {
    var count: Int { get }
    var elementsInGroup: Int { get }
}

extension Set: Unordered {
    fileprivate var elementsInGroup: Int { 1 }
}

/// With keys that are neither texts nor integers, it encodes keys and values in turns.
extension Dictionary: Unordered {
    fileprivate var elementsInGroup: Int { 2 }
}

private protocol Ordered {}
extension Array: Ordered {}

private protocol Nullable {}
extension Optional: Nullable {}
