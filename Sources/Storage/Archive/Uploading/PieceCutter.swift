internal import ApusLogEngine
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusRecordFormat

/// Cuts the next piece of an archive from a log. Blocks.
///
/// A piece depends only on the log up to its end, so an open transaction does not delay it. Each batch's
/// checksum is verified. No checksum covers base offsets and leader epochs, so wherever those are not as
/// expected the log checks the place.
///
/// Invariant: a piece has no record beyond the committed offsets that it was cut from.
///
/// A piece that replaces a small last one begins at the same offset, in a log that has the
/// archive's last epoch.
struct PieceCutter {
    struct Cut: Sendable {
        let key: String
        let data: ObjectData
        /// With the piece, for when it has been stored.
        let draft: ArchiveDraft
        /// The size of the batches between the piece and the bound.
        let bytesLeft: Int64
    }

    let log: Log
    let keys: ArchiveKeys
    let sizes: ArchiveSizes
    /// At most `sizes.pieceBytes`.
    let pieceBytes: Int

    private var world: World { log.context.world }

    /// Returns nil if there is no batch.
    ///
    /// - Parameter offsets: they begin at the draft's end, or after a gap. All are committed.
    func cut(_ offsets: Range<Offset>, extending draft: ArchiveDraft) throws(ArchiveError) -> Cut? {
        // What is archived is final, so a power cut must not take it from the log.
        try usingLog { () throws(LogError) in try log.commit(upTo: offsets.upperBound) }
        let listing = try usingLog { () throws(LogError) in try log.listing }
        let next = offsets.lowerBound
        let isJoined = next == draft.end && !draft.entries.isEmpty
        if isJoined { try requireSameEpoch(draft, listing) }
        var producers = try producers(at: next, isJoined ? draft.producers : nil, listing)
        var (first, aborted) = (next, [AbortedTransaction]())
        // Only within the active segment. Compaction leaves that alone, and it is rolled by age, so a slow
        // topic's piece is not kept young for ever. A skipped piece is not merged, because its aborts are inferred.
        if isJoined, draft.producers != nil, let last = draft.entries.last,
            last.size < sizes.smallPieceBytes, last.size > RecordBatchHeader.size,
            last.start >= listing.segments[listing.segments.count - 1].base
        {
            (first, aborted) = (last.start, draft.lastAborted)
        }

        var piece = PieceBuilder(topic: log.topicPartition.topic, sizes)
        var overlap: Offset?
        try forEachBatch(in: first..<offsets.upperBound, listing) { (batch) throws(ArchiveError) in
            let header = batch.header
            if piece.end > next, piece.size + header.sizeInBytes > pieceBytes { return false }
            if isJoined, header.nextOffset > next, header.baseOffset < next {
                overlap = header.baseOffset
                return false
            }
            if header.nextOffset > next, let transaction = producers.note(batch) {
                aborted.append(transaction)
            }
            try piece.append(batch)
            return true
        }
        if let overlap {
            throw .diverged("its batch at \(overlap) spans the archive's end, \(next)")
        }
        guard piece.end > next else { return nil }

        let end = piece.end
        precondition(end <= offsets.upperBound, "a piece has records that are not committed")
        let (snapshot, bytesLeft) = try usingLog { () throws(LogError) in
            (
                try log.snapshot(of: producers),
                try log.storedBytes(from: end, upTo: offsets.upperBound)
            )
        }
        let name = ObjectName(version: draft.version, token: .random(world.random), kind: .piece)
        let key = keys.key(
            archive: draft.base.archive, partition: log.topicPartition.partition, name)
        let (entry, data) = piece.finish(
            name, key: key, aborted: aborted, producers: snapshot, now: world.clock.wall())
        guard entry.start >= draft.end || entry.start == draft.entries.last?.start ?? entry.start
        else { throw .diverged("its batch at \(entry.start) is not the archive's") }
        var longer = draft
        longer.add(
            entry, aborted: entry.size < sizes.smallPieceBytes ? aborted : [], producers: snapshot,
            logEpochs: listing.epochs)
        return Cut(key: key, data: data, draft: longer, bytesLeft: bytesLeft)
    }

