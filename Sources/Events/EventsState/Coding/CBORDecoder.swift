internal import ApusPrimitives

/// Reads one item, and notes which of its parts the type has asked for.
///
/// Invariant: `endOfItem` has checked all lengths in `bytes`.
final class CBORDecoder: Decoder {
    private struct Field {
        let name: Range<Int>
        var isRead = false
    }

    private let bytes: Bytes
    private let position: Int
    private let head: ItemHead
    private let parent: CBORDecoder?
    private let key: (any CodingKey)?
    private let depth: Int
    /// Of a map, ordered by length and then by bytes.
    private var fields: [Field] = []
    private var keyType: (any CodingKey.Type)?
    /// Of an array: how many elements have been read, and where the next one is.
    private var elementsRead = 0
    private var nextElement: Int
    /// Whether a single value container has taken the whole item.
    private var isRead = false
    /// Those of its nested containers. `read` empties it, because they refer to their parent.
    private var nested: [CBORDecoder] = []

    private init(_ bytes: Bytes, at position: Int, parent: CBORDecoder?, key: (any CodingKey)?)
        throws
    {
        self.bytes = bytes
        self.position = position
        self.parent = parent
        self.key = key
        head = try bytes.head(at: position)
        nextElement = head.end
        depth = (parent?.depth ?? 0) + 1
        guard depth <= CBOR.depthLimit else {
            throw corrupted("values are nested more than \(CBOR.depthLimit) levels deep")
        }
    }

    var codingPath: [any CodingKey] { (parent?.codingPath ?? []) + (key.map { [$0] } ?? []) }
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    static func read<Value: Decodable>(
        _ type: Value.Type, in bytes: Bytes, at position: Int, parent: CBORDecoder?,
        key: @autoclosure () -> (any CodingKey)?
    ) throws -> Value {
        if let value = try plain(type, in: bytes, at: position) { return value }
        let decoder = try CBORDecoder(bytes, at: position, parent: parent, key: key())
        defer { decoder.releaseNested() }
        let value: Value
        do { value = try Value(from: decoder) } catch DecodingError.typeMismatch(
            let type, let context)
        {
            // An enum does not name the case that it lacks.
            if decoder.fields.count == 1, !decoder.fields[0].isRead { try decoder.requireAllRead() }
            throw DecodingError.typeMismatch(type, context)
        }
        try decoder.requireAllRead()
        return value
    }

    /// The types that `CBOREncoder.write` handles itself; nil for any other, and for an item of another type.
    private static func plain<Value>(_ type: Value.Type, in bytes: Bytes, at position: Int) throws
        -> Value?
    {
        let head = try bytes.head(at: position)
        var contents: Bytes { bytes.slice(head.end..<head.end + Int(head.argument)) }
        switch head.major {
        case .text where type == String.self: return contents.text.flatMap { $0 as? Value }
        case .bytes where type == [UInt8].self: return contents.array as? Value
        case .unsigned where type == Int.self:
            return Int(exactly: head.argument).flatMap { $0 as? Value }
        case .unsigned where type == UInt8.self:
            return UInt8(exactly: head.argument).flatMap { $0 as? Value }
        default: return nil
        }
    }

    private func releaseNested() {
        for decoder in nested { decoder.releaseNested() }
        nested = []
    }

    private func requireAllRead() throws {
        for decoder in nested { try decoder.requireAllRead() }
        if isRead { return }
        if head.major == .map {
            try loadFields()
            guard let field = fields.first(where: { !$0.isRead && !isDeclared($0) }) else { return }
            throw corrupted(
                "the field or case \"\(bytes.slice(field.name).text ?? "")\" is unknown")
        }
        if head.major == .array || head.major == .bytes, elementsRead == head.argument { return }
        throw corrupted("a part of the value is left unread")
    }

    /// A type does not decode a constant, but names it among its keys. Keys that take any name declare nothing.
    private func isDeclared(_ field: Field) -> Bool {
        guard let keyType, let name = bytes.slice(field.name).text else { return false }
        return keyType.init(stringValue: name) != nil && keyType.init(stringValue: "\0") == nil
    }

