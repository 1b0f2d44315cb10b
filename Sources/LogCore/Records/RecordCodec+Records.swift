// Whoever imports LogCore sees the codecs too.
@_exported public import ApusCodecs
internal import ApusPrimitives

extension RecordCodec {
    /// The bytes of `value`, for any call that takes a key or a value; nil for null.
    ///
    /// - Throws: `CodecError`.
    public func recordBytes(of value: Value) throws -> RecordBytes? {
        try encoded(value).map { RecordBytes($0) }
    }

    /// The value of some bytes, such as those of `newestValue` or of a header.
    ///
    /// - Throws: `CodecError`.
    public func value(of bytes: RecordBytes?) throws -> Value { try read(bytes?.bytes) }
}

extension RecordCodec<RecordBytes> {
    /// The bytes as they are.
    public static var recordBytes: Self { .wrapping({ RecordBytes($0) }, { $0.bytes }) }
}

extension RecordCodec<RecordBytes?> {
    /// The bytes as they are, with nil for null.
    public static var recordBytes: Self { .optional(.recordBytes) }
}
