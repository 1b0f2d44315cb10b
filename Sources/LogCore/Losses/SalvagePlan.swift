internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// Reads every batch of a log, and says which segments would make it whole. It changes nothing.
///
/// Every valid batch stays. An empty batch takes the offsets of each hole, so that none is used again and every reader
/// passes them. A hole may have held the marker of an open transaction, which is therefore aborted and counts as lost.
struct SalvagePlan {
    enum Piece {
        /// Bytes of the segment with this base offset.
        case kept(Range<Int>, of: Offset)
        case new(Bytes)
    }

    /// The segments to write, by base offset.
    private(set) var written: [Offset: [Piece]] = [:]
    /// The segments that lose bytes. They are set aside.
    private(set) var discarded: [Offset] = []
    private(set) var losses: [LostRecords] = []
    /// The last marker by which a store has committed a transaction.
    private(set) var lastCommit: Offset?

    private let log: Log
    private let start: Offset
    private let end: Offset
    private let archived: Offset
    /// The offset after the last batch that stays.
    private var reached: Offset
    private var epoch = LeaderEpoch.zero
    /// The first batch of each open transaction.
    private var open: [ProducerID: RecordBatchHeader] = [:]
    /// What is wrong with the bytes since the last batch that stays.
    private var damage: String?

    /// The most offsets that one segment spans.
    private static let span = Int64(Int32.max)

    /// - Parameters:
    ///   - evicted: the offset below which an archive has the records.
    ///   - archived: where the archive ends. No new batch spans that offset, so that uploads can go on from it.
    ///   - claimed: the log must reach at least this far.
    /// - Throws: `FileError`; `damaged` for messages of a format before Kafka 0.11, which are not lost.
    init(_ log: Log, evicted: Offset, archived: Offset, claimed: Offset) throws {
        let files = log.context.world.files
        let hasDirectory = try files.attributes(log.directoryPath)?.kind == .directory
        if !hasDirectory, try files.list(log.context.path).contains("\(log.topicPartition)") {
            throw LogStoreError.io(
                path: log.directoryPath,
                reason: "\(log.directoryPath) is not a directory, or is a link that leads nowhere; "
                    + "move it out of the store, and accept the loss again")
        }
        let names = hasDirectory ? try files.list(log.directoryPath) : []
        let bases = names.compactMap { (name) -> Offset? in
            if case .live(let base, .log) = LogFileName(name) { base } else { nil }
        }.sorted()
        let checkpointed = log.checkpointedOffsets
        self.log = log
        self.archived = archived
        start =
            (log.isDamaged ? log.inventoryStart : nil)
            ?? max(checkpointed.lowerBound, bases.first ?? evicted)
        end = max(checkpointed.upperBound, claimed, SyncMark.highest(among: names))
        reached = min(start, bases.first ?? start)
        for (number, base) in bases.enumerated() {
            // Kafka leaves gaps between segments, and a follower's offsets may jump.
            let isJump = number > 0 && base.distance(from: bases[number - 1]) > Self.span
            if damage != nil || (log.isDamaged && !isJump) { try fill(upTo: base) }
            try read(base, before: bases[(number + 1)...])
        }
        if damage != nil || log.isDamaged { try fill(upTo: end) }
        // An upload may read the active segment again, and would replace archived records with a filler. A filler may also
        // take all the offsets that a segment spans.
        let kept = bases.last { !discarded.contains($0) }
        if let newest = written.keys.max(), newest >= kept ?? newest, reached > newest {
            written[reached] = []
        }
    }

    // MARK: Segments

    private mutating func read(_ base: Offset, before later: ArraySlice<Offset>) throws {
        let name = LogFileName.name(base, .log)
        var reader = try BatchReader(log.directoryPath + "/" + name, files: log.context.world.files)
        // It is above `base` if an older segment was put back beside the one that has replaced it.
        let first = max(base, reached)
        reached = first
        var pieces: [Piece] = []
        var isChanged = first != base
        reading: while true {
            switch try reader.next() {
            case .end: break reading
            case .damage(let found):
                guard !found.isOldFormat else {
                    throw LogStoreError.damaged(
                        file: reader.path, position: found.position, reason: found.reason)
                }
                damage = damage ?? "\(name) is damaged at position \(found.position)"
                isChanged = true
            case .batch(let batch, let position):
                guard try fits(batch.header, first: first, before: later, &reader) else {
                    damage = damage ?? "\(name) has wrong offsets at position \(position)"
                    isChanged = true
                    continue
                }
                if damage != nil { pieces += try filling(upTo: batch.header.baseOffset) }
                keep(batch, at: position, of: base, in: &pieces)
            }
        }
        // An empty segment is of use only at the end.
        guard isChanged || (pieces.isEmpty && log.isDamaged && first < end) else { return }
        discarded.append(base)
        if !pieces.isEmpty { written[first] = pieces }
    }

