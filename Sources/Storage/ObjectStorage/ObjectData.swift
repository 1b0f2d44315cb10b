package import ApusPrimitives

/// The bytes of an object, or of a range of it. Copying the value does not copy them.
public struct ObjectData: Sendable {
    /// In order. Some may be empty.
    package let chunks: [Bytes]
    /// The number of bytes.
    public let count: Int

    package init(chunks: [Bytes]) {
        self.chunks = chunks
        count = chunks.reduce(0) { $0 + $1.count }
    }

    package init(bytes: Bytes) { self.init(chunks: [bytes]) }

    /// A copy of the array.
    public init(_ array: [UInt8]) { self.init(bytes: Bytes(array)) }

    /// A copy of the bytes.
    public var array: [UInt8] { bytes.array }

    /// All in one piece. It copies unless there is just one chunk.
    package var bytes: Bytes {
        if chunks.count == 1 { return chunks[0] }
        var writer = ByteWriter(capacity: count)
        for chunk in chunks { writer.write(raw: chunk) }
        return writer.finish()
    }
}
