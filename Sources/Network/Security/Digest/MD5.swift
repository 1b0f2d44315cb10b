package import ApusPrimitives

/// MD5 (RFC 1321), for protocols that use it as a checksum or a name. It is no protection against an attacker.
package struct MD5 {
    /// The integer part of 2^32 × |sin(n)|, for n from 1 to 64.
    private static let sines: [UInt32] = [
        0xd76a_a478, 0xe8c7_b756, 0x2420_70db, 0xc1bd_ceee, 0xf57c_0faf, 0x4787_c62a, 0xa830_4613,
        0xfd46_9501, 0x6980_98d8, 0x8b44_f7af, 0xffff_5bb1, 0x895c_d7be, 0x6b90_1122, 0xfd98_7193,
        0xa679_438e, 0x49b4_0821, 0xf61e_2562, 0xc040_b340, 0x265e_5a51, 0xe9b6_c7aa, 0xd62f_105d,
        0x0244_1453, 0xd8a1_e681, 0xe7d3_fbc8, 0x21e1_cde6, 0xc337_07d6, 0xf4d5_0d87, 0x455a_14ed,
        0xa9e3_e905, 0xfcef_a3f8, 0x676f_02d9, 0x8d2a_4c8a, 0xfffa_3942, 0x8771_f681, 0x6d9d_6122,
        0xfde5_380c, 0xa4be_ea44, 0x4bde_cfa9, 0xf6bb_4b60, 0xbebf_bc70, 0x289b_7ec6, 0xeaa1_27fa,
        0xd4ef_3085, 0x0488_1d05, 0xd9d4_d039, 0xe6db_99e5, 0x1fa2_7cf8, 0xc4ac_5665, 0xf429_2244,
        0x432a_ff97, 0xab94_23a7, 0xfc93_a039, 0x655b_59c3, 0x8f0c_cc92, 0xffef_f47d, 0x8584_5dd1,
        0x6fa8_7e4f, 0xfe2c_e6e0, 0xa301_4314, 0x4e08_11a1, 0xf753_7e82, 0xbd3a_f235, 0x2ad7_d2bb,
        0xeb86_d391,
    ]

    private var hash: [UInt32] = [0x6745_2301, 0xefcd_ab89, 0x98ba_dcfe, 0x1032_5476]
    /// The start of the next block.
    private var pending: [UInt8] = []
    private var count: UInt64 = 0

    /// 16 bytes. Needs no OpenSSL.
    package static func digest(_ message: [UInt8]) -> [UInt8] { digest(of: [Bytes(message)]) }

    /// The digest of the parts, one after another. A MiB takes milliseconds, so keep long messages off the event loops.
    package static func digest(of parts: [Bytes]) -> [UInt8] {
        var state = MD5()
        for part in parts { state.add(part) }
        let zeros = [UInt8](repeating: 0, count: (119 - state.pending.count) % 64)
        state.add(Bytes([0x80] + zeros + littleEndian(state.count &* 8)))
        return state.hash.flatMap { littleEndian($0) }
    }

    private static func littleEndian(_ word: some FixedWidthInteger) -> [UInt8] {
        (0..<word.bitWidth / 8).map { UInt8(truncatingIfNeeded: word >> (8 * $0)) }
    }

    private mutating func add(_ part: Bytes) {
        count &+= UInt64(part.count)
        var position = min(part.count, (64 - pending.count) % 64)
        pending += part.slice(0..<position).array
        if pending.count == 64 { addBlock(Bytes(exchange(&pending, with: [])), at: 0) }
        while part.count - position >= 64 {
            addBlock(part, at: position)
            position += 64
        }
        pending += part.slice(position..<part.count).array
    }

    private mutating func addBlock(_ bytes: Bytes, at start: Int) {
        let sines = Self.sines
        var (a, b, c, d) = (hash[0], hash[1], hash[2], hash[3])
        // Inlined, so that the round and the rotation are constants.
        @inline(__always) func mix(step: Int, round: Int, rotating bits: UInt32) {
            let (mixed, place): (UInt32, Int) =
                switch round {
                case 0: (d ^ (b & (c ^ d)), step)
                case 1: ((c & ~d) &+ (b & d), 5 &* step &+ 1)
                case 2: (b ^ (c ^ d), 3 &* step &+ 5)
                default: (c ^ (b | ~d), 7 &* step)
                }
            let word = bytes.load(at: start &+ 4 &* (place & 15), as: UInt32.self).byteSwapped
            let sum: UInt32 = a &+ sines[16 &* round &+ step] &+ word &+ mixed
            let rotated: UInt32 = (sum &<< bits) | (sum &>> (32 &- bits))
            (a, b, c, d) = (d, b &+ rotated, b, c)
        }
        @inline(__always) func run(round: Int, rotating bits: (UInt32, UInt32, UInt32, UInt32)) {
            for quarter in 0..<4 {
                mix(step: 4 &* quarter, round: round, rotating: bits.0)
                mix(step: 4 &* quarter &+ 1, round: round, rotating: bits.1)
                mix(step: 4 &* quarter &+ 2, round: round, rotating: bits.2)
                mix(step: 4 &* quarter &+ 3, round: round, rotating: bits.3)
            }
        }
        run(round: 0, rotating: (7, 12, 17, 22))
        run(round: 1, rotating: (5, 9, 14, 20))
        run(round: 2, rotating: (4, 11, 16, 23))
        run(round: 3, rotating: (6, 10, 15, 21))
        hash[0] &+= a
        hash[1] &+= b
        hash[2] &+= c
        hash[3] &+= d
    }
}
