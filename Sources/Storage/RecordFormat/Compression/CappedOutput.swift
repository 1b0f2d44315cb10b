internal import ApusPrimitives

/// Memory in which decompressed content grows, never beyond a limit.
///
/// Invariant: `count <= capacity <= limit`, and `memory` has `slack` bytes more than `capacity`, so
/// that a copy may be rounded up to whole words without a look at the end.
struct CappedOutput: ~Copyable {
    /// What a rounded-up copy may write after its end.
    static let slack = 32

    private let codec: Compression
    private let limit: Int
    private let tools: DecompressionTools
    private var storage: ByteStorage
    private(set) var capacity: Int
    /// Bytes of content so far.
    var count = 0

    /// - Parameters:
    ///   - hint: how much is expected; a guess or a claim, taken only as far as the limit.
    ///   - tools: where the memory comes from, and goes back to with `finish`.
    init(codec: Compression, expecting hint: Int, limit: Int, with tools: DecompressionTools) {
        self.codec = codec
        // No content comes near this bound; it keeps sums with the limit from overflowing.
        self.limit = max(0, min(limit, 1 << 40))
        self.tools = tools
        storage = tools.takeMemory(capacity: max(0, min(hint, self.limit)) + Self.slack)
        capacity = min(storage.capacity - Self.slack, self.limit)
    }

    /// The memory: `capacity` bytes and the slack. Valid until the next `grow`.
    var memory: UnsafeMutableRawBufferPointer { unsafe storage.unsafeMutable }

    /// Makes room for `more` bytes after `count`, moving the content if need be.
    ///
    /// Throws where that would pass the limit. The old memory goes once it is copied.
    mutating func makeRoom(for more: Int) throws(CompressionError) {
        guard more <= limit - count else { throw .exceedsLimit(codec, limit: limit) }
        if more <= capacity - count { return }
        try grow(to: count + more)
    }

    /// Makes room for one byte at least, and as many more as doubling gives.
    mutating func makeSomeRoom() throws(CompressionError) { try makeRoom(for: 1) }

    private mutating func grow(to needed: Int) throws(CompressionError) {
        let larger = min(limit, max(needed, capacity * 2, 4096))
        let moved = ByteStorage(capacity: larger + Self.slack)
        unsafe moved.unsafeMutable.copyMemory(
            from: UnsafeRawBufferPointer(rebasing: storage.unsafeMutable[0..<count]))
        storage = moved
        capacity = larger
    }

    consuming func finish() -> Bytes {
        tools.keep(storage)
        return storage.bytes(0..<count)
    }
}

extension UnsafeMutableRawPointer {
    /// Repeats `count` bytes that lie `distance` before this place, here; the two ranges may overlap, which
    /// repeats a pattern.
    ///
    /// Writes up to 31 bytes after the end. The caller has checked that `distance` is at least 1 and stays
    /// within the content, and that the slack of `CappedOutput` follows the end.
    @inline(__always)
    func copyMatch(distance: Int, count: Int) {
        var to = unsafe self
        let end = unsafe self + count
        if _fastPath(distance >= 16) {
            repeat {
                unsafe to.copy(SIMD16<UInt8>.self, from: to - distance)
                unsafe (to + 16).copy(SIMD16<UInt8>.self, from: to + 16 - distance)
                unsafe to += 32
            } while unsafe to < end
            return
        }
        // Each copy doubles the pattern, until words no longer overlap.
        var step = distance
        while step < 8 {
            unsafe to.copy(UInt64.self, from: to - step)
            unsafe to += step
            step &*= 2
        }
        while unsafe to < end {
            unsafe to.copy(UInt64.self, from: to - step)
            unsafe to += 8
        }
    }

    /// Reads one word whole, and then writes it here.
    @inline(__always)
    func copy<Word: BitwiseCopyable>(_: Word.Type, from source: UnsafeRawPointer) {
        unsafe storeBytes(of: source.loadUnaligned(as: Word.self), as: Word.self)
    }
}

extension UnsafeMutableRawBufferPointer {
    /// As `UnsafeMutableRawPointer.copyMatch`, at `position`.
    @inline(__always)
    func copyMatch(to position: Int, distance: Int, count: Int) {
        unsafe baseAddress?.advanced(by: position).copyMatch(distance: distance, count: count)
    }

    /// Copies `count` bytes of `source` from `start` on to `position`, which the caller has checked
    /// to be within both.
    @inline(__always)
    func copy(_ source: UnsafeRawBufferPointer, from start: Int, count: Int, to position: Int) {
        unsafe UnsafeMutableRawBufferPointer(rebasing: self[position..<position + count])
            .copyMemory(from: UnsafeRawBufferPointer(rebasing: source[start..<start + count]))
    }
}
