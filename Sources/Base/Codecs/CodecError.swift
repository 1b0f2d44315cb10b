/// A codec could not encode or decode a key or a value. The client reports it as a `KafkaError`.
public struct CodecError: Error, CustomStringConvertible {
    /// What went wrong. For a record that was read from a store, it also names the record.
    public package(set) var description: String
    /// What the codec's own closure threw, such as a `DecodingError`.
    public let cause: (any Error)?
    /// Not nil if the bytes may be fine, and the codec was not prepared for them. Prepares it.
    package internal(set) var remedy: (@Sendable () async throws -> Void)?

    /// Whether decoding may succeed later, so that the record must not be rejected.
    package var isEarly: Bool { remedy != nil }

    init(_ description: String, cause: (any Error)? = nil) {
        self.description = description
        self.cause = cause
    }
}
