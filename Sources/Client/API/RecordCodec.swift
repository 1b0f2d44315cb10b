internal import ApusPrimitives

/// Turns keys or values into bytes and back. The integer codecs match Java's serializers.
///
///     let amounts = RecordCodec<Amount>(
///         encode: { KafkaBytes("\($0.cents)") }, decode: { try Amount(parsing: $0) })
///
/// Null is an error unless the type is optional: see `optional(_:)`.
@safe public struct RecordCodec<Value>: Sendable {
    /// Gets the encoded bytes, or nil for null. They are valid during the call only.
    typealias Borrower = (UnsafeRawBufferPointer?) throws -> Void

    /// Lends the encoded bytes to a closure, exactly once. The built-in codecs allocate nothing.
    /// A failure to encode is a `KafkaError` of the kind `encodingFailed`.
    let lend: @Sendable (Value, Borrower) throws -> Void
    private let read: @Sendable (KafkaBytes?) throws -> Value

    init(
        lend: @escaping @Sendable (Value, Borrower) throws -> Void,
        read: @escaping @Sendable (KafkaBytes?) throws -> Value
    ) {
        unsafe self.lend = lend
        self.read = read
    }

    /// A codec of your own. What the closures throw becomes the `cause` of a `KafkaError`.
    public init(
        encode: @escaping @Sendable (Value) throws -> KafkaBytes,
        decode: @escaping @Sendable (KafkaBytes) throws -> Value
    ) {
        self.init(
            encodeNullable: encode,
            decodeNullable: { bytes in
                guard let bytes else { throw UnexpectedNull() }
                return try decode(bytes)
            })
    }

    /// A codec of your own that decides itself what null means. nil stands for null.
    public init(
        encodeNullable encode: @escaping @Sendable (Value) throws -> KafkaBytes?,
        decodeNullable decode: @escaping @Sendable (KafkaBytes?) throws -> Value
    ) {
        unsafe self.init(
            lend: { value, borrow in
                let encoded: KafkaBytes?
                do { encoded = try encode(value) } catch {
                    throw KafkaError(.encodingFailed, "cannot encode: \(error)", cause: error)
                }
                guard let encoded else { return try borrow(nil) }
                try unsafe encoded.bytes.withUnsafeBytes { try unsafe borrow($0) }
            },
            read: { encoded in
                do { return try decode(encoded) } catch { throw undecodable(error) }
            })
    }

    /// The bytes of `value`, or nil for null.
    public func encode(_ value: Value) throws -> KafkaBytes? {
        var encoded: KafkaBytes?
        try unsafe lend(value) { encoded = unsafe $0.map { KafkaBytes(unsafe Bytes(copying: $0)) } }
        return encoded
    }

    /// The value of `bytes`. Throws a `KafkaError` of the kind `decodingFailed`.
    public func decode(_ bytes: KafkaBytes?) throws -> Value { try read(bytes) }

    /// Like `codec`, with nil for null: a record without a key, or a tombstone.
    public static func optional<Wrapped>(_ codec: RecordCodec<Wrapped>) -> Self
    where Value == Wrapped? {
        unsafe Self(
            lend: { value, borrow in
                guard let value else { return try borrow(nil) }
                try unsafe codec.lend(value, borrow)
            },
            read: { try $0.map(codec.decode) })
    }
}

private struct UnexpectedNull: Error, CustomStringConvertible {
    let description = "the bytes are null; use an optional type"
}

private func undecodable(_ error: any Error) -> KafkaError {
    KafkaError(.decodingFailed, "cannot decode: \(error)", cause: error)
}

private func required(_ bytes: KafkaBytes?) throws -> KafkaBytes {
    guard let bytes else { throw undecodable(UnexpectedNull()) }
    return bytes
}

extension RecordCodec<KafkaBytes> {
    /// The bytes as they are.
    public static var bytes: Self { Self(encode: { $0 }, decode: { $0 }) }
}

extension RecordCodec<KafkaBytes?> {
    /// The bytes as they are, with nil for null.
    public static var bytes: Self { .optional(.bytes) }
}

extension RecordCodec<String> {
    /// Text as UTF-8. Invalid UTF-8 is an error.
    public static var utf8: Self {
        unsafe Self(
            lend: { text, borrow in
                var text = text
                try text.withUTF8 { try unsafe borrow(UnsafeRawBufferPointer($0)) }
            },
            read: { bytes in
                guard let text = try required(bytes).string else {
                    throw KafkaError(.decodingFailed, "cannot decode: the bytes are not UTF-8")
                }
                return text
            })
    }
}

extension RecordCodec<String?> {
    /// Text as UTF-8, with nil for null.
    public static var utf8: Self { .optional(.utf8) }
}

extension RecordCodec where Value: FixedWidthInteger & SendableMetatype {
    /// An integer in big-endian order: Java's `Short`, `Integer` and `Long` are `Int16`, `Int32`
    /// and `Int64`.
    public static var integer: Self {
        unsafe Self(
            lend: { number, borrow in
                try unsafe withUnsafeBytes(of: number.bigEndian) { try unsafe borrow($0) }
            },
            read: { encoded in
                let (bytes, size) = (try required(encoded).bytes, MemoryLayout<Value>.size)
                guard bytes.count == size else {
                    throw KafkaError(
                        .decodingFailed,
                        "cannot decode \(bytes.count) bytes as an integer of \(size)")
                }
                return bytes.load(at: 0, as: Value.self)
            })
    }
}
