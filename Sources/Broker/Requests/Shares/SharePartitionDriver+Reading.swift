internal import ApusGroupsAndTransactions
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusWireProtocol

/// Acquired records, and the batches that hold them.
struct AcquiredBatches: Sendable {
    let loan: ShareLoan
    let payload: Payload

    /// - Parameter pieces: of the log. A single one is sent from its file.
    fileprivate init(_ loan: ShareLoan, _ pieces: [FileRegion]) throws(FileError) {
        self.loan = loan
        if pieces.count == 1 {
            payload = .file(pieces[0])
            return
        }
        var writer = ByteWriter()
        for piece in pieces {
            writer.write(raw: try piece.file.read(count: piece.count, at: piece.position))
        }
        payload = .bytes(writer.finish())
    }
}

/// Reading and acquiring happen in one hold of the lock, so two fetches never read the same records in vain.
extension SharePartitionDriver {
    /// The most bytes of one partition in a response, unless its first batch is longer. Records that come from
    /// the disk are checked this far ahead.
    static let longestRead = 1 << 20
    /// Reads in one hold of the lock that may find only offsets to archive or to defer.
    static let readLimit = 4
    /// The records that a read covers at least, after one that had none to lend.
    private static let recordsToPass = 2000

    /// nil if there is nothing to acquire now. The next waiter is woken when that may have changed.
    ///
    /// - Parameter longestBatch: a first batch that exceeds `maxBytes` is taken up to this length.
    func acquire(
        _ demand: ShareDemand, maxBytes: Int, longestBatch: Int
    ) throws(Refusal) -> AcquiredBatches? {
        var hasMore = false
        defer { if hasMore { waiters.wakeNext() } }
        let acquired = try step { (machine, now) throws(Refusal) -> (ShareLoan, [FileRegion])? in
            try machine.prepareFetch(at: now)
            endDeletedRecords(of: &machine)
            for attempt in 0..<Self.readLimit {
                guard let read = try read(&machine, maxBytes: maxBytes),
                    let region = read.slice.region, region.count <= max(maxBytes, longestBatch)
                else { return nil }
                var batches = try checkedBatches(
                    of: read,
                    recordCount: max(demand.maximumRecords, attempt > 0 ? Self.recordsToPass : 0),
                    among: machine.availableOffsets)
                let due = try dueRecords(in: &batches, of: region) { machine.freshOffsets }
                let loan = machine.acquire(from: batches.extents, dueRecords: due, demand, at: now)
                if !loan.ranges.isEmpty {
                    let pieces = loan.batches.map { positions in
                        let start = batches.starts[positions.lowerBound]
                        return FileRegion(
                            file: region.file, position: region.position + start,
                            count: batches.starts[positions.upperBound] - start)
                    }
                    return (loan, pieces)
                }
                if machine.nextOffset == read.slice.startOffset { return nil }
            }
            hasMore = true
            return nil
        }
        guard let (loan, pieces) = acquired else { return nil }
        do throws(FileError) { return try AcquiredBatches(loan, pieces) } catch {
            throw Refusal(.kafkaStorageError, "\(error)")
        }
    }

    /// What counts towards a fetch's `MinBytes`; nil if waiting would not add to it.
    func availableBytes(upTo maxBytes: Int) -> Int? {
        try? step { (machine, now) throws(Refusal) -> Int? in
            try machine.prepareFetch(at: now)
            guard let slice = try read(&machine, maxBytes: maxBytes)?.slice else { return 0 }
            return slice.isTruncatedByLimit ? nil : slice.count
        }
    }

