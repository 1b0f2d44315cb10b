internal import ApusPrimitives

/// One of the two files of the `Journal`, and the segments that have entries in it.
///
/// The file is filled with zeros ahead of its frames, so that a sync has no metadata to write. Those zeros also hold
/// the disk space that a replay of the frames needs, in case another program fills the disk (`JournalReplay`).
///
/// Its owner makes one call at a time.
struct JournalHalf: Sendable {
    /// The file doubles until it grows by `longestStep` at a time.
    private static let shortestStep = 1024
    private static let longestStep = 1 << 20
    /// A replay may begin one more block of the disk in each segment.
    private static let block = 4096

    let file: any File
    var segments = JournaledSegments()
    private var generation: UInt64
    private var size = JournalFile.firstFrame
    /// The most bytes that the file could have when it last had to grow.
    private var allowedSize: Int
    /// Where the next frame goes.
    private var end = JournalFile.firstFrame

    /// The caller syncs the file and its name.
    init(creating path: String, allowedSize: Int, _ context: DirectoryContext) throws(FileError) {
        self.allowedSize = allowedSize
        generation = context.world.random.next()
        file = try context.unpooledFiles.open(path, .replace)
        try file.write(JournalFile.header(generation: generation), at: 0)
    }

    /// The bytes of frames after which a half should rest. It has room for about as many again, for the time that the
    /// other half needs to be retired.
    static func share(of allowedSize: Int) -> Int {
        max(allowedSize - JournalFile.firstFrame, 0) / 4
    }

    var hasItsShare: Bool { end - JournalFile.firstFrame >= Self.share(of: allowedSize) }

    /// Returns whether a frame of `count` bytes fits afterwards.
    ///
    /// - Parameter limit: returns the most bytes that the file may have now.
    mutating func grow(
        toFit count: Int, entries: Int, _ limit: () -> Int, _ context: DirectoryContext
    ) throws(LogError) -> Bool {
        // With very many segments, the blocks that some begin are made up for by those that others only fill.
        let blocks = min((segments.count + entries) * Self.block, Self.share(of: allowedSize) / 2)
        let needed = end + count + (end + count - JournalFile.firstFrame) + blocks
        if needed <= size { return true }
        allowedSize = limit()
        let step = min(size - JournalFile.firstFrame + Self.shortestStep, Self.longestStep)
        let grown = min(max(needed, size + step), allowedSize)
        guard needed <= grown else { return false }
        let isGrown = try context.succeedsUnlessShort { [file, size] () throws(FileError) in
            try file.write(Bytes([UInt8](repeating: 0, count: grown - size)), at: size)
        }
        if isGrown { size = grown }
        return isGrown
    }

    /// Writes and syncs a frame. Returns false if the disk has no room for it.
    ///
    /// - Precondition: `grow` has made room. That also leaves room for one frame without entries.
    mutating func write(
        _ entries: [(id: JournalFile.SegmentID, run: JournalFile.Run)], _ context: DirectoryContext
    ) throws(LogError) -> Bool {
        let frame = JournalFile.frame(of: entries, generation: generation)
        precondition(end + frame.count <= size, "a frame does not fit in the journal")
        guard try overwrite(with: frame, at: end, context) else { return false }
        end += JournalFile.padded(frame.count)
        return true
    }

    /// Durably ends all entries. Returns false if the disk has no room for that.
    ///
    /// - Precondition: the segments are synced.
    mutating func beginNextGeneration(_ context: DirectoryContext) throws(LogError) -> Bool {
        let header = JournalFile.header(generation: generation &+ 1)
        guard try overwrite(with: header, at: 0, context) else { return false }
        generation &+= 1
        end = JournalFile.firstFrame
        segments = JournaledSegments()
        return true
    }

    private func overwrite(
        with bytes: Bytes, at position: Int, _ context: DirectoryContext
    ) throws(LogError) -> Bool {
        let isWritten = try context.succeedsUnlessShort { () throws(FileError) in
            try file.write(bytes, at: position)
        }
        if isWritten { try context.committing { () throws(FileError) in try file.synchronize() } }
        return isWritten
    }
}
