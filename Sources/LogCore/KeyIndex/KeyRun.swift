internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// One file of a key index: the entries of a range of offsets, sorted by hash and offset. It never
/// changes once it is written.
///
/// The file `apus-keys-<id>` lies in the partition's directory, where Kafka and brokers ignore it:
///
/// | part | content |
/// |---|---|
/// | blocks | 64 entries and a checksum each; the last block is padded |
/// | fences | for each group of blocks, the top 32 bits of its last hash |
/// | summary | `Summary`, the numbers of entries and of blocks in a group, a version, a checksum |
///
/// It is never synced. Checksums depend on the id and the block's number, so whatever a power cut leaves
/// is either right or recognised.
///
/// Bound: only the fences are in memory, 128 KiB at most, and a filter if the index has room for it.
final class KeyRun: Sendable {
    static let namePrefix = "apus-keys-"
    static let blockEntries = 64
    static let blockBytes = blockEntries * KeyEntry.size + 4
    static let fenceLimit = 32_768
    private static let summaryBytes = 84
    private static let version: UInt32 = 1

    /// Identifies the last batch that a run covers. If the log has it, the log was not truncated below it.
    struct LastBatch: Sendable, Equatable {
        var position: UInt32 = 0
        var checksum: UInt32 = 0
        var leaderEpoch: Int32 = 0
    }

    struct Summary: Sendable {
        let secret: KeyHash.Secret
        /// Each committed record with a key in this range has an entry, unless it was deleted.
        var offsets: Range<Int64>
        var lastBatch = LastBatch()
        /// The log's `cleanedUpTo` when the index was begun; -1 for none.
        let cleanedUpTo: Int64
    }

    /// The file is not what was written. The index does without it.
    struct Damage: Error {
        let run: KeyRun
        let reason: String
    }

    let file: any File
    let id: UInt64
    let summary: Summary
    let count: Int
    private let groupBlocks: Int
    private let fences: [UInt32]
    /// `searches` counts those that had to do without a filter.
    private let filtering = Guarded<(filter: KeyFilter?, searches: Int)>((nil, 0))

    init(
        _ file: any File, id: UInt64, _ summary: Summary, count: Int, groupBlocks: Int,
        fences: [UInt32]
    ) {
        self.file = file
        self.id = id
        self.summary = summary
        self.count = count
        self.groupBlocks = groupBlocks
        self.fences = fences
    }

    /// Runs of one level differ in size by less than a factor of four.
    var level: Int { (Int.bitWidth - count.leadingZeroBitCount) / 2 }

    static func blocks(for count: Int) -> Int { (count + blockEntries - 1) / blockEntries }

    static func checksum(of bytes: Bytes, id: UInt64, block: Int) -> UInt32 {
        CRC32C.checksum(bytes, continuing: UInt32(truncatingIfNeeded: id &+ UInt64(block)))
    }

    // MARK: The end of the file

    /// What follows the blocks.
    static func trailer(
        id: UInt64, _ summary: Summary, count: Int, groupBlocks: Int, fences: [UInt32]
    ) -> Bytes {
        var writer = ByteWriter(capacity: 4 * fences.count + summaryBytes)
        for fence in fences { writer.write(fence) }
        for word in [id, summary.secret.low, summary.secret.high] { writer.write(word) }
        for number in [
            summary.offsets.lowerBound, summary.offsets.upperBound, summary.cleanedUpTo,
            Int64(count), Int64(groupBlocks),
        ] {
            writer.write(number)
        }
        writer.write(summary.lastBatch.position)
        writer.write(summary.lastBatch.checksum)
        writer.write(summary.lastBatch.leaderEpoch)
        writer.write(version)
        writer.write(UInt32(0))
        let bytes = writer.finish()
        bytes.overwrite(CRC32C.checksum(bytes.slice(0..<bytes.count - 4)), at: bytes.count - 4)
        return bytes
    }

    /// The run in a file; nil if it is unfinished, damaged or of another version.
    static func load(_ file: any File) throws(FileError) -> KeyRun? {
        let size = try file.size()
        guard size >= summaryBytes else { return nil }
        let last = try file.read(count: summaryBytes, at: size - summaryBytes)
        func word(_ number: Int) -> UInt64 { last.load(at: 8 * number, as: UInt64.self) }
        func number(_ number: Int) -> Int64 { Int64(bitPattern: word(number)) }
        let (count, groupBlocks) = (Int(number(6)), Int(number(7)))
        guard last.load(at: 76, as: UInt32.self) == version, (0...size).contains(count),
            (1...size).contains(groupBlocks), number(3) < number(4)
        else { return nil }
        let blocks = blocks(for: count)
        let fenceCount = (blocks + groupBlocks - 1) / groupBlocks
        guard fenceCount <= fenceLimit, size == blocks * blockBytes + 4 * fenceCount + summaryBytes
        else { return nil }
        let trailer = try file.read(count: 4 * fenceCount + summaryBytes, at: blocks * blockBytes)
        let checksum = CRC32C.checksum(trailer.slice(0..<trailer.count - 4))
        guard checksum == last.load(at: 80, as: UInt32.self) else { return nil }
        let summary = Summary(
            secret: KeyHash.Secret(low: word(1), high: word(2)), offsets: number(3)..<number(4),
            lastBatch: LastBatch(
                position: last.load(at: 64, as: UInt32.self),
                checksum: last.load(at: 68, as: UInt32.self),
                leaderEpoch: last.load(at: 72, as: Int32.self)), cleanedUpTo: number(5))
        return KeyRun(
            file, id: word(0), summary, count: count, groupBlocks: groupBlocks,
            fences: (0..<fenceCount).map { trailer.load(at: 4 * $0, as: UInt32.self) })
    }

