/// A Bloom filter of the hashes in one run, which spares most searches for a key that the run lacks.
///
/// It takes a byte for each entry. A hash sets four bits of one word, so a test reads memory once.
struct KeyFilter: Sendable {
    private var words: [UInt64]

    init(entries: Int) { words = Array(repeating: 0, count: entries / 8 + 1) }

    mutating func insert(_ hash: UInt64) { words[word(of: hash)] |= Self.bits(of: hash) }

    func mayHold(_ hash: UInt64) -> Bool { Self.bits(of: hash) & ~words[word(of: hash)] == 0 }

    private func word(of hash: UInt64) -> Int {
        Int(hash.multipliedFullWidth(by: UInt64(words.count)).high)
    }

    /// From the lowest bits that a `KeyEntry` keeps of a hash. The highest ones choose the word.
    private static func bits(of hash: UInt64) -> UInt64 {
        1 &<< (hash >> 16) | 1 &<< (hash >> 22) | 1 &<< (hash >> 28) | 1 &<< (hash >> 34)
    }
}
