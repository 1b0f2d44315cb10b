package import ApusPrimitives

/// Bytes in memory as a file that can only be read, so that archived batches pass for a slice of a segment.
package final class HeldBytes: File {
    private let bytes: Bytes

    package init(_ bytes: Bytes) { self.bytes = bytes }

    package var path: String { "the archive" }
    package var descriptor: CInt? { nil }

    package func size() -> Int { bytes.count }

    package func read(into buffer: UnsafeMutableRawBufferPointer, at position: Int) -> Int {
        let start = min(position, bytes.count)
        let part = bytes.slice(start..<min(start + buffer.count, bytes.count))
        // Safe: the part is no longer than the buffer.
        unsafe part.withUnsafeBytes { unsafe buffer.copyMemory(from: $0) }
        return part.count
    }

    package func write(_: [Bytes], at _: Int) throws(FileError) { throw refusal }
    package func truncate(to _: Int) throws(FileError) { throw refusal }
    package func synchronize() {}

    private var refusal: FileError {
        FileError(operation: "write", path: path, code: FileError.badData)
    }
}