    private func requireSameEpoch(_ draft: ArchiveDraft, _ listing: LogListing) throws(ArchiveError)
    {
        let last = draft.end.advanced(by: -1)
        let own = listing.epochs.epoch(of: last)
        guard own != .none, draft.lastEpoch != .none, own != draft.lastEpoch else { return }
        throw .diverged("offset \(last) has leader epoch \(own) here, and \(draft.lastEpoch) there")
    }

    /// The producers before the batch that reaches `offset`.
    private func producers(at offset: Offset, _ snapshot: Bytes?, _ listing: LogListing)
        throws(ArchiveError) -> ProducerReplay
    {
        let limit = log.configuration.maximumProducers
        if let snapshot, let known = try? ProducerReplay(snapshot: snapshot, limit: limit) {
            return known
        }
        let found = try usingLog { () throws(LogError) in try log.producerSnapshot(atMost: offset) }
        var producers = found.producers
        try forEachBatch(in: min(found.offset, offset)..<offset, listing) { batch in
            _ = producers.note(batch)
            return true
        }
        return producers
    }

    /// Visits checked batches that ascend, until `visit` returns false.
    private func forEachBatch(
        in offsets: Range<Offset>, _ listing: LogListing,
        _ visit: (RecordBatch) throws(ArchiveError) -> Bool
    ) throws(ArchiveError) {
        var (next, checkedEnd, isFirst) = (offsets.lowerBound, Offset.none, true)
        var epochs = listing.epochs[...]
        while next < offsets.upperBound, let region = try region(from: next, offsets.upperBound) {
            var reader = BatchReader(
                region.file, from: region.position, to: region.position + region.count,
                chunkBytes: min(max(pieceBytes, 4096), 1 << 20))
            repeat {
                let batch = try self.batch(in: &reader, at: next)
                let header = batch.header
                guard header.nextOffset > next, isFirst || header.baseOffset >= next,
                    header.nextOffset <= offsets.upperBound
                else { throw damage(at: next, reader, "the offsets do not ascend") }
                while epochs.dropFirst().first.map({ $0.start <= header.baseOffset }) == true {
                    epochs.removeFirst()
                }
                let epoch = epochs.first.flatMap { $0.start <= header.baseOffset ? $0.epoch : nil }
                let isOdd =
                    header.baseOffset != next || epoch ?? .none != header.partitionLeaderEpoch
                if isOdd, header.nextOffset > checkedEnd, next >= listing.start {
                    checkedEnd = try check(from: next)
                }
                guard try visit(batch) else { return }
                reader.pass(batch)
                (next, isFirst) = (header.nextOffset, false)
            } while reader.position < region.position + region.count
        }
    }

    private func region(from offset: Offset, _ bound: Offset) throws(ArchiveError) -> FileRegion? {
        do throws(LogError) {
            return try log.storedRegion(from: offset, upTo: bound)
        } catch {
            if case .corrupt = error { _ = try check(from: offset) }
            throw .log(error)
        }
    }

    private func batch(in reader: inout BatchReader, at offset: Offset) throws(ArchiveError)
        -> RecordBatch
    {
        let found: BatchReader.Found
        do throws(FileError) { found = try reader.peek() } catch { throw .log(.io(error)) }
        switch found {
        case .batch(let batch): return batch
        case .invalid(let reason): throw damage(at: offset, reader, reason)
        case .end: throw damage(at: offset, reader, "the file ends early")
        }
    }

    /// Has the log check a stretch. Returns where that ends.
    private func check(from offset: Offset) throws(ArchiveError) -> Offset {
        let part = try usingLog { () throws(LogError) in
            try log.check(from: offset, byteCount: 1 << 20, isClosedOnly: false)
        }
        switch part {
        case .damaged(let place): throw .damagedLog(place)
        case .sound(let end, _): return end
        case .end: return offset
        }
    }

    /// The log's own description of the damage is the one that a repair needs.
    private func damage(at offset: Offset, _ reader: BatchReader, _ reason: String) -> ArchiveError
    {
        do throws(ArchiveError) { _ = try check(from: offset) } catch {
            if case .damagedLog = error { return error }
        }
        return .log(.corrupt(file: reader.path, position: reader.position, reason: reason))
    }
}
