internal import ApusPrimitives

/// `Codable` values as CBOR (RFC 8949), with two properties that replication needs and Foundation's coders lack:
///
/// - Equal values have equal bytes in every process, because sets and dictionaries are sorted. So digests can be compared.
/// - Decoding fails if the type does not know a field. So an old version never drops what a new one has written.
enum CBOR {
    /// The top three bits of an item's first byte.
    enum Major: UInt8 { case unsigned, negative, bytes, text, array, map, tag, simple }

    static let no: UInt8 = 0xf4
    static let yes: UInt8 = 0xf5
    static let null: UInt8 = 0xf6
    static let double: UInt8 = 0xfb
    /// How deeply values may be nested. It keeps the recursion within a task's stack.
    static let depthLimit = 128

    static func encode(_ value: some Encodable) throws -> Bytes {
        var output: [UInt8] = []
        try CBOREncoder.write(value, to: &output, depth: 0)
        return Bytes(output)
    }

    static func decode<Value: Decodable>(_ type: Value.Type, from bytes: Bytes) throws -> Value {
        guard try bytes.endOfItem(at: 0) == bytes.count else { throw malformed }
        return try CBORDecoder.read(type, in: bytes, at: 0, parent: nil, key: nil)
    }

    static var malformed: DecodingError {
        .dataCorrupted(.init(codingPath: [], debugDescription: "the bytes are not CBOR"))
    }

    /// One line about an error of `encode` or `decode`.
    static func reason(of error: any Error) -> String {
        func text(_ path: [any CodingKey], _ reason: String) -> String {
            (path.isEmpty ? "" : "at \(path.map(\.stringValue).joined(separator: ".")), ") + reason
        }
        let reason =
            switch error {
            case DecodingError.dataCorrupted(let context),
                DecodingError.keyNotFound(_, let context),
                DecodingError.typeMismatch(_, let context),
                DecodingError.valueNotFound(_, let context):
                text(context.codingPath, context.debugDescription)
            case EncodingError.invalidValue(_, let context): context.debugDescription
            default: "\(error)"
            }
        return String(reason.prefix(500)).printable
    }
}

/// The index of an element, or the key of a superclass.
struct PlainKey: CodingKey {
    static let superclass = PlainKey(stringValue: "super")

    let stringValue: String
    var intValue: Int? { Int(stringValue) }

    init(stringValue: String) { self.stringValue = stringValue }
    init(intValue: Int) { stringValue = "\(intValue)" }
}

extension [UInt8] {
    mutating func appendHead(_ major: CBOR.Major, _ argument: UInt64) {
        let first = major.rawValue << 5
        if argument < 24 { return append(first | UInt8(argument)) }
        let power: UInt8 =
            argument >> 8 == 0 ? 0 : argument >> 16 == 0 ? 1 : argument >> 32 == 0 ? 2 : 3
        append(first | (24 + power))
        appendBigEndian(argument, count: 1 << Int(power))
    }

    mutating func appendBigEndian(_ value: UInt64, count: Int) {
        for place in (0..<count).reversed() {
            append(UInt8(truncatingIfNeeded: value >> (8 * place)))
        }
    }

    mutating func appendText(_ text: String) {
        appendHead(.text, UInt64(text.utf8.count))
        append(contentsOf: text.utf8)
    }

    mutating func appendInteger(_ value: Int64) {
        appendHead(value < 0 ? .negative : .unsigned, UInt64(value < 0 ? ~value : value))
    }
}

/// The start of a CBOR item.
struct ItemHead {
    let first: UInt8
    /// A number, a length or a count.
    let argument: UInt64
    /// Where its contents begin.
    let end: Int

    var major: CBOR.Major { CBOR.Major(rawValue: first >> 5) ?? .simple }
}

extension Bytes {
    func head(at position: Int) throws -> ItemHead {
        guard position < count else { throw CBOR.malformed }
        let first = load(at: position, as: UInt8.self)
        let short = first & 31
        if short < 24 { return ItemHead(first: first, argument: UInt64(short), end: position + 1) }
        let end = position + 1 + 1 << Int(short - 24)
        guard short < 28, end <= count else { throw CBOR.malformed }
        let argument = (position + 1..<end).reduce(UInt64(0)) {
            $0 << 8 | UInt64(load(at: $1, as: UInt8.self))
        }
        return ItemHead(first: first, argument: argument, end: end)
    }

    /// Checks every length within the item, without recursion.
    func endOfItem(at start: Int) throws -> Int {
        var position = start
        var itemsLeft = 1
        while itemsLeft > 0 {
            let head = try head(at: position)
            position = head.end
            itemsLeft -= 1
            switch head.major {
            case .unsigned, .negative, .simple: continue
            case _ where head.argument > count - position, .tag: throw CBOR.malformed
            case .bytes, .text: position += Int(head.argument)
            case .array: itemsLeft += Int(head.argument)
            case .map: itemsLeft += 2 * Int(head.argument)
            }
        }
        return position
    }
}
