/// Decodes one canonical Huffman code of a deflate stream (RFC 1951, section 3.2.2).
///
/// A short code is one look into a table, which also says what its symbol means. Longer ones, which are rare
/// by nature, are compared with the last code of each length.
struct HuffmanDecoder {
    /// A code and its meaning, in one word.
    struct Entry {
        /// From the lowest byte up: the bits of the code and its extra bits together; the bits of the code alone,
        /// and the flags; two bytes of value.
        fileprivate var word: UInt32

        private static var literalFlag: UInt32 { 0x8000 }
        private static var specialFlag: UInt32 { 0x4000 }

        /// A number: `base`, plus as many bits as follow the code.
        init(base: UInt16, extraBits: UInt8 = 0) { word = UInt32(base) << 16 | UInt32(extraBits) }
        init(literal: UInt8) { word = UInt32(literal) << 16 | Self.literalFlag }
        /// A symbol that is neither: the end of a block, or one that the format forbids.
        init(special symbol: UInt16) { word = UInt32(symbol) << 16 | Self.specialFlag }
        /// No code at all, or none that is short enough for the table. It counts as special.
        static var missing: Entry { Entry(special: 0) }

        var isLiteral: Bool { word & Self.literalFlag != 0 }
        var isSpecial: Bool { word & Self.specialFlag != 0 }
        var isMissing: Bool { bitCount == 0 }
        /// With the extra bits.
        var bitCount: Int { Int(word & 0xff) }
        /// The literal, the symbol, or the base.
        var value: Int { Int(word &>> 16) }

        /// The base and the extra bits together.
        ///
        /// - Parameter window: begins with the code.
        @inline(__always) func number(in window: UInt64) -> Int {
            let own = window & (1 &<< UInt64(word) &- 1)
            return value &+ Int(truncatingIfNeeded: own &>> UInt64(word &>> 8))
        }
    }

    /// What the symbols of a code mean.
    struct Alphabet {
        let meanings: [Entry]
        /// Codes of up to so many bits are in the table.
        let tableBits: Int

        /// Each symbol stands for its own number.
        static let plain = Alphabet(meanings: (0..<288).map { Entry(base: $0) }, tableBits: 7)
    }

    /// A vector holds them without an allocation. `InlineArray` would need macOS 26.
    private typealias ByLength = SIMD16<Int32>

    private static let longest = 15

    /// By the next `tableBits` bits of the stream.
    let table: [Entry]
    private let tableBits: Int
    /// All entries, in the order of their codes.
    private let entries: [Entry]
    /// By length: the code after the last one of that length, and what leads from a code to its entry.
    private var ends = ByLength(repeating: 0)
    private var shifts = ByLength(repeating: 0)

    /// Makes the decoder for symbols 0 upward with these code lengths (0: not used), all at most 15.
    ///
    /// Returns nil when more codes are asked for than fit. Codes left over are refused too, but for
    /// a single code of one bit, or none, where `allowsSingle`.
    init?(lengths: ArraySlice<UInt8>, allowsSingle: Bool, _ alphabet: Alphabet = .plain) {
        var counts = ByLength(repeating: 0)
        for length in lengths where length > 0 { counts[Int(length)] &+= 1 }
        var places = ByLength(repeating: 0)
        var (code, used): (Int32, Int32) = (0, 0)
        for length in 1...Self.longest {
            (places[length], shifts[length]) = (used, used - code << 1)
            code = code << 1 + counts[length]
            ends[length] = code
            used += counts[length]
            if code > 1 << length { return nil }
        }
        guard code == 1 << Self.longest || allowsSingle && used == counts[1] else { return nil }
        var entries = [Entry](repeating: .missing, count: Int(used))
        let (first, meanings) = (lengths.startIndex, alphabet.meanings)
        for index in lengths.indices where lengths[index] > 0 {
            let length = Int(lengths[index])
            entries[Int(places[length])].word =
                meanings[index &- first].word &+ 0x101 &* UInt32(length)
            places[length] &+= 1
        }
        self.entries = entries
        tableBits = alphabet.tableBits
        table = Self.table(of: entries, bits: tableBits, ends: ends, shifts: shifts, counts: counts)
    }

    /// The table for one more bit is that of the shorter codes twice, and the new codes.
    private static func table(
        of entries: [Entry], bits: Int, ends: ByLength, shifts: ByLength,
        counts: ByLength
    ) -> [Entry] {
        // Safe: each round begins with `count` places filled, and a code of `length` bits is below twice that.
        unsafe [Entry](unsafeUninitializedCapacity: 1 << bits) { table, count in
            guard let first = table.baseAddress else { return }
            unsafe first.initialize(to: .missing)
            count = 1
            for length in 1...bits {
                unsafe (first + count).initialize(from: first, count: count)
                count *= 2
                for code in Int(ends[length] - counts[length])..<Int(ends[length]) {
                    // Streams hold a code's highest bit first, and are read from the lowest bit up.
                    unsafe first[reversed(code, bits: length)] = entries[code + Int(shifts[length])]
                }
            }
        }
    }

    /// - Parameter bits: from 1 to 16.
    @inline(__always) static func reversed(_ code: Int, bits: Int) -> Int {
        var word = UInt16(truncatingIfNeeded: code).byteSwapped
        word = (word & 0x0f0f) &<< 4 | (word &>> 4) & 0x0f0f
        word = (word & 0x3333) &<< 2 | (word &>> 2) & 0x3333
        word = (word & 0x5555) &<< 1 | (word &>> 1) & 0x5555
        return Int(word) &>> (16 &- bits)
    }

    /// The entry of the code at the low end of `window`; `missing` where there is none.
    @inline(__always) func entry(for window: UInt64) -> Entry {
        let entry = table[Int(truncatingIfNeeded: window) & (table.count &- 1)]
        return entry.isMissing ? longEntry(for: window) : entry
    }

    /// The same for a code that is not in the table.
    @inline(never) func longEntry(for window: UInt64) -> Entry {
        let bits = Self.reversed(Int(truncatingIfNeeded: window), bits: Self.longest)
        for length in tableBits + 1..<Self.longest + 1 {
            let code = bits &>> (Self.longest &- length)
            if code < ends[length] { return entries[code &+ Int(shifts[length])] }
        }
        return .missing
    }
}
