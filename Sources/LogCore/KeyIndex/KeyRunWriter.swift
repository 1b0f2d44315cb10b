internal import ApusLogEngine
internal import ApusPrimitives

/// Writes the file of a `KeyRun`, from entries that arrive in its order.
struct KeyRunWriter {
    /// Blocks that are written, or read for a merge, at a time.
    private static let bufferBlocks = 32

    private let file: any File
    private let id: UInt64
    private let groupBlocks: Int
    private let buffer: Bytes
    private var fences: [UInt32] = []
    private var count = 0
    private var writtenBlocks = 0
    /// Where the next entry goes in `buffer`.
    private var position = 0

    /// Writes a run into the log's directory. After a throw its file is gone.
    ///
    /// - Parameter limit: how many entries `fill` appends at most.
    static func write(
        _ summary: KeyRun.Summary, limit: Int, beside log: Log,
        _ fill: (inout KeyRunWriter) throws -> Void
    ) throws -> KeyRun {
        let world = log.context.world
        let id = world.random.next()
        let path = log.directoryPath + "/" + KeyRun.namePrefix + String(id, radix: 16)
        do {
            // Not through the pool, which would make the next commit sync the whole file system for a
            // file that was closed unsynced.
            var writer = KeyRunWriter(try world.files.open(path, .replace), id: id, limit: limit)
            try fill(&writer)
            try writer.finish(summary)
            return KeyRun(
                try log.context.files.open(path, .read), id: id, summary, count: writer.count,
                groupBlocks: writer.groupBlocks, fences: writer.fences)
        } catch {
            try? world.files.remove(path)
            throw error
        }
    }

    /// One run with the entries of adjacent `runs`, oldest first, without those below `start`.
    static func merge(_ runs: [KeyRun], from start: Int64, in partition: StoreLog) throws
        -> KeyRun
    {
        var summary = runs[runs.count - 1].summary
        // The summary must not claim what is left out: a power cut can bring deleted records back.
        let start = min(
            max(start, runs[0].summary.offsets.lowerBound), summary.offsets.upperBound - 1)
        summary.offsets = start..<summary.offsets.upperBound
        let total = runs.reduce(0) { $0 + $1.count }
        return try write(summary, limit: total, beside: partition.log) { writer in
            var readers = runs.filter { $0.count > 0 }.map {
                KeyRun.Reader($0, ByteStorage(capacity: bufferBlocks * KeyRun.blockBytes))
            }
            var heads: [(entry: KeyEntry, reader: Int, index: Int, count: Int)] = []
            for number in readers.indices {
                heads.append(
                    (try readers[number].entry(at: 0), number, 0, readers[number].run.count))
            }
            for done in 0..<total {
                if done & 0xffff == 0, let ending = partition.ending { throw ending }
                // Of equal hashes the oldest run's comes first, which keeps offsets ascending.
                var (least, hash) = (0, heads[0].entry.hash)
                for other in 1..<heads.count where heads[other].entry.hash < hash {
                    (least, hash) = (other, heads[other].entry.hash)
                }
                var head = heads[least]
                if head.entry.offset >= start { try writer.append(head.entry) }
                head.index += 1
                if head.index == head.count {
                    heads.remove(at: least)
                } else {
                    head.entry = try readers[head.reader].entry(at: head.index)
                    heads[least] = head
                }
            }
        }
    }

    private init(_ file: any File, id: UInt64, limit: Int) {
        self.file = file
        self.id = id
        let blocks = KeyRun.blocks(for: limit)
        groupBlocks = max((blocks + KeyRun.fenceLimit - 1) / KeyRun.fenceLimit, 1)
        let size = min(blocks, Self.bufferBlocks) * KeyRun.blockBytes
        buffer = ByteStorage(capacity: size).bytes(0..<size)
    }

    @inline(__always)
    mutating func append(_ entry: KeyEntry) throws(FileError) {
        entry.write(to: buffer, at: position)
        position += KeyEntry.size
        count += 1
        if count % KeyRun.blockEntries == 0 { try finishBlock() }
    }

    private mutating func finishBlock() throws(FileError) {
        let block = KeyRun.blocks(for: count) - 1
        let fence = buffer.load(at: position - KeyEntry.size, as: UInt32.self)
        if block % groupBlocks == 0 {
            fences.append(fence)
        } else {
            fences[fences.count - 1] = fence
        }
        let start = (block - writtenBlocks) * KeyRun.blockBytes
        let end = start + KeyRun.blockBytes - 4
        for padding in stride(from: position, to: end, by: 8) {
            buffer.overwrite(UInt64(0), at: padding)
        }
        buffer.overwrite(
            KeyRun.checksum(of: buffer.slice(start..<end), id: id, block: block), at: end)
        position = end + 4
        if position == buffer.count { try writeBuffer() }
    }

    private mutating func writeBuffer() throws(FileError) {
        try file.write(buffer.slice(0..<position), at: writtenBlocks * KeyRun.blockBytes)
        writtenBlocks += position / KeyRun.blockBytes
        position = 0
    }

    private mutating func finish(_ summary: KeyRun.Summary) throws(FileError) {
        if count % KeyRun.blockEntries != 0 { try finishBlock() }
        if position > 0 { try writeBuffer() }
        let trailer = KeyRun.trailer(
            id: id, summary, count: count, groupBlocks: groupBlocks, fences: fences)
        try file.write(trailer, at: writtenBlocks * KeyRun.blockBytes)
    }
}
