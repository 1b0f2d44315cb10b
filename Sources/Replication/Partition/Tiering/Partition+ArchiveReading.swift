internal import ApusArchive
internal import ApusLogEngine
internal import ApusNetworking
package import ApusPrimitives
internal import ApusRecordFormat
package import ApusWireProtocol

/// Reads and lookups below the first offset on the disk. None of them waits for the bucket.
extension Partition {
    /// What the log says about a read of its archive.
    private struct Bounds {
        let head: ArchiveHead?
        let log: Log
        /// No records, with the log's offsets.
        let empty: PartitionSlice
        let localStart: Offset
        let skipsGap: Bool
    }

    /// Whether a read of the offset goes to the bucket.
    package func isArchived(_ offset: Offset) -> Bool {
        guard context.bucket != nil else { return false }
        return withState { state in
            guard state.tier != nil, let start = try? state.log.logStartOffset else { return false }
            return offset < start
        }
    }

    /// As `read`, for an offset that the log does not have. The slice is empty while the records are being
    /// fetched, and the partition's waiters are woken when they are there. nil if the offset is out of range.
    @inline(never) func readArchive(
        from offset: Offset, in epoch: LeaderEpoch, isolation: Isolation, maxBytes: Int,
        minOneBatch: Bool
    ) throws(Refusal) -> PartitionSlice? {
        guard let bucket = context.bucket, let bounds = try bounds(at: offset, in: epoch, isolation)
        else { return nil }
        var found = bounds.empty
        guard let head = bounds.head, offset < head.end,
            let archive = bucket.archive(of: self, head)
        else {
            guard bounds.skipsGap else { return found }
            return try read(
                from: bounds.localStart, in: epoch, isolation: isolation, maxBytes: maxBytes,
                minOneBatch: minOneBatch)
        }
        let isCommitted = isolation == .committed
        let end =
            isCommitted
            ? min(found.highWatermark, found.slice.lastStableOffset) : found.highWatermark
        guard offset < end, maxBytes > 0 || minOneBatch else { return found }
        var request = ArchiveRead(from: offset, maxBytes: maxBytes)
        (request.upTo, request.isCommitted) = (end, isCommitted)
        var slice: ArchiveSlice
        switch bucket.reads.read(request, in: archive, of: self) {
        case .waiting: return found
        case .failed(let error): throw bucket.refusal("read", archiveOf: id, error)
        case .loaded(let loaded): slice = loaded
        }
        if isCommitted {
            let whole: ArchiveSlice?
            do { whole = try slice.addingAborts(of: bounds.log) } catch { throw Refusal(error) }
            guard let whole else {
                // A log that begins above the archive waits for the next head.
                if bounds.localStart > head.end { return found }
                // Markers were evicted since the read began. The newer head has them.
                bucket.reads.forget(offset, isCommitted: true, in: archive, of: self)
                bucket.scope.execute { [self] in wakeAll() }
                return found
            }
            slice = whole
            found.aborted = slice.aborted
        }
        let (records, next) = Self.batches(
            slice.records, below: end, maxBytes: maxBytes, minOneBatch: minOneBatch)
        let hasMore = records.isEmpty ? !slice.records.isEmpty && !minOneBatch : next < end
        return PartitionSlice(
            slice: found.slice.holding(records, from: offset, hasMore: hasMore),
            highWatermark: found.highWatermark, aborted: found.aborted, copy: records,
            isArchived: true)
    }

    private func bounds(
        at offset: Offset, in epoch: LeaderEpoch, _ isolation: Isolation
    ) throws(Refusal) -> Bounds? {
        try withState { (state) throws(Refusal) -> Bounds? in
            guard let tier = state.tier else { return nil }
            try admit(epoch, &state)
            let (log, generation) = (state.log, state.machine.generation)
            do throws(LogError) {
                let committed = try highWatermark(&state)
                let none = try log.read(from: try log.logEndOffset, maxBytes: 0, minOneBatch: false)
                if offset < none.logStartOffset { return nil }
                let standing = try tier.head.map { (head) throws(LogError) in
                    try log.standing(toward: head)
                }
                // The leader may have what this replica lacks. Out of range, the consumer would skip it.
                if standing == .differs { throw .awaitsArchive(id) }
                if offset > none.logEndOffset { return nil }
                if !state.machine.isLeading, offset >= tier.head?.end ?? .zero {
                    throw .awaitsArchive(id)
                }
                let start = try log.logStartOffset
                let empty = PartitionSlice(
                    slice: none.holding(.empty, from: offset, hasMore: false),
                    highWatermark: committed, aborted: isolation == .committed ? [] : nil,
                    isArchived: true)
                return Bounds(
                    head: tier.head, log: log, empty: empty, localStart: start,
                    skipsGap: tier.gapFoundIn == generation && offset < start)
            } catch {
                throw Refusal(error)
            }
        }
    }

    /// The first batches that are within the limits, and the offset after them.
    private static func batches(
        _ records: Bytes, below end: Offset, maxBytes: Int, minOneBatch: Bool
    ) -> (Bytes, next: Offset) {
        var batches = RecordBatches(records)
        var (count, next) = (0, Offset.none)
        while let batch = try? batches.next(), batch.header.lastOffset < end,
            batches.position <= maxBytes || (count == 0 && minOneBatch)
        {
            (count, next) = (batches.position, batch.header.nextOffset)
        }
        return (records.slice(0..<count), next)
    }

    // MARK: Lookups

    /// Whether the result of `listOffset` for this time has to go through `searchArchive`. Ask it afterwards:
    /// whatever was evicted during that search is then in the archive.
    package func mustSearchArchive(at time: Int64) -> Bool {
        guard time >= 0 || time == -3, let head = tier?.head, !head.isEmpty else { return false }
        // A log that has been closed since its search no longer tells where it started.
        return (try? currentLog.logStartOffset).map { head.start < $0 } ?? true
    }

    /// Completes a lookup by time, or of the largest timestamp (-3). `done` is called once, from any thread.
    ///
    /// - Parameter local: what `listOffset` has found on the disk.
    package func searchArchive(
        at time: Int64, _ isolation: Isolation, local: ListedOffset?,
        then done: @escaping @Sendable (Result<ListedOffset?, Refusal>) -> Void
    ) {
        guard let bucket = context.bucket, let head = tier?.head,
            let archive = bucket.archive(of: self, head)
        else { return done(.success(local)) }
        let finish: @Sendable (Result<TimestampedOffset?, ArchiveError>) -> Void = {
            [self] result in
            switch result {
            case .failure(let error):
                done(.failure(bucket.refusal("search", archiveOf: id, error)))
            case .success(let record):
                guard let record, time >= 0 || record.timestamp >= local?.timestamp ?? .none
                else { return done(.success(local)) }
                // Not here: the store's thread must not wait for the partition's lock.
                bucket.scope.execute { [self] in
                    do throws(Refusal) { done(.success(try listed(record, isolation))) } catch {
                        done(.failure(error))
                    }
                }
            }
        }
        if time == -3 { return bucket.reader.maxTimestamp(in: archive, then: finish) }
        // The search of the disk has covered everything from here on.
        let stored = (try? currentLog.logStartOffset) ?? head.end
        bucket.reader.offset(
            forTimestamp: Timestamp(time), below: stored, in: archive, then: finish)
    }
}
