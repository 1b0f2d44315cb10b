internal import ApusPrimitives
internal import CApusCodecs

/// The LZ4 frame format by the system's liblz4.
enum LZ4 {
    /// The content of one frame, or of several.
    ///
    /// Beside the output the library holds two blocks, of 4 MiB at most each.
    static func decompress(
        _ bytes: Bytes, limit: Int, with tools: DecompressionTools
    ) throws(CompressionError) -> Bytes {
        let context = unsafe try context(of: tools)
        var output = CappedOutput(
            codec: .lz4, expecting: max(bytes.count * 4, 4096), limit: limit, with: tools)
        try unsafe bytes.withUnsafeBytes { source throws(CompressionError) in
            try unsafe decompress(source, with: context, into: &output)
        }
        return output.finish()
    }

    private static func context(
        of tools: DecompressionTools
    ) throws(CompressionError) -> UnsafeMutableRawPointer {
        if let context = unsafe tools.lz4 {
            // The last use may have ended in the middle of a frame.
            unsafe apus_lz4_reset_context(context)
            return unsafe context
        }
        try requireLibrary()
        unsafe tools.lz4 = apus_lz4_create_context()
        guard let context = unsafe tools.lz4 else {
            throw .library(.lz4, "no decompression context")
        }
        return unsafe context
    }

    private static func decompress(
        _ source: UnsafeRawBufferPointer, with context: UnsafeMutableRawPointer,
        into output: inout CappedOutput
    ) throws(CompressionError) {
        var position = 0
        while true {
            var taken = source.count - position
            var written = output.capacity - output.count
            let hint = unsafe apus_lz4_decompress(
                context,
                UnsafeMutableRawBufferPointer(rebasing: output.memory[output.count...]).baseAddress,
                &written,
                UnsafeRawBufferPointer(rebasing: source[position...]).baseAddress, &taken)
            guard hint >= 0 else { throw .corrupt(.lz4, name(hint)) }
            position += taken
            output.count += written
            // Zero says that a frame is complete; another may follow.
            if hint == 0, position == source.count { return }
            if taken > 0 || written > 0 { continue }
            guard output.count == output.capacity else { throw .truncated(.lz4) }
            try output.makeSomeRoom()
        }
    }

    /// One frame of independent blocks of 64 KiB and without the content's size: all that Java's
    /// reader takes.
    ///
    /// - Parameter level: 9, Kafka's default, means the fast form, the others the thorough one
    ///   (KIP-390).
    static func compress(_ bytes: Bytes, level: Int?) throws(CompressionError) -> Bytes {
        try requireLibrary()
        let asked = level ?? 9
        let level = asked == 9 ? 0 : CInt(min(max(asked, 3), 12))
        let storage = ByteStorage(capacity: apus_lz4_bound(bytes.count, level))
        let size = unsafe bytes.withUnsafeBytes { source in
            let target = unsafe storage.unsafeMutable
            return unsafe apus_lz4_compress(
                target.baseAddress, target.count, source.baseAddress, source.count, level)
        }
        guard size >= 0 else { throw .library(.lz4, name(size)) }
        return storage.bytes(0..<size)
    }

    private static func requireLibrary() throws(CompressionError) {
        guard let problem = unsafe apus_lz4_load() else { return }
        throw .library(.lz4, unsafe String(cString: problem))
    }

    private static func name(_ error: Int) -> String {
        unsafe String(cString: apus_lz4_error_name(error))
    }
}
