internal import ApusPrimitives

/// A block of a join's records while it is being filled. Stored states depend on its layout.
///
/// A block is a list of items, and each begins with a varint:
///
/// | Varint | Item |
/// |---|---|
/// | 0 to 3 | A record: its side, plus 2 if it is unmatched. Its time in 8 bytes, its key and its value follow |
/// | 3 + N | The Nth record before this item, in any block, is no longer unmatched |
///
/// Bytes that have been written never change, so slices of them can be handed out.
struct JoinBlock {
    struct Record {
        let side: Int
        let time: Int64
        let key: Bytes
        let value: Bytes?
        var isUnmatched: Bool

        /// It takes at most this much of a block.
        var size: Int { 17 + key.count + (value?.count ?? 0) }
    }

    enum Item {
        case record(Record)
        case matched(distance: Int)

        init(from reader: inout ByteReader) throws {
            let tag = Int(try reader.readUnsignedVarint())
            guard tag <= 3 else {
                self = .matched(distance: tag - 3)
                return
            }
            self = .record(
                Record(
                    side: tag & 1, time: try reader.readInt64().asEventTime,
                    key: try reader.readBytes(compact: true),
                    value: try reader.readNullableBytes(compact: true), isUnmatched: tag >= 2))
        }
    }

    /// The most that an item takes which is not a record.
    static let markSize = 5

    private var memory = Bytes.empty
    private(set) var count = 0

    init(_ contents: Bytes = .empty) {
        memory = contents
        count = contents.count
    }

    var contents: Bytes { memory.slice(0..<count) }

    mutating func append(_ record: Record) {
        reserve(record.size + 2)
        // It is safe: this block owns the memory, and each write is checked against its size.
        count = unsafe memory.withUnsafeBytes { [count] whole in
            let target = unsafe UnsafeMutableRawBufferPointer(mutating: whole)
            unsafe target.overwrite(UInt8(record.side + (record.isUnmatched ? 2 : 0)), at: count)
            unsafe target.overwrite(record.time, at: count + 1)
            let next = unsafe target.write(field: record.key, at: count + 9)
            guard let value = record.value else { return unsafe target.write(varint: 0, at: next) }
            return unsafe target.write(field: value, at: next)
        }
    }

    mutating func appendMatch(distance: Int) {
        reserve(Self.markSize)
        count = unsafe memory.withUnsafeBytes { [count] in
            unsafe UnsafeMutableRawBufferPointer(mutating: $0).write(
                varint: 3 + distance, at: count)
        }
    }

    private mutating func reserve(_ more: Int) {
        if count + more <= memory.count { return }
        let larger = Bytes(unwritten: max(count + more, 4 * count, 256))
        larger.overwrite(with: contents, at: 0)
        memory = larger
    }
}

/// Each of these returns the position after what it has written.
extension UnsafeMutableRawBufferPointer {
    @inline(__always) fileprivate func write(field: Bytes, at position: Int) -> Int {
        let start = unsafe write(varint: field.count + 1, at: position)
        unsafe field.withUnsafeBytes { unsafe overwrite(with: $0, at: start) }
        return start + field.count
    }

    @inline(__always) fileprivate func write(varint number: Int, at position: Int) -> Int {
        var rest = number
        var position = position
        repeat {
            unsafe overwrite(UInt8(rest & 0x7f) | (rest > 0x7f ? 0x80 : 0), at: position)
            position += 1
            rest >>= 7
        } while rest > 0
        return position
    }
}
