package import ApusPrimitives

/// The raw bytes of a key, a value or a header. They never change, and copies share them.
///
/// Bytes that were consumed share memory with the rest of their fetch response. To keep a few of
/// many for long, keep `detached()` copies.
public struct KafkaBytes: Sendable, Hashable, RandomAccessCollection {
    package let bytes: Bytes

    package init(_ bytes: Bytes) { self.bytes = bytes }

    /// The UTF-8 of `text`.
    public init(_ text: String) { bytes = Bytes(text) }

    /// A copy of `source`, such as an array or `Data`.
    public init(_ source: some Sequence<UInt8>) { bytes = Bytes(Array(source)) }

    /// The bytes as text, or nil if they are not UTF-8.
    public var string: String? { bytes.text }

    /// The same bytes in memory of their own.
    public func detached() -> KafkaBytes { KafkaBytes(bytes.detached) }

    /// Always 0.
    public var startIndex: Int { 0 }
    /// The number of bytes.
    public var endIndex: Int { bytes.count }
    /// The byte at `index`.
    public subscript(index: Int) -> UInt8 { bytes[index] }

    /// Lends the bytes without copying them. The pointer must not outlive the call.
    public func withContiguousStorageIfAvailable<Result>(
        _ body: (UnsafeBufferPointer<UInt8>) throws -> Result
    ) rethrows -> Result? {
        try unsafe bytes.withUnsafeBytes { try unsafe $0.withMemoryRebound(to: UInt8.self, body) }
    }
}

extension KafkaBytes: ExpressibleByStringInterpolation, ExpressibleByArrayLiteral,
    CustomStringConvertible
{
    /// The UTF-8 of a literal.
    public init(stringLiteral text: String) { self.init(text) }
    /// The bytes of a literal.
    public init(arrayLiteral elements: UInt8...) { self.init(elements) }
    /// The text, or the number of bytes if they are not UTF-8.
    public var description: String { string ?? "\(count) bytes" }
}

/// A name and a value that travel with a record. A name may occur more than once.
public struct KafkaHeader: Sendable, Hashable {
    /// The header's name, which Kafka calls its key.
    public var name: String
    /// nil for a header without a value.
    public var value: KafkaBytes?

    /// Creates a header.
    public init(_ name: String, _ value: KafkaBytes?) { (self.name, self.value) = (name, value) }

    /// Names are compared by their bytes.
    public static func == (left: Self, right: Self) -> Bool {
        (left.name.exact, left.value) == (right.name.exact, right.value)
    }
}