    /// Reads from the machine's next offset, after moving that up to the log's start.
    private func read(_ machine: inout SharePartition, maxBytes: Int) throws(Refusal)
        -> PartitionSlice?
    {
        while let offset = machine.nextOffset {
            do throws(Refusal) {
                return try partition.read(
                    from: offset, in: epoch,
                    isolation: machine.settings.readsCommitted ? .committed : .uncommitted,
                    maxBytes: min(maxBytes, Self.longestRead), minOneBatch: true)
            } catch {
                // The replica is ahead of the view. An error would make members give up their locks, and
                // the next view wakes the fetch.
                if error.code == .fencedLeaderEpoch, continuingEpoch(in: context.view.now) != nil {
                    return nil
                }
                if error.code == .fencedLeaderEpoch || error.code == .unknownLeaderEpoch {
                    throw Refusal(.notLeaderOrFollower, error.message)
                }
                // The fetch is woken when the bucket is tried again. An error would end it at once.
                if error.code == .kafkaStorageError, partition.isArchived(offset) { return nil }
                guard error.code == .offsetOutOfRange else {
                    if error.code == .kafkaStorageError {
                        context.damage.suspect(partition, at: offset)
                    }
                    throw error
                }
                // An offset past the log's end waits for the log to reach it.
                guard let start = try logStart(), start > offset else { return nil }
                machine.logStarts(at: start)
            }
        }
        return nil
    }

    /// No fetch comes to records that wait or are kept, so none would find that they are deleted.
    func endDeletedRecords(of machine: inout SharePartition) {
        if machine.holdsRecords, let start = try? logStart() { machine.logStarts(at: start) }
    }

    func logStart() throws(Refusal) -> Offset? {
        try partition.listOffset(at: -2, .uncommitted, in: epoch, for: BrokerID.none)?.offset
    }

    /// The first batches of a slice that hold so many `available` records, as far as they may be sent.
    private func checkedBatches(
        of read: PartitionSlice, recordCount: Int, among available: [Range<Int64>]
    ) throws(Refusal) -> SliceBatches {
        let slice = read.slice
        var batches = try SliceBatches(of: read, recordCount: recordCount, among: available)
        // If a check is needed, it covers the whole slice, and so the next fetches too.
        let isTrusted = batches.byteCount > 0 && batches.byteCount <= slice.trust.byteCount
        switch context.checks.verdict(
            on: isTrusted ? slice.prefix(batches.byteCount) : slice, of: partition)
        {
        case .send where batches.byteCount == 0:
            context.damage.suspect(partition, at: slice.startOffset)
            throw Refusal(.kafkaStorageError, "the batch at offset \(slice.startOffset) is damaged")
        case .send: break
        case .checking: batches.keep(bytes: 0)
        case .sendOnly(let count): batches.keep(bytes: count)
        case .refuse(let refusal): throw refusal
        }
        return batches
    }
}

/// The batches at the start of a slice.
struct SliceBatches {
    private(set) var extents: [BatchExtent] = []
    /// Where in the slice each batch starts, and where the last one ends.
    private(set) var starts = [0]

    var byteCount: Int { starts[extents.count] }

    /// Reads headers until they cover `recordCount` available offsets that have something to deliver.
    init(of read: PartitionSlice, recordCount: Int, among available: [Range<Int64>]) throws(Refusal)
    {
        // By producer, the latest first.
        var aborted = Dictionary(grouping: (read.aborted ?? []).reversed(), by: \.producerID)
        var (wanted, available) = (Int64(recordCount), available[...])
        do throws(LogError) {
            try read.slice.forEachHeader { header in
                var content = BatchExtent.Content.records
                if header.attributes.isControl || header.recordCount == 0 {
                    content = .nothing
                } else if header.attributes.isTransactional, !aborted.isEmpty {
                    let (id, offset) = (header.producerID, header.baseOffset)
                    while let last = aborted[id]?.last, last.lastOffset < offset {
                        aborted[id]?.removeLast()
                    }
                    if let next = aborted[id]?.last, next.firstOffset <= offset {
                        content = .aborted
                    }
                }
                starts.append(byteCount + header.sizeInBytes)
                extents.append(
                    BatchExtent(first: header.baseOffset, last: header.lastOffset, content: content)
                )
                let (first, last) = (header.baseOffset.rawValue, header.lastOffset.rawValue)
                while let range = available.first, range.lowerBound <= last {
                    if content == .records {
                        wanted -= max(
                            0, min(range.upperBound - 1, last) - max(range.lowerBound, first) + 1)
                    }
                    if range.upperBound - 1 > last { break }
                    available.removeFirst()
                }
                return wanted > 0
            }
        } catch {
            throw Refusal(error)
        }
    }

    mutating func keep(bytes: Int) {
        while byteCount > bytes { extents.removeLast() }
    }
}
