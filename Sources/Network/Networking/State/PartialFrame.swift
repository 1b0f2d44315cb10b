internal import ApusPrimitives

/// A frame of which a part has come, in memory of its own.
///
/// The memory grows with what comes: a peer that announces 100 MB and sends nothing takes 1 MiB of
/// addresses, and hardly any memory behind them. A frame of up to 1 MiB gets its exact size at once.
/// For a longer one each piece is eight times as large as the one before, and the last has the
/// frame's exact size. So no more than a seventh of a frame is copied on its way.
struct PartialFrame {
    private static let firstLimit = 1 << 20
    private static let growth = 8

    let length: Int
    private var filled = 0
    private var storage: ByteStorage

    init(length: Int) {
        self.length = length
        storage = ByteStorage(capacity: Self.capacity(for: length, received: 0))
    }

    /// The frame when all of it has come.
    var whole: Bytes? { filled == length ? storage.bytes(0..<length) : nil }

    /// Where the frame goes on; never empty before it is whole.
    var freeMemory: UnsafeMutableRawBufferPointer {
        unsafe UnsafeMutableRawBufferPointer(
            rebasing: storage.unsafeMutable[filled..<storage.capacity])
    }

    /// Counts `count` bytes that were written into `freeMemory`.
    mutating func received(_ count: Int) {
        precondition(count <= storage.capacity - filled, "more received than there was room for")
        filled += count
        if filled < length, filled == storage.capacity { grow() }
    }

    /// Takes what belongs to the frame out of `chunk`, from `cursor` on.
    mutating func append(from chunk: Bytes, at cursor: inout Int) {
        while cursor < chunk.count, filled < length {
            let count = min(chunk.count - cursor, storage.capacity - filled)
            unsafe chunk.slice(cursor..<cursor + count).withUnsafeBytes { source in
                unsafe freeMemory.copyMemory(from: source)
            }
            cursor += count
            received(count)
        }
    }

    private mutating func grow() {
        let larger = ByteStorage(capacity: Self.capacity(for: length, received: filled))
        unsafe larger.unsafeMutable.copyMemory(from: UnsafeRawBufferPointer(storage.unsafeMutable))
        storage = larger
    }

    /// The frame's length, divided by eight as often as it is too much for what has come.
    private static func capacity(for length: Int, received: Int) -> Int {
        var capacity = length
        while capacity > firstLimit, capacity / growth > received { capacity /= growth }
        return capacity
    }
}
