internal import ApusPrimitives

/// The keys of one partition's state that are in memory: a hash table whose small keys and values lie
/// together in blocks, so that an entry needs no allocation of its own.
///
/// Bytes in a block never change, so slices of it can be handed out. A new value is written after the
/// others, and the old one stays as garbage until the owner replaces the cache.
///
/// It is safe: `starts` has the address of each block that holds a key, and such a block is never replaced.
@safe struct StateCache: ~Copyable {
    /// Where a key or a value is.
    private struct Piece {
        static let none = Piece(block: -1, start: 0, count: 0)

        let block: Int32
        let start: UInt16
        /// Above `StateCache.smallBytes` for a piece that is a whole block.
        let count: UInt16

        var isWholeBlock: Bool { count > StateCache.smallBytes }
    }

    private struct Entry {
        let hash: UInt32
        let key: Piece
        var value: Piece
        var marks: Marks
    }

    /// What the owner knows about an entry.
    struct Marks {
        /// Whether the log has a value for the key.
        var isStored: Bool
        var isChanged = false
        /// The slot in `DecodedValues` that has a newer value, or -1.
        var slot: Int32 = -1
    }

    private static let smallBytes = 128
    private static let blockBytes = 32 << 10
    /// What an entry takes in `entries` and `table`, with their spare room.
    private static let entryOverhead = 56
    /// What a block of its own takes beside its bytes.
    private static let blockOverhead = 96

    private var entries: [Entry] = []
    /// The numbers of entries, or -1. Its size is a power of two, and it is at most half full.
    private var table = [Int32](repeating: -1, count: 16)
    private var blocks: [Bytes] = []
    /// Lets a search compare keys without counting references.
    private var starts: [UnsafeRawBufferPointer] = unsafe []
    /// The block that takes small pieces, its number, and how much of it is used.
    private var filling = (memory: Bytes.empty, block: -1, used: 0)
    /// About the memory that it takes.
    private(set) var bytes = 0

    /// What `compacted` would take.
    var liveBytes: Int {
        entries.reduce(0) {
            $1.value.block < 0
                ? $0 : $0 + Self.entryOverhead + cost(of: $1.key) + cost(of: $1.value)
        }
    }

    /// It differs between processes, and decides on nothing but places in `table`.
    static func hash(of key: Bytes) -> UInt32 { UInt32(truncatingIfNeeded: key.tableHash) }

    /// The number of the key's entry.
    func find(_ key: Bytes, hash: UInt32) -> Int? {
        unsafe key.withUnsafeBytes { unsafe find($0, hash: hash) }
    }

    @inline(__always) func find(_ key: UnsafeRawBufferPointer, hash: UInt32) -> Int? {
        let mask = table.count - 1
        var place = Int(hash) & mask
        while table[place] >= 0 {
            let number = Int(table[place])
            if entries[number].hash == hash,
                unsafe memory(of: entries[number].key).hasSameBytes(as: key)
            {
                return number
            }
            place = (place + 1) & mask
        }
        return nil
    }

    /// Returns the number of the new entry.
    ///
    /// - Precondition: the key has none.
    @discardableResult
    mutating func add(_ key: Bytes, hash: UInt32, value: Bytes?, _ marks: Marks) -> Int {
        // A large key may be a slice of something larger.
        let key = store(key.count > Self.smallBytes ? key.detached : key)
        let value = value.map { store($0) } ?? .none
        entries.append(Entry(hash: hash, key: key, value: value, marks: marks))
        bytes += Self.entryOverhead
        if 2 * entries.count > table.count {
            table = [Int32](repeating: -1, count: 2 * table.count)
            for number in entries.indices.dropLast() { link(number) }
        }
        link(entries.count - 1)
        return entries.count - 1
    }

    func key(at number: Int) -> Bytes { contents(of: entries[number].key) }

    func value(at number: Int) -> Bytes? {
        let piece = entries[number].value
        return piece.block < 0 ? nil : contents(of: piece)
    }

    subscript(marksAt number: Int) -> Marks {
        get { entries[number].marks }
        set { entries[number].marks = newValue }
    }

    /// Returns the size of the old value. A large value is kept as it is, not copied.
    mutating func setValue(at number: Int, to value: Bytes?) -> Int {
        let old = entries[number].value
        var size = Int(old.count)
        if old.isWholeBlock {
            size = blocks[Int(old.block)].count
            bytes -= size
            if let value, value.count > Self.smallBytes {
                blocks[Int(old.block)] = value
                bytes += value.count
                return size
            }
            blocks[Int(old.block)] = .empty
        }
        let piece = value.map { store($0) } ?? .none
        entries[number].value = piece
        return size
    }

    /// The entries that have a value, without the garbage.
    func compacted() -> StateCache {
        var fresh = StateCache()
        for (number, entry) in entries.enumerated() where entry.value.block >= 0 {
            fresh.add(key(at: number), hash: entry.hash, value: value(at: number), entry.marks)
        }
        return fresh
    }

    private mutating func link(_ number: Int) {
        let mask = table.count - 1
        var place = Int(entries[number].hash) & mask
        while table[place] >= 0 { place = (place + 1) & mask }
        table[place] = Int32(number)
    }

    private func cost(of piece: Piece) -> Int {
        piece.isWholeBlock ? Self.blockOverhead + blocks[Int(piece.block)].count : Int(piece.count)
    }

    private func contents(of piece: Piece) -> Bytes {
        if piece.isWholeBlock { return blocks[Int(piece.block)] }
        return blocks[Int(piece.block)].slice(Int(piece.start)..<Int(piece.start + piece.count))
    }

    @inline(__always) private func memory(of key: Piece) -> UnsafeRawBufferPointer {
        let block = unsafe starts[Int(key.block)]
        if key.isWholeBlock { return unsafe block }
        return unsafe .init(rebasing: block[Int(key.start)..<Int(key.start + key.count)])
    }

    private mutating func add(block: Bytes) {
        blocks.append(block)
        unsafe starts.append(block.withUnsafeBytes { unsafe $0 })
    }

    private mutating func store(_ source: Bytes) -> Piece {
        bytes += source.count
        guard source.count <= Self.smallBytes else {
            add(block: source)
            bytes += Self.blockOverhead
            return Piece(block: Int32(blocks.count - 1), start: 0, count: .max)
        }
        if filling.used + source.count >= filling.memory.count {
            // The first blocks are small, because a job may have thousands of partitions.
            let size = min(max(2 * filling.memory.count, 1 << 10), Self.blockBytes)
            filling = (Bytes(unwritten: size), blocks.count, 0)
            add(block: filling.memory)
        }
        let range = filling.used..<filling.used + source.count
        filling.memory.overwrite(with: source, at: filling.used)
        filling.used = range.upperBound
        return Piece(
            block: Int32(filling.block), start: UInt16(range.lowerBound), count: UInt16(range.count)
        )
    }
}