    /// No checksum covers the base offset, so only what follows tells a wrong one from a gap.
    private func fits(
        _ header: RecordBatchHeader, first: Offset, before later: ArraySlice<Offset>,
        _ reader: inout BatchReader
    ) throws(FileError) -> Bool {
        guard header.baseOffset >= reached, header.lastOffset.distance(from: first) <= Self.span
        else { return false }
        if header.baseOffset == reached || damage != nil { return true }
        switch try reader.peek() {
        case .batch(let next):
            return next.header.baseOffset >= header.nextOffset || next.header.baseOffset < reached
        case .invalid: return true
        case .end:
            let bound = later.first { $0 > reached } ?? (log.isDamaged ? end : Offset(.max))
            return header.nextOffset <= bound
        }
    }

    private mutating func keep(
        _ batch: RecordBatch, at position: Int, of base: Offset, in pieces: inout [Piece]
    ) {
        let header = batch.header
        var bytes = position..<position + batch.bytes.count
        if case .kept(let before, _)? = pieces.last, before.upperBound == position {
            pieces.removeLast()
            bytes = before.lowerBound..<bytes.upperBound
        }
        pieces.append(.kept(bytes, of: base))
        reached = header.nextOffset
        epoch = max(epoch, header.partitionLeaderEpoch)
        if header.attributes.isControl {
            open[header.producerID] = nil
            if batch.commitsStoreTransaction { lastCommit = header.baseOffset }
        } else if header.attributes.isTransactional, open[header.producerID] == nil {
            open[header.producerID] = header
        }
    }

    // MARK: Holes

    /// Gives the hole before `next` a segment of its own.
    private mutating func fill(upTo next: Offset) throws {
        let first = reached
        let pieces = try filling(upTo: next)
        if pieces.isEmpty { return }
        written[first] = pieces
    }

    /// The batches that take the offsets up to `next`.
    private mutating func filling(upTo next: Offset) throws -> [Piece] {
        let reason = damage.take() ?? "their file is missing, or too short"
        guard reached < next else { return [] }
        let bound = reached.advanced(by: min(next.distance(from: reached), Self.span))
        var firstLost = reached
        var pieces: [Piece] = []
        for header in open.values.sorted(by: { $0.baseOffset < $1.baseOffset })
        where reached < bound {
            var marker = RecordBatchBuilder(
                baseOffset: reached, leaderEpoch: epoch,
                producer: .init(
                    id: header.producerID, epoch: header.producerEpoch, baseSequence: -1),
                isTransactional: true, isControl: true)
            marker.append(
                .endTransaction(.abort, coordinatorEpoch: 0), timestamp: header.maxTimestamp)
            pieces.append(.new(try marker.build()))
            open[header.producerID] = nil
            firstLost = min(firstLost, header.baseOffset)
            reached = reached.advanced(by: 1)
        }
        for limit in [min(archived, bound), bound] where reached < limit {
            let empty = RecordBatchBuilder(baseOffset: reached, leaderEpoch: epoch)
            pieces.append(.new(try empty.build(lastOffset: limit.advanced(by: -1))))
            reached = limit
        }
        reached = next
        if next > start { note(max(firstLost, start).rawValue..<next.rawValue, reason) }
        return pieces
    }

    /// Ranges that touch become one.
    private mutating func note(_ offsets: Range<Int64>, _ reason: String) {
        var (offsets, reason) = (offsets, reason)
        while let last = losses.last, last.offsets.upperBound >= offsets.lowerBound {
            offsets = min(last.offsets.lowerBound, offsets.lowerBound)..<offsets.upperBound
            reason = losses.removeLast().reason
        }
        let id = log.topicPartition
        losses.append(
            LostRecords(
                topic: id.topic, partition: Int(id.partition.rawValue), offsets: offsets,
                reason: reason))
    }
}
