// Whoever imports the client sees the codecs too.
@_exported public import ApusCodecs
internal import ApusPrimitives

/// The codecs with the client's own types for bytes and errors.
extension RecordCodec {
    /// The bytes of `value`, or nil for null. Throws a `KafkaError` of the kind `encodingFailed`.
    public func encode(_ value: Value) throws -> KafkaBytes? {
        try reporting(.encodingFailed) { try encoded(value).map { KafkaBytes($0) } }
    }

    /// The value of `bytes`. Throws a `KafkaError` of the kind `decodingFailed`.
    public func decode(_ bytes: KafkaBytes?) throws -> Value {
        try reporting(.decodingFailed) { try read(bytes?.bytes) }
    }

    /// Like `decode`, for a record's key or value.
    func decode(_ bytes: KafkaBytes?, isKey: Bool, headers: @autoclosure () -> [CodecInput.Header])
        throws -> Value
    {
        try reporting(.decodingFailed) { try read(bytes?.bytes, isKey: isKey, headers: headers()) }
    }

    /// Like `encode`, without a copy: the bytes are valid during `borrow` only.
    func lend(_ value: Value, _ borrow: Borrower) throws {
        try reporting(.encodingFailed) { try unsafe write(value, borrow) }
    }

    @inline(__always)
    private func reporting<Success>(_ kind: KafkaError.Kind, _ body: () throws -> Success) throws
        -> Success
    {
        do {
            return try body()
        } catch let error as CodecError {
            throw KafkaError(
                error.isEarly ? .unreachable : kind, error.description, cause: error.cause)
        }
    }
}

extension RecordCodec<KafkaBytes> {
    /// The bytes as they are.
    public static var bytes: Self { .wrapping({ KafkaBytes($0) }, { $0.bytes }) }
}

extension RecordCodec<KafkaBytes?> {
    /// The bytes as they are, with nil for null.
    public static var bytes: Self { .optional(.bytes) }
}