    // MARK: Searching

    /// False if no entry has the hash. The run builds its filter once its searches have cost about as much
    /// as that does.
    func mayHold(_ hash: UInt64) throws -> Bool {
        let answer: Bool? = filtering.withLock { state in
            if let answer = state.filter?.mayHold(hash) { return answer }
            state.searches += 1
            return state.searches > Self.blocks(for: count) / 2 ? nil : true
        }
        if let answer { return answer }
        var filter = KeyFilter(entries: count)
        var reader = Reader(self, ByteStorage(capacity: 32 * Self.blockBytes))
        for index in 0..<count { filter.insert(try reader.entry(at: index).hash) }
        filtering.withLock { [filter] in $0.filter = filter }
        return filter.mayHold(hash)
    }

    func dropFilter() { filtering.withLock { $0 = (nil, 0) } }

    /// Appends the entries of `hash` that `search` asks for, until `found` has as many as its limit.
    ///
    /// - Parameter buffer: has room for a block.
    func collect(
        _ hash: UInt64, _ search: KeySearch, _ buffer: ByteStorage, into found: inout [KeyEntry]
    ) throws {
        guard summary.offsets.overlaps(search.offsets) else { return }
        var reader = Reader(self, buffer)
        let bound = search.isNewestFirst ? search.offsets.upperBound : search.offsets.lowerBound
        var index = try firstIndex(atOrAfter: hash, bound, &reader)
        if search.isNewestFirst { index -= 1 }
        while index >= 0, index < count, found.count < search.limit {
            let entry = try reader.entry(at: index)
            guard entry.hash == hash, search.offsets.contains(entry.offset) else { return }
            found.append(entry)
            index += search.isNewestFirst ? -1 : 1
        }
    }

    private func firstIndex(
        atOrAfter hash: UInt64, _ offset: Int64, _ reader: inout Reader
    ) throws -> Int {
        let top = UInt32(hash >> 32)
        let firstGroup = Self.bisect(0..<fences.count) { fences[$0] < top }
        if firstGroup == fences.count { return count }
        var lastGroup = firstGroup
        if fences[firstGroup] == top {
            lastGroup = Self.bisect(firstGroup..<fences.count) { fences[$0] <= top }
        }
        var low = firstGroup * groupBlocks
        var high = min((lastGroup + 1) * groupBlocks, Self.blocks(for: count))
        while low < high {
            let block = (low + high) / 2
            let entries = block * Self.blockEntries..<min((block + 1) * Self.blockEntries, count)
            let index = try Self.bisect(entries) {
                try reader.entry(at: $0).precedes(hash: hash, offset: offset)
            }
            if index == entries.upperBound {
                low = block + 1
            } else if index == entries.lowerBound {
                high = block
            } else {
                return index
            }
        }
        return min(low * Self.blockEntries, count)
    }

    /// The first number of `range` that is not `isBefore`, or its end.
    @inline(__always)
    static func bisect(_ range: Range<Int>, _ isBefore: (Int) throws -> Bool) rethrows -> Int {
        var (low, high) = (range.lowerBound, range.upperBound)
        while low < high {
            let middle = (low + high) / 2
            if try isBefore(middle) { low = middle + 1 } else { high = middle }
        }
        return low
    }

    /// Reads entries by their number, as many blocks at a time as its buffer holds.
    struct Reader {
        let run: KeyRun
        private let buffer: ByteStorage
        private var bytes: Bytes
        private var blocks = 0..<0

        init(_ run: KeyRun, _ buffer: ByteStorage) {
            self.run = run
            self.buffer = buffer
            bytes = buffer.bytes(0..<0)
        }

        /// - Throws: `Damage`; a `FileError` if the process has no descriptor left.
        @inline(__always)
        mutating func entry(at index: Int) throws -> KeyEntry {
            let (block, place) = index.quotientAndRemainder(dividingBy: KeyRun.blockEntries)
            if !blocks.contains(block) { try read(from: block) }
            return KeyEntry(
                in: bytes,
                at: (block - blocks.lowerBound) * KeyRun.blockBytes + place * KeyEntry.size)
        }

        private mutating func read(from first: Int) throws {
            let size = KeyRun.blockBytes
            let count = min(buffer.capacity / size, KeyRun.blocks(for: run.count) - first)
            do throws(FileError) {
                bytes = try run.file.read(count: count * size, at: first * size, into: buffer)
            } catch {
                if error.isOutOfDescriptors { throw error }
                throw Damage(run: run, reason: error.description)
            }
            for number in 0..<count {
                let end = (number + 1) * size - 4
                let checksum = KeyRun.checksum(
                    of: bytes.slice(number * size..<end), id: run.id, block: first + number)
                guard checksum == bytes.load(at: end, as: UInt32.self) else {
                    throw Damage(run: run, reason: "block \(first + number) has a wrong checksum")
                }
            }
            blocks = first..<first + count
        }
    }
}

extension KeyRun.LastBatch {
    init(_ header: RecordBatchHeader, at position: Int) {
        self.init(
            position: UInt32(truncatingIfNeeded: position), checksum: header.crc,
            leaderEpoch: header.partitionLeaderEpoch.rawValue)
    }
}