    private func corrupted(_ reason: String) -> DecodingError {
        .dataCorrupted(.init(codingPath: codingPath, debugDescription: reason))
    }

    private func mismatch(_ type: Any.Type) -> DecodingError {
        let context = DecodingError.Context(
            codingPath: codingPath, debugDescription: "the value is not of the type \(type)")
        return head.first == CBOR.null
            ? .valueNotFound(type, context) : .typeMismatch(type, context)
    }

    private func addNested(at position: Int, key: any CodingKey) throws -> CBORDecoder {
        if let known = nested.last(where: { $0.position <= position }), known.position == position {
            return known
        }
        let decoder = try CBORDecoder(bytes, at: position, parent: self, key: key)
        nested.append(decoder)
        return decoder
    }

    // MARK: Fields

    private func loadFields() throws {
        guard fields.isEmpty else { return }
        fields.reserveCapacity(Int(head.argument))
        var position = head.end
        for _ in 0..<head.argument {
            let name = try bytes.head(at: position)
            guard name.major == .text else { throw CBOR.malformed }
            fields.append(Field(name: name.end..<name.end + Int(name.argument)))
            position = try bytes.endOfItem(at: name.end + Int(name.argument))
        }
    }

    private func indexOfField(_ key: some CodingKey) -> Int? {
        let wanted = key.stringValue.utf8
        var range = fields.indices
        while !range.isEmpty {
            let middle = range.lowerBound + range.count / 2
            let name = fields[middle].name
            var order = wanted.count - name.count
            for (byte, place) in zip(wanted, name) {
                if order != 0 { break }
                order = Int(byte) - Int(bytes.load(at: place, as: UInt8.self))
            }
            if order == 0 { return middle }
            range = order < 0 ? range.lowerBound..<middle : middle + 1..<range.upperBound
        }
        return nil
    }

    private func requireField(_ key: some CodingKey) throws -> Int {
        if let index = indexOfField(key) { return index }
        throw DecodingError.keyNotFound(
            key,
            .init(
                codingPath: codingPath,
                debugDescription: "the field \"\(key.stringValue)\" is missing"))
    }

    /// Returns where its value is.
    private func takeField(_ key: some CodingKey) throws -> Int {
        let index = try requireField(key)
        fields[index].isRead = true
        return fields[index].name.upperBound
    }

    // MARK: Containers

