/// A codec could not encode or decode a key or a value. The client reports it as a `KafkaError`.
public struct CodecError: Error, CustomStringConvertible {
    /// What went wrong. For a record that was read from a store, it also names the record.
    public package(set) var description: String
    /// What the codec's own closure threw, such as a `DecodingError`.
    public let cause: (any Error)?

    init(_ description: String, cause: (any Error)? = nil) {
        self.description = description
        self.cause = cause
    }
}
