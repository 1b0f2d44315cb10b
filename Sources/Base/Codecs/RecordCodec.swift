package import ApusPrimitives

/// Turns keys or values into bytes and back, for a `LogStore` and for the client alike. The integer
/// codecs match Java's serializers.
///
///     let amounts = RecordCodec<Amount>(
///         encode: { Array("\($0.cents)".utf8) }, decode: { try Amount(parsing: $0) })
///
/// Null is an error unless the type is optional: see `optional(_:)`.
@safe public struct RecordCodec<Value>: Sendable {
    /// Gets the encoded bytes, or nil for null. They are valid during the call only.
    package typealias Borrower = (UnsafeRawBufferPointer?) throws -> Void

    /// Lends the encoded bytes to a closure, exactly once. The built-in codecs allocate nothing.
    /// Throws a `CodecError`, or what the closure throws.
    package let write: @Sendable (Value, Borrower) throws -> Void
    /// The value of some bytes, or of null. Throws a `CodecError`.
    package let read: @Sendable (Bytes?) throws -> Value
    /// Like `read`, for bytes that are not null and are valid during the call only. It counts no references.
    /// Only codecs that keep nothing of the bytes have it.
    package private(set) var readLent: (@Sendable (UnsafeRawBufferPointer) throws -> Value)?
    /// The asynchronous step before decoding. Most codecs have none.
    package var preparation: CodecPreparation?
    /// Like `read`, for a codec that also needs the record's headers.
    var readInput: (@Sendable (CodecInput) throws -> Value)?

    package init(
        write: @escaping @Sendable (Value, Borrower) throws -> Void,
        read: @escaping @Sendable (Bytes?) throws -> Value
    ) {
        unsafe self.write = write
        self.read = read
    }

    fileprivate init(
        write: @escaping @Sendable (Value, Borrower) throws -> Void,
        readLent: @escaping @Sendable (UnsafeRawBufferPointer) throws -> Value,
        read: @escaping @Sendable (Bytes?) throws -> Value
    ) {
        unsafe self.init(write: write, read: read)
        unsafe self.readLent = readLent
    }

    /// A codec of your own. What the closures throw becomes the `cause` of the error that you get.
    public init(
        encode: @escaping @Sendable (Value) throws -> [UInt8],
        decode: @escaping @Sendable ([UInt8]) throws -> Value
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
        encodeNullable encode: @escaping @Sendable (Value) throws -> [UInt8]?,
        decodeNullable decode: @escaping @Sendable ([UInt8]?) throws -> Value
    ) {
        unsafe self.init(
            write: Self.lending(encode),
            read: { encoded in
                let array = unsafe encoded?.withUnsafeBytes { unsafe Array($0) }
                do { return try decode(array) } catch { throw undecodable(error) }
            })
    }

    static func lending(_ encode: @escaping @Sendable (Value) throws -> [UInt8]?)
        -> @Sendable (Value, Borrower) throws -> Void
    {
        { value, borrow in
            let encoded: [UInt8]?
            do { encoded = try encode(value) } catch {
                throw CodecError("cannot encode: \(error)", cause: error)
            }
            guard let encoded else { return try borrow(nil) }
            try unsafe encoded.withUnsafeBytes { try unsafe borrow($0) }
        }
    }

    /// Like `codec`, with nil for null: a record without a key, or a tombstone.
    public static func optional<Wrapped>(_ codec: RecordCodec<Wrapped>) -> Self
    where Value == Wrapped? {
        var result = unsafe Self(
            write: { value, borrow in
                guard let value else { return try borrow(nil) }
                try unsafe codec.write(value, borrow)
            },
            read: { try $0.map(codec.read) })
        if let read = unsafe codec.readLent {
            unsafe result.readLent = { .some(try unsafe read($0)) }
        }
        if let inner = codec.preparation {
            result.preparation = CodecPreparation(
                isReady: { $0.content == nil || inner.isReady($0) }, run: inner.run,
                selfContained: inner.selfContained)
        }
        if let read = codec.readInput {
            result.readInput = { $0.content == nil ? .none : .some(try read($0)) }
        }
        return result
    }

    /// A copy of the encoded bytes, or nil for null. Throws a `CodecError`.
    package func encoded(_ value: Value) throws -> Bytes? {
        var encoded: Bytes?
        try unsafe write(value) { encoded = unsafe $0.map { unsafe Bytes(copying: $0) } }
        return encoded
    }

    /// The codec of a type that wraps `Bytes`. Decoding copies nothing.
    package static func wrapping(
        _ wrap: @escaping @Sendable (Bytes) -> Value, _ unwrap: @escaping @Sendable (Value) -> Bytes
    ) -> Self {
        unsafe Self(
            write: { value, borrow in
                try unsafe unwrap(value).withUnsafeBytes { try unsafe borrow($0) }
            },
            read: { wrap(try required($0)) })
    }
}

private struct UnexpectedNull: Error, CustomStringConvertible {
    let description = "the bytes are null; use an optional type"
}

func undecodable(_ error: any Error) -> CodecError {
    CodecError("cannot decode: \(error)", cause: error)
}

private func required(_ bytes: Bytes?) throws -> Bytes {
    guard let bytes else { throw undecodable(UnexpectedNull()) }
    return bytes
}

private func requiredText(_ text: String?) throws -> String {
    guard let text else { throw CodecError("cannot decode: the bytes are not UTF-8") }
    return text
}

extension RecordCodec<String> {
    /// Text as UTF-8. Invalid UTF-8 is an error.
    public static var utf8: Self {
        unsafe Self(
            write: { text, borrow in
                var text = text
                try text.withUTF8 { try unsafe borrow(UnsafeRawBufferPointer($0)) }
            },
            readLent: { memory in
                // Short ASCII needs no check, and most keys are that.
                if memory.count <= 256, unsafe memory.reduce(0, |) < 0x80 {
                    return unsafe String(decoding: memory, as: UTF8.self)
                }
                return try unsafe requiredText(String(validating: memory, as: UTF8.self))
            },
            read: { try requiredText(required($0).text) })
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
        // Code for any integer takes several times as long as that for one type.
        if Value.self == Int64.self, let own = RecordCodec<Int64>.bigEndian as? Self { return own }
        if Value.self == Int.self, let own = RecordCodec<Int>.bigEndian as? Self { return own }
        return bigEndian
    }

    @inline(__always) private static var bigEndian: Self {
        unsafe Self(
            write: { number, borrow in
                try unsafe withUnsafeBytes(of: number.bigEndian) { try unsafe borrow($0) }
            },
            readLent: { try unsafe number(in: $0) },
            read: { encoded in
                try unsafe required(encoded).withUnsafeBytes { try unsafe number(in: $0) }
            })
    }

    @inline(__always) private static func number(in memory: UnsafeRawBufferPointer) throws -> Value
    {
        let size = MemoryLayout<Value>.size
        guard memory.count == size else {
            throw CodecError("cannot decode \(memory.count) bytes as an integer of \(size)")
        }
        return unsafe Value(bigEndian: memory.loadUnaligned(as: Value.self))
    }
}
