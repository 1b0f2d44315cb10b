package import ApusPrimitives
internal import ApusRecordFormat

/// Fills the beginning of a log's first gap with the batches of one other replica.
///
/// Input: that replica's batches from `next` on. They are written to a segment whose files end with `.cleaned`, so
/// an opening of the log removes them. A segment joins the log when it is full, or at the end (`Log.install`).
/// The caller ends with `finish` or `discard`. All calls block; appends and reads go on meanwhile.
///
/// The caller has checked that the source has the same history, and has called `Log.dropTornEnds`.
package struct GapFill: Sendable {
    package enum Failure: Error, Sendable, CustomStringConvertible {
        /// The source's records may not fit the rest of this log. Either log may have dropped a tombstone or a
        /// marker that records of the other still need, or the source has a gap that it does not know of.
        case doubtful
        /// The batches contradict the leader epochs or the offsets around the gap.
        case otherHistory
        /// The gap is no longer as it was, or the log is being cleaned.
        case outdated
        case log(LogError)
        case unreadable(LogReadError)

        package var description: String {
            switch self {
            case .doubtful: "its log was compacted differently, or lacks offsets there"
            case .otherHistory: "its log has another history"
            case .outdated: "the log has changed meanwhile"
            case .log(let error): "\(error)"
            case .unreadable(let error): "\(error)"
            }
        }
    }

    package let log: Log
    /// The offsets to copy.
    package let offsets: Range<Offset>
    /// The first offset that has not been copied.
    package private(set) var next: Offset
    private let acceptsDoubt: Bool
    private let surroundings: GapSurroundings
    private var piece: GapPiece?
    /// Set from the first transactional batch on.
    private var producers: ProducerReplay?
    private var lastEpoch = LeaderEpoch.none

    private var context: DirectoryContext { log.context }

    /// - Parameters:
    ///   - offsets: they begin where the log's first gap does.
    ///   - acceptsDoubt: no better source can be expected, so `doubtful` is never thrown.
    package init(_ offsets: Range<Offset>, of log: Log, acceptsDoubt: Bool) throws(Failure) {
        guard let gap = log.gaps.first, gap.lowerBound == offsets.lowerBound,
            offsets.upperBound <= gap.upperBound
        else { throw .outdated }
        (self.log, self.offsets, self.acceptsDoubt) = (log, offsets, acceptsDoubt)
        next = offsets.lowerBound
        surroundings = try Self.inLog { () throws(LogError) in try log.surroundings(of: gap) }
        if log.cleanedUpTo ?? .zero > gap.upperBound { try doubt() }
    }

    package var isComplete: Bool { next >= offsets.upperBound }

    /// Takes whole batches from the one that reaches `next` on. A partial one at the end is ignored.
    ///
    /// - Throws: `log(.io)` if the disk has no room for them. The first call also asks for room for the rest.
    package mutating func append(_ records: Bytes) throws(Failure) {
        let before = next
        var (reader, batches, end) = (RecordBatches(records), [RecordBatch](), next)
        while end < offsets.upperBound, let batch = try nextBatch(&reader) {
            batches.append(batch)
            end = max(end, batch.header.nextOffset)
        }
        try requireRoom(for: batches.reduce(0) { $0 + $1.header.sizeInBytes }, upTo: end)
        for batch in batches { try append(batch) }
        guard next > before else { throw .unreadable(.nothingToRead(at: next)) }
        try write { (piece, files) throws(FileError) in try piece.segment.write(files) }
    }

    /// Makes all that was appended part of the log, durably.
    package mutating func finish() throws(Failure) {
        try write { (piece, files) throws(FileError) in try piece.segment.finish(files) }
        guard let piece else { return }
        let isInstalled = try Self.inLog { () throws(LogError) in try log.install(piece) }
        guard isInstalled else { throw .outdated }
        self.piece = nil
    }

    /// Removes what has not become part of the log.
    package mutating func discard() {
        guard let paths = piece.take()?.segment.segment.paths else { return }
        // If the log is closed, its next opening removes them.
        try? log.restructure { () throws(LogError) in
            _ = try log.logEndOffset
            try context.writing { () throws(FileError) in try context.files.removeIfPresent(paths) }
        }
    }

    // MARK: Batches

    private func nextBatch(_ batches: inout RecordBatches) throws(Failure) -> RecordBatch? {
        do throws(BatchError) {
            guard let batch = try batches.next() else { return nil }
            try batch.validate(from: .log)
            return batch
        } catch {
            throw .log(.invalidBatch(error))
        }
    }

    private mutating func append(_ batch: RecordBatch) throws(Failure) {
        let header = batch.header
        if header.nextOffset <= next { return }
        // Only the first batch may begin earlier, because a log may start within a batch.
        let floor = next == offsets.lowerBound ? surroundings.floor : next
        let fits = header.baseOffset >= floor && header.nextOffset <= offsets.upperBound
        let isThinned =
            header.baseOffset > next || Int64(header.recordCount) <= Int64(header.lastOffsetDelta)
        // No records come before a gap at the start, so none can need what the source has dropped.
        if isThinned, !(surroundings.isAtStart && log.isCompacted) { try doubt() }
        if fits { return try take(batch) }
        guard header.baseOffset >= offsets.upperBound || header.recordCount == 0 else {
            throw .otherHistory
        }
        try take(try emptyBatch(upTo: min(header.nextOffset, offsets.upperBound), before: header))
    }

    /// Covers offsets without records, so that the next opening finds no gap there.
    private func emptyBatch(upTo end: Offset, before header: RecordBatchHeader) throws(Failure)
        -> RecordBatch
    {
        let known = max(lastEpoch, surroundings.epochs.epoch(of: next))
        let last = end.advanced(by: -1)
        guard Int32(exactly: last.distance(from: next)) != nil,
            let bytes = try? RecordBatchBuilder(baseOffset: next, leaderEpoch: known)
                .build(lastOffset: last),
            let batch = try? RecordBatch(atFrontOf: bytes)
        else { throw .log(.offsetsExhausted(header.baseOffset)) }
        return batch
    }

    private mutating func take(_ batch: RecordBatch) throws(Failure) {
        let (header, epoch) = (batch.header, batch.header.partitionLeaderEpoch)
        guard epoch >= lastEpoch, surroundings.allows(epoch, at: header.baseOffset) else {
            throw .otherHistory
        }
        if header.attributes.isTransactional, producers == nil {
            if surroundings.followsArchive { try doubt() }
            producers = try replayEarlierBatches()
        }
        if piece?.hasRoom(for: header, limit: log.configuration.segmentBytes) == false {
            try finish()
        }
        if piece == nil {
            let created = try Self.inLog { () throws(LogError) in
                try log.createPiece(from: next, for: header)
            }
            guard let created else { throw .outdated }
            piece = created
        }
        let aborted = producers?.note(batch)
        try write { (piece, files) throws(FileError) in
            try piece.append(batch, aborting: aborted, files)
        }
        (next, lastEpoch) = (header.nextOffset, epoch)
    }

    /// The transactions that were open where the gap begins. A marker in the gap may abort them.
    private func replayEarlierBatches() throws(Failure) -> ProducerReplay {
        let end = offsets.lowerBound
        let (snapshot, start) = try Self.inLog { () throws(LogError) in
            (try log.producerSnapshot(atMost: end), try log.logStartOffset)
        }
        var producers = snapshot.producers
        var batches = LogBatches(
            of: log, in: min(max(snapshot.offset, start), end)..<end, pieceBytes: 1 << 20)
        do throws(LogReadError) {
            while let batch = try batches.nextBatch() { _ = producers.note(batch) }
        } catch .nothingToRead {
            // The offsets before this gap are lost on every replica.
        } catch {
            throw .unreadable(error)
        }
        return producers
    }

    private func doubt() throws(Failure) { if !acceptsDoubt { throw .doubtful } }

    // MARK: The log

    /// - Parameter byteCount: of the batches from `next` to `end`.
    private func requireRoom(for byteCount: Int, upTo end: Offset) throws(Failure) {
        var rest = 0
        // In a compacted log, the number of offsets says nothing about the size.
        if next == offsets.lowerBound, next < end, end < offsets.upperBound, !log.isCompacted {
            rest = surroundings.estimatedSize(
                of: end..<offsets.upperBound, after: next..<end, withSize: byteCount)
        }
        try Self.inLog { () throws(LogError) in try log.requireRoom(for: byteCount + rest) }
    }

    /// Changes the piece, if there is one, while the log's directory cannot be renamed.
    private mutating func write(
        _ change: (inout GapPiece, any FileSystem) throws(FileError) -> Void
    ) throws(Failure) {
        guard var changed = piece.take() else { return }
        defer { piece = changed }
        let (log, files) = (log, context.unpooledFiles)
        try Self.inLog { () throws(LogError) in
            try log.restructure { () throws(LogError) in
                _ = try log.logEndOffset
                try log.context.writing { () throws(FileError) in try change(&changed, files) }
            }
        }
    }

    private static func inLog<Value>(_ body: () throws(LogError) -> Value) throws(Failure) -> Value
    {
        do { return try body() } catch { throw .log(error) }
    }
}
