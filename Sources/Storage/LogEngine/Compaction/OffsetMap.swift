internal import ApusPrimitives

/// The newest offset of each key in the dirty part of a log, in a fixed amount of memory.
///
/// A slot has 24 bytes: the key's hash, and the offset plus one. Zero marks a free slot. Collisions go
/// to the next slot. The table never grows: at `capacity` it rejects new keys, but still updates known
/// ones.
///
/// Invariants: `count <= capacity < slots`, so that every search ends at a free slot. A key's offset
/// never decreases.
struct OffsetMap: Sendable {
    static let slotSize = 24

    /// The most keys that it holds.
    let capacity: Int
    private(set) var count = 0
    /// The map covers the records below this offset. Cleaning keeps all later ones.
    var end: Offset = .zero
    private let slots: Int
    private let secret: KeyHash.Secret
    private var words: [UInt64]

    /// - Parameters:
    ///   - bytes: the most memory that it may use.
    ///   - keys: an upper bound on the number of keys, so that it allocates no more than needed.
    ///   - loadFactor: the fraction of slots that may be used, between 0 and 1.
    init(bytes: Int, expecting keys: Int, loadFactor: Double, secret: KeyHash.Secret) {
        let load = min(max(loadFactor, 0.01), 0.99)
        let affordable = max(bytes / Self.slotSize, 2)
        // Add one slot that stays free, and one for rounding.
        let needed = Double(max(keys, 0)) / load + 2
        slots = needed < Double(affordable) ? max(Int(needed), 2) : affordable
        capacity = min(max(Int(Double(slots) * load), 1), slots - 1)
        self.secret = secret
        words = [UInt64](repeating: 0, count: slots * 3)
    }

    /// The fraction of its capacity that is used.
    var usage: Double { Double(count) / Double(capacity) }

    /// Adds a record. Returns false, and changes nothing, if the key is new and the map is full.
    mutating func put(_ key: Bytes, _ offset: Offset) -> Bool {
        let hash = KeyHash(key, secret)
        let slot = place(of: hash)
        let stored = UInt64(bitPattern: offset.rawValue) + 1
        if words[slot + 2] == 0 {
            if count == capacity { return false }
            words[slot] = hash.first
            words[slot + 1] = hash.second
            count += 1
        }
        words[slot + 2] = max(words[slot + 2], stored)
        return true
    }

    /// The key's newest offset; nil if it is not in the dirty part.
    func newest(_ key: Bytes) -> Offset? {
        let stored = words[place(of: KeyHash(key, secret)) + 2]
        return stored == 0 ? nil : Offset(Int64(bitPattern: stored - 1))
    }

    /// The index in `words` of the key's slot, or of the free slot that it would take.
    private func place(of hash: KeyHash) -> Int {
        // The upper half of the product spreads keys as evenly as a remainder, without a division.
        var slot = Int(hash.first.multipliedFullWidth(by: UInt64(slots)).high)
        while true {
            let place = slot * 3
            if words[place + 2] == 0 { return place }
            if words[place] == hash.first, words[place + 1] == hash.second { return place }
            slot = slot + 1 == slots ? 0 : slot + 1
        }
    }
}
