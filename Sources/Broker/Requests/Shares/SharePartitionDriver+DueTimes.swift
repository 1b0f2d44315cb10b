internal import ApusGroupsAndTransactions
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// The batches that were read last for their due times. Several fetches may take records of one batch.
struct ExaminedRecords: Sendable {
    var offsets: Range<Int64> = 0..<0
    var due: [DueRecord] = []
    /// A background thread reads a batch that is too much work for an event loop.
    var isBusy = false

    func covers(_ batch: BatchExtent) -> Bool {
        offsets.contains(batch.first.rawValue) && offsets.contains(batch.last.rawValue)
    }
}

/// Reading due times from the log: before records are lent for the first time, and when a span of them is due.
extension SharePartitionDriver {
    private typealias Scan = (records: [DueRecord], end: Int64)

    /// The bytes that the batches of one read may expand to on an event loop.
    private static let contentOnLoop = 2 << 20

    /// The due records of the batches that have `fresh` offsets. It removes the batches that have to wait.
    func dueRecords(
        in batches: inout SliceBatches, of region: FileRegion, among fresh: () -> [Range<Int64>]
    ) throws(Refusal) -> [DueRecord] {
        guard let low = batches.extents.first?.first, let high = batches.extents.last?.last,
            !partition.lacksQueueHeaders(from: low, through: high, in: epoch)
        else { return [] }
        var fresh = fresh()[...]
        let (extents, starts) = (batches.extents, batches.starts)
        let needed = extents.indices.filter { index in
            while let range = fresh.first, range.upperBound <= extents[index].first.rawValue {
                fresh.removeFirst()
            }
            return extents[index].content == .records
                && fresh.first?.lowerBound ?? .max <= extents[index].last.rawValue
        }
        guard let first = needed.first, let last = needed.last else { return [] }
        let known = examined.withLock { $0 }
        guard let next = (first...last).first(where: { !known.covers(extents[$0]) }) else {
            return known.due
        }
        let lowest = extents[first].first.rawValue
        var due = next > first ? Array(known.due.drop { $0.offset < lowest }) : []
        let bytes = try read(starts[next]..<starts[last + 1], of: region)
        let end = next + (try examine(bytes, contentLimit: Self.contentOnLoop, into: &due))
        if end <= last { batches.keep(bytes: starts[end]) }
        if end == first {
            examineInBackground(bytes.slice(0..<starts[end + 1] - starts[end]), extents[end])
            return []
        }
        let offsets = lowest..<max(extents[end - 1].last.rawValue + 1, lowest)
        examined.withLock { [due] in ($0.offsets, $0.due) = (offsets, due) }
        return due
    }

    private func examineInBackground(_ batch: Bytes, _ extent: BatchExtent) {
        if examined.withLock({ exchange(&$0.isBusy, with: true) }) { return }
        let isAccepted = context.world.background.submit(to: .requests) { [self] in
            var found = ExaminedRecords()
            // A batch that expands even further cannot have been produced with a due time.
            if (try? examine(batch, contentLimit: contentLimit, into: &found.due)) != nil {
                found.offsets = extent.first.rawValue..<extent.last.rawValue + 1
            }
            examined.withLock { [found] in $0 = found }
            if !found.offsets.isEmpty { waiters.wakeNext() }
        }
        if !isAccepted { examined.withLock { $0.isBusy = false } }
    }

    private var contentLimit: Int { context.view.now.settings.maxRequestBytes }

    private func read(_ range: Range<Int>, of region: FileRegion) throws(Refusal) -> Bytes {
        do throws(FileError) {
            return try region.file.read(count: range.count, at: region.position + range.lowerBound)
        } catch {
            throw Refusal(.kafkaStorageError, "\(error)")
        }
    }

