/// Finds the records in a join's blocks by a hash. Records are numbered in the order of their arrival,
/// and leave in that order. Performs no I/O.
///
/// Each slot of the table names its newest record, and each record the one before it in that slot. A
/// chain ends at the first number that has left, so removing records costs nothing.
struct JoinIndex {
    struct Entry {
        var time: Int64 = 0
        var hash: UInt32 = 0
        /// The low bits of its block's number, and where it begins in that block.
        var block: UInt32 = 0
        var position: UInt16 = 0
        /// Whether an outer join still owes it a result.
        var isUnmatched = false
        /// How many records earlier the next one of its chain is.
        fileprivate(set) var distance: UInt32 = 0
    }

    /// What a record takes in `entries` and `heads`.
    static let recordBytes = 32

    /// A ring. Both arrays have the same size, which is a power of two.
    private var entries = [Entry](repeating: Entry(), count: 16)
    private var heads = [Int](repeating: -1, count: 16)
    private(set) var numbers = 0..<0

    subscript(number: Int) -> Entry {
        get { entries[number & (entries.count - 1)] }
        set { entries[number & (entries.count - 1)] = newValue }
    }

    mutating func append(_ entry: Entry) {
        if numbers.count == entries.count { grow() }
        link(entry, as: numbers.upperBound)
        numbers = numbers.lowerBound..<numbers.upperBound + 1
    }

    mutating func removeLast() {
        let number = numbers.removeLast()
        heads[slot(of: self[number].hash)] = number - Int(self[number].distance)
    }

    mutating func removeFirst(_ count: Int) { numbers.removeFirst(count) }

    /// Adds the numbers of the records with this hash and one of these times, newest first.
    func collect(_ hash: UInt32, from first: Int64, through last: Int64, into found: inout [Int]) {
        var number = heads[slot(of: hash)]
        while number >= numbers.lowerBound {
            let entry = self[number]
            if entry.hash == hash, entry.time >= first, entry.time <= last { found.append(number) }
            number -= Int(entry.distance)
        }
    }

    private func slot(of hash: UInt32) -> Int { Int(hash) & (heads.count - 1) }

    private mutating func link(_ entry: Entry, as number: Int) {
        var entry = entry
        entry.distance = UInt32(clamping: number - heads[slot(of: entry.hash)])
        heads[slot(of: entry.hash)] = number
        self[number] = entry
    }

    private mutating func grow() {
        let old = self
        entries = Array(repeating: Entry(), count: 2 * entries.count)
        heads = Array(repeating: -1, count: entries.count)
        for number in numbers { link(old[number], as: number) }
    }
}
