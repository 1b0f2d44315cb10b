internal import ApusCoordinatorShards
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusWireProtocol

/// Acquired records, and the batches that hold them.
struct AcquiredBatches: Sendable {
    let loan: ShareLoan
    let region: FileRegion
}

/// Reading and acquiring happen in one hold of the lock, so two fetches never read the same records in vain.
extension SharePartitionDriver {
    /// The most bytes of one partition in a response, unless its first batch is longer. Records that come from
    /// the disk are checked this far ahead.
    private static let longestRead = 1 << 20
    /// Reads in one hold of the lock that may find only offsets to archive.
    private static let readLimit = 4

    /// nil if there is nothing to acquire now. The next waiter is woken when that may have changed.
    ///
    /// - Parameter longestBatch: a first batch that exceeds `maxBytes` is taken up to this length.
    func acquire(
        _ demand: ShareDemand, maxBytes: Int, longestBatch: Int
    ) throws(Refusal) -> AcquiredBatches? {
        var hasMore = false
        defer { if hasMore { waiters.wakeNext() } }
        return try step { (machine, now) throws(Refusal) -> AcquiredBatches? in
            try machine.prepareFetch(at: now)
            for _ in 0..<Self.readLimit {
                guard let read = try read(&machine, maxBytes: maxBytes),
                    let region = read.slice.region, region.count <= max(maxBytes, longestBatch)
                else { return nil }
                let batches = try checkedBatches(of: read, recordCount: demand.maximumRecords)
                let loan = machine.acquire(from: batches.extents, demand, at: now)
                if !loan.ranges.isEmpty {
                    let start = batches.starts[loan.batches.lowerBound]
                    return AcquiredBatches(
                        loan: loan,
                        region: FileRegion(
                            file: region.file, position: region.position + start,
                            count: batches.starts[loan.batches.upperBound] - start))
                }
                if machine.nextOffset == read.slice.startOffset { return nil }
            }
            hasMore = true
            return nil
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
                if error.code == .fencedLeaderEpoch || error.code == .unknownLeaderEpoch {
                    throw Refusal(.notLeaderOrFollower, error.message)
                }
                guard error.code == .offsetOutOfRange else {
                    if error.code == .kafkaStorageError {
                        context.damage.suspect(partition, at: offset)
                    }
                    throw error
                }
                let start = try partition.listOffset(
                    at: -2, .uncommitted, in: epoch, for: BrokerID.none)
                // An offset past the log's end waits for the log to reach it.
                guard let start = start?.offset, start > offset else { return nil }
                machine.logStarts(at: start)
            }
        }
        return nil
    }

    /// The first batches of a slice that hold so many records, as far as they may be sent.
    private func checkedBatches(
        of read: PartitionSlice, recordCount: Int
    ) throws(Refusal) -> SliceBatches {
        let slice = read.slice
        var batches = try SliceBatches(of: read, recordCount: recordCount)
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
private struct SliceBatches {
    private(set) var extents: [BatchExtent] = []
    /// Where in the slice each batch starts, and where the last one ends.
    private(set) var starts = [0]

    var byteCount: Int { starts[extents.count] }

    /// Reads headers until they cover `recordCount` offsets that have something to deliver.
    init(of read: PartitionSlice, recordCount: Int) throws(Refusal) {
        // By producer, the latest first.
        var aborted = Dictionary(grouping: (read.aborted ?? []).reversed(), by: \.producerID)
        var wanted = Int64(recordCount)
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
                let first = max(header.baseOffset, read.slice.startOffset)
                if content == .records, header.lastOffset >= first {
                    wanted -= header.lastOffset.distance(from: first) + 1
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
