internal import ApusPrimitives
internal import CApusCodecs

/// Zstandard (KIP-110) by the system's libzstd.
enum Zstd {
    /// `ZSTD_error_dstSize_tooSmall` and `ZSTD_error_srcSize_wrong`: the library promises that
    /// these numbers stay. An error is returned as the number's negative.
    private static let outputTooSmall = -70
    private static let inputEndsEarly = -72
    /// Kafka's and the library's default level.
    private static let defaultLevel = 3

    /// The content of one frame, or of several.
    ///
    /// In one call, with the output as the window: the streaming call would reserve as large a
    /// window as the frame asks for. Where the frame does not tell its content's size, that means
    /// trying again with four times the room until it suffices.
    static func decompress(
        _ bytes: Bytes, limit: Int, with tools: DecompressionTools
    ) throws(CompressionError) -> Bytes {
        if unsafe tools.zstd == nil {
            try requireLibrary()
            unsafe tools.zstd = apus_zstd_create_context()
        }
        guard let context = unsafe tools.zstd else {
            throw .library(.zstd, "no decompression context")
        }
        let expected = try unsafe bytes.withUnsafeBytes { source throws(CompressionError) in
            try unsafe firstCapacity(source, limit: limit)
        }
        var output = CappedOutput(codec: .zstd, expecting: expected, limit: limit, with: tools)
        while true {
            let result = unsafe bytes.withUnsafeBytes { source in
                unsafe apus_zstd_decompress(
                    context, output.memory.baseAddress, output.capacity, source.baseAddress,
                    source.count)
            }
            if result >= 0 {
                guard !bytes.isEmpty else { throw .truncated(.zstd) }
                output.count = result
                return output.finish()
            }
            switch result {
            case outputTooSmall where output.capacity < limit:
                try output.makeRoom(for: min(output.capacity * 4, limit))
            case outputTooSmall: throw .exceedsLimit(.zstd, limit: limit)
            case inputEndsEarly: throw .truncated(.zstd)
            default: throw .corrupt(.zstd, name(result))
            }
        }
    }

    /// The size that the first frame claims, or a guess.
    private static func firstCapacity(
        _ source: UnsafeRawBufferPointer, limit: Int
    ) throws(CompressionError) -> Int {
        switch unsafe apus_zstd_content_size(source.baseAddress, source.count) {
        case UInt64.max: return min(limit, max(65536, source.count * 8))
        case UInt64.max - 1: throw .corrupt(.zstd, "no zstd frame")
        case let size:
            guard size <= UInt64(max(limit, 0)) else { throw .exceedsLimit(.zstd, limit: limit) }
            // A frame that claims nothing may be followed by one that does not.
            return max(Int(size), min(limit, 1024))
        }
    }

    private static func requireLibrary() throws(CompressionError) {
        guard let problem = unsafe apus_zstd_load() else { return }
        throw .library(.zstd, unsafe String(cString: problem))
    }

    private static func name(_ error: Int) -> String {
        unsafe String(cString: apus_zstd_error_name(error))
    }

    /// One frame that tells its content's size.
    static func compress(_ bytes: Bytes, level: Int?) throws(CompressionError) -> Bytes {
        try requireLibrary()
        let storage = ByteStorage(capacity: apus_zstd_bound(bytes.count))
        let level = CInt(clamping: level ?? defaultLevel)
        let size = unsafe bytes.withUnsafeBytes { source in
            let target = unsafe storage.unsafeMutable
            return unsafe apus_zstd_compress(
                target.baseAddress, target.count, source.baseAddress, source.count, level)
        }
        guard size >= 0 else { throw .library(.zstd, name(size)) }
        return storage.bytes(0..<size)
    }
}
