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
        write(varint: record.side + (record.isUnmatched ? 2 : 0))
        memory.overwrite(record.time, at: count)
        count += 8
        write(record.key)
        if let value = record.value { write(value) } else { write(varint: 0) }
    }

    mutating func appendMatch(distance: Int) {
        reserve(Self.markSize)
        write(varint: 3 + distance)
    }

    private mutating func write(_ field: Bytes) {
        write(varint: field.count + 1)
        memory.overwrite(with: field, at: count)
        count += field.count
    }

    private mutating func write(varint number: Int) {
        var rest = number
        repeat {
            memory.overwrite(UInt8(rest & 0x7f) | (rest > 0x7f ? 0x80 : 0), at: count)
            count += 1
            rest >>= 7
        } while rest > 0
    }

    private mutating func reserve(_ more: Int) {
        if count + more <= memory.count { return }
        let larger = Bytes(unwritten: max(count + more, 4 * count, 256))
        larger.overwrite(with: contents, at: 0)
        memory = larger
    }
}