    func container<Key: CodingKey>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
        guard head.major == .map else { throw mismatch([String: Any].self) }
        try loadFields()
        keyType = type
        return KeyedDecodingContainer(Fields(decoder: self))
    }

    func unkeyedContainer() throws -> any UnkeyedDecodingContainer {
        guard head.major == .array || head.major == .bytes else { throw mismatch([Any].self) }
        elementsRead = 0
        nextElement = head.end
        return Elements(decoder: self)
    }

    func singleValueContainer() -> any SingleValueDecodingContainer { Single(decoder: self) }

    private struct Single: SingleValueDecodingContainer {
        let decoder: CBORDecoder
        var codingPath: [any CodingKey] { decoder.codingPath }
        private var head: ItemHead { decoder.head }

        private func taking<Value>(_ value: Value?) throws -> Value {
            guard let value else { throw decoder.mismatch(Value.self) }
            decoder.isRead = true
            return value
        }

        func decodeNil() -> Bool {
            if head.first == CBOR.null { decoder.isRead = true }
            return head.first == CBOR.null
        }

        func decode(_ type: Bool.Type) throws -> Bool {
            try taking(head.first == CBOR.yes ? true : head.first == CBOR.no ? false : nil)
        }

        func decode(_ type: String.Type) throws -> String {
            try taking(try CBORDecoder.plain(type, in: decoder.bytes, at: decoder.position))
        }

        func decode(_ type: Float.Type) throws -> Float { Float(try decode(Double.self)) }

        func decode(_ type: Double.Type) throws -> Double {
            try taking(head.first == CBOR.double ? Double(bitPattern: head.argument) : nil)
        }

        func decode<Number: Decodable & FixedWidthInteger>(_ type: Number.Type) throws -> Number {
            let number: Number? =
                switch head.major {
                case .unsigned: Number(exactly: head.argument)
                case .negative where Number.isSigned: Number(exactly: head.argument).map(~)
                default: nil
                }
            return try taking(number)
        }

        func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
            let value = try CBORDecoder.read(
                type, in: decoder.bytes, at: decoder.position, parent: decoder, key: nil)
            decoder.isRead = true
            return value
        }
    }

    private struct Elements: UnkeyedDecodingContainer {
        let decoder: CBORDecoder
        var codingPath: [any CodingKey] { decoder.codingPath }
        var count: Int? { Int(decoder.head.argument) }
        var currentIndex: Int { decoder.elementsRead }
        var isAtEnd: Bool { decoder.elementsRead == decoder.head.argument }

        /// Moves on only if `read` succeeds.
        private func taking<Value>(_ read: (Int) throws -> Value) throws -> Value {
            if isAtEnd { throw decoder.corrupted("the array has too few elements") }
            if decoder.head.major == .bytes { throw decoder.mismatch([Value].self) }
            let value = try read(decoder.nextElement)
            decoder.nextElement = try decoder.bytes.endOfItem(at: decoder.nextElement)
            decoder.elementsRead += 1
            return value
        }

        func decode(_ type: UInt8.Type) throws -> UInt8 {
            guard decoder.head.major == .bytes, !isAtEnd else { return try decodeElement(type) }
            decoder.elementsRead += 1
            return decoder.bytes.load(at: decoder.head.end + currentIndex - 1, as: UInt8.self)
        }

        func decodeNil() throws -> Bool {
            if decoder.head.major == .bytes { return false }
            return try (isAtEnd || decoder.bytes.head(at: decoder.nextElement).first == CBOR.null)
                && taking { _ in true }
        }

        func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
            try decodeElement(type)
        }

        private func decodeElement<Value: Decodable>(_ type: Value.Type) throws -> Value {
            try taking {
                try CBORDecoder.read(
                    type, in: decoder.bytes, at: $0, parent: decoder,
                    key: PlainKey(intValue: currentIndex))
            }
        }

        func superDecoder() throws -> any Decoder {
            try taking { try decoder.addNested(at: $0, key: PlainKey(intValue: currentIndex)) }
        }

        func nestedContainer<Key: CodingKey>(keyedBy type: Key.Type) throws
            -> KeyedDecodingContainer<Key>
        {
            try superDecoder().container(keyedBy: type)
        }

        func nestedUnkeyedContainer() throws -> any UnkeyedDecodingContainer {
            try superDecoder().unkeyedContainer()
        }
    }

    private struct Fields<Key: CodingKey>: KeyedDecodingContainerProtocol {
        let decoder: CBORDecoder
        var codingPath: [any CodingKey] { decoder.codingPath }

        var allKeys: [Key] {
            decoder.fields.compactMap { decoder.bytes.slice($0.name).text.flatMap(Key.init) }
        }

        func contains(_ key: Key) -> Bool { decoder.indexOfField(key) != nil }

        func decodeNil(forKey key: Key) throws -> Bool {
            let index = try decoder.requireField(key)
            let head = try decoder.bytes.head(at: decoder.fields[index].name.upperBound)
            if head.first == CBOR.null { decoder.fields[index].isRead = true }
            return head.first == CBOR.null
        }

        func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
            try CBORDecoder.read(
                type, in: decoder.bytes, at: try decoder.takeField(key), parent: decoder, key: key)
        }

        func superDecoder() throws -> any Decoder { try nested(PlainKey.superclass) }
        func superDecoder(forKey key: Key) throws -> any Decoder { try nested(key) }

        func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type, forKey key: Key) throws
            -> KeyedDecodingContainer<Nested>
        {
            try nested(key).container(keyedBy: type)
        }

        func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
            try nested(key).unkeyedContainer()
        }

        private func nested(_ key: some CodingKey) throws -> CBORDecoder {
            try decoder.addNested(at: try decoder.takeField(key), key: key)
        }
    }
}