    /// Records that cannot be read have no due time, so that members get to see what is wrong with them.
    ///
    /// - Returns: how many of the batches fit the limit.
    private func examine(
        _ bytes: Bytes, contentLimit: Int, into due: inout [DueRecord]
    ) throws(Refusal) -> Int {
        var (batches, count) = (RecordBatches(bytes), 0)
        var decompressor = Decompressor(limit: contentLimit, pool: context.decompression)
        while true {
            let batch: RecordBatch?
            do throws(BatchError) { batch = try batches.next() } catch { throw Refusal(error) }
            guard let batch else { return count }
            do throws(BatchError) {
                let content = try batch.content(by: &decompressor, limit: contentLimit)
                var found: [DueRecord] = []
                try batch.forEachDueTime(in: content, for: key.group.text, of: partition.id.topic) {
                    found.append(DueRecord(offset: $0.rawValue, time: $1))
                }
                due += found
            } catch .compression(.exceedsLimit) {
                return count
            } catch {
                if error.isLibraryFailure { throw Refusal(error) }
            }
            count += 1
        }
    }

    // MARK: Scans

    func scan(_ offsets: ClosedRange<Int64>, readsCommitted: Bool) {
        let isAccepted = context.world.background.submit(to: .requests) { [self] in
            let start = try? logStart()
            let first = max(offsets.lowerBound, start?.rawValue ?? 0)
            var found: Scan = ([], first - 1)
            var failure: Refusal?
            do throws(Refusal) {
                for _ in 0..<Self.readLimit where found.end < offsets.upperBound {
                    try scan(through: offsets.upperBound, readsCommitted, into: &found)
                }
            } catch {
                if found.end < first { failure = error }
            }
            let result: Result<Scan, Refusal> = failure.map { .failure($0) } ?? .success(found)
            advance { machine, now in
                if let start { machine.logStarts(at: start) }
                machine.didScan(result, at: now)
            }
        }
        if !isAccepted {
            advance { $0.didScan(.failure(Refusal(.requestTimedOut, "too busy")), at: $1) }
        }
    }

    /// Makes one read. Whatever it passes without a due record counts as finished, so any doubt throws.
    private func scan(through last: Int64, _ readsCommitted: Bool, into found: inout Scan)
        throws(Refusal)
    {
        let offset = Offset(found.end + 1)
        let read: PartitionSlice
        do throws(Refusal) {
            read = try partition.read(
                from: offset, in: epoch, isolation: readsCommitted ? .committed : .uncommitted,
                maxBytes: Self.longestRead, minOneBatch: true)
        } catch {
            if error.code == .kafkaStorageError { context.damage.suspect(partition, at: offset) }
            guard error.code == .offsetOutOfRange, try isLost(offset) else { throw error }
            found.end = last
            return
        }
        guard let region = read.slice.region else {
            guard !read.isArchived, offset >= read.slice.logEndOffset else {
                throw Refusal(.offsetNotAvailable, "offset \(offset) cannot be read yet")
            }
            found.end = last
            return
        }
        let batches = try SliceBatches(
            of: read, recordCount: Int(last - found.end), among: [offset.rawValue..<last + 1])
        let bytes = try self.read(0..<batches.byteCount, of: region)
        if batches.extents.isEmpty { throw damaged(at: offset) }
        for (index, extent) in batches.extents.enumerated() where found.end < last {
            let batch = bytes.slice(batches.starts[index]..<batches.starts[index + 1])
            do throws(BatchError) {
                try RecordBatch(atFrontOf: batch).validate(from: .log)
            } catch {
                throw damaged(at: extent.first)
            }
            var due: [DueRecord] = []
            if extent.content == .records,
                try examine(batch, contentLimit: contentLimit, into: &due) == 0
            {
                throw Refusal(.messageTooLarge, "the batch at offset \(extent.first) is too large")
            }
            let done = found.end
            found.records += due.filter { $0.offset > done }
            found.end = max(done, extent.last.rawValue)
        }
    }

    /// Whether the log ends before the offset, as it may after an unclean election.
    private func isLost(_ offset: Offset) throws(Refusal) -> Bool {
        guard let start = try logStart() else { return false }
        let read = try partition.read(
            from: start, in: epoch, isolation: .uncommitted, maxBytes: 0, minOneBatch: false)
        return offset >= read.slice.logEndOffset
    }

    private func damaged(at offset: Offset) -> Refusal {
        context.damage.suspect(partition, at: offset)
        return Refusal(.kafkaStorageError, "the batch at offset \(offset) is damaged")
    }
}
