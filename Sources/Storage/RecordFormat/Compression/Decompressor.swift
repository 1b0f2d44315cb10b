internal import ApusPrimitives
internal import CApusCodecs
internal import Synchronization

/// Opens compressed batches one after another, and bounds what they expand to together.
///
/// All are opened in the same memory, unless somebody still holds the content of the last one.
package struct Decompressor: ~Copyable {
    private let limit: Int
    private let pool: DecompressionPool?
    private var used = 0
    private var tools: DecompressionTools?

    /// - Parameters:
    ///   - limit: bytes that all batches together may expand to.
    ///   - pool: where tools come from and go back to; nil for new ones.
    package init(limit: Int, pool: DecompressionPool? = nil) {
        self.limit = limit
        self.pool = pool
    }

    deinit { if let tools { pool?.keep(tools) } }

    /// The content of compressed `bytes`.
    ///
    /// - Parameter limit: as that of `Compression.decompress`.
    mutating func decompress(
        _ bytes: Bytes, by codec: Compression, limit: Int
    ) throws(CompressionError) -> Bytes {
        let tools = tools ?? pool?.take() ?? DecompressionTools()
        self.tools = tools
        let room = self.limit - used
        let content = try codec.decompress(bytes, limit: min(limit, room), with: tools)
        used += content.count
        return content
    }
}

/// Keeps the tools of small batches from request to request: to make them takes longer than to use
/// them. Callable from any thread.
///
/// It holds as many as were in use at once, which is at most one for each thread that opens batches.
/// Each has up to 2 MiB of memory, and lz4 two blocks of up to 4 MiB.
package final class DecompressionPool: Sendable {
    /// Tools with more memory than this are let go.
    private static let mostKept = 2 << 20

    private let idle = Mutex<[DecompressionTools]>([])

    package init() {}

    fileprivate func take() -> DecompressionTools? { idle.withLock { $0.popLast() } }

    fileprivate func keep(_ tools: DecompressionTools) {
        if tools.memoryBytes <= Self.mostKept { idle.withLock { $0.append(tools) } }
    }
}

/// What decompression can use again: memory for the content, and the contexts of the libraries.
///
/// `@unchecked Sendable`: one call at a time uses it. A `Decompressor` owns it, and between two of
/// them the pool, which hands it over under a lock.
@safe final class DecompressionTools: @unchecked Sendable {
    /// The memory of the last content.
    private var memory: ByteStorage?
    /// nil until the first frame of their kind.
    var lz4: UnsafeMutableRawPointer?
    var zstd: UnsafeMutableRawPointer?

    deinit {
        unsafe apus_lz4_free_context(lz4)
        unsafe apus_zstd_free_context(zstd)
    }

    var memoryBytes: Int { memory?.capacity ?? 0 }

    /// Memory of `capacity` bytes at least: the last content's, if nobody holds that any more.
    func takeMemory(capacity: Int) -> ByteStorage {
        let isFree = isKnownUniquelyReferenced(&memory)
        defer { memory = nil }
        if isFree, let memory, memory.capacity >= capacity { return memory }
        return ByteStorage(capacity: capacity)
    }

    /// Takes the memory back that content lies in.
    func keep(_ memory: ByteStorage) { self.memory = memory }
}
