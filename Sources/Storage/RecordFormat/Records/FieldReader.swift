internal import ApusPrimitives

/// Reads the fields of records one after another from memory that is lent: the other side of
/// `FieldWriter`. It counts no reference and allocates nothing, which makes small records cheap.
///
/// Each read checks that what it needs is left. The owner lends the memory for longer than this
/// lives.
@safe struct FieldReader {
    private let memory: UnsafeRawBufferPointer
    private let count: Int
    /// Where the next field begins.
    private(set) var position: Int

    init(_ memory: UnsafeRawBufferPointer, from position: Int = 0) {
        unsafe self.memory = memory
        count = memory.count
        self.position = position
    }

    var remaining: Int { count &- position }

    /// Throws unless `count` bytes are left. `count` may be any integer at all.
    @inline(__always)
    func require(_ count: Int) throws(DecodeError) {
        guard count >= 0 else { throw DecodeError(.negativeLength(count), at: position) }
        guard count <= remaining else {
            throw DecodeError(.truncated(needed: count, available: remaining), at: position)
        }
    }

    @inline(__always)
    mutating func skip(_ count: Int) throws(DecodeError) {
        try require(count)
        position &+= count
    }

    @inline(__always)
    mutating func readByte() throws(DecodeError) -> UInt8 {
        try require(1)
        defer { position &+= 1 }
        return unsafe memory[position]
    }

    /// A signed number of 32 bits in zig-zag form, seven bits to a byte, lowest first.
    @inline(__always)
    mutating func readVarint() throws(DecodeError) -> Int { Int(try readVarint(bits: 32)) }

    /// As `readVarint`, of 64 bits.
    @inline(__always)
    mutating func readVarlong() throws(DecodeError) -> Int64 { try readVarint(bits: 64) }

    @inline(__always)
    private mutating func readVarint(bits: UInt64) throws(DecodeError) -> Int64 {
        var value = UInt64(try readByte())
        if value >= 0x80 {
            // Most of those that are left have two bytes.
            let second = UInt64(try readByte())
            value = value & 0x7f | (second & 0x7f) << 7
            if second >= 0x80 {
                // On a copy: a reader whose address is passed on cannot stay in registers.
                var rest = self
                value = try rest.readRest(of: value, bits: bits)
                position = rest.position
            }
        }
        return Int64(bitPattern: value >> 1) ^ (0 &- Int64(bitPattern: value & 1))
    }

    /// What follows the first two bytes of a number.
    @inline(never)
    private mutating func readRest(
        of start: UInt64, bits: UInt64
    ) throws(DecodeError) -> UInt64 {
        var value = start
        var shift: UInt64 = 14
        while true {
            let byte = UInt64(try readByte())
            // The last byte has room for fewer bits than seven, and none may follow it.
            guard bits - shift >= 7 || byte >> (bits - shift) == 0 else {
                throw DecodeError(.varintTooLong, at: position - 1)
            }
            value |= (byte & 0x7f) << shift
            if byte < 0x80 { return value }
            shift += 7
        }
    }

    /// A length and as many bytes, or a length of -1 for null.
    @inline(__always)
    mutating func readField() throws(DecodeError) -> RecordPlace.Field {
        let count = try readVarint()
        let start = position
        if count == -1 { return RecordPlace.Field(start: start, count: -1) }
        try skip(count)
        return RecordPlace.Field(start: start, count: count)
    }
}
