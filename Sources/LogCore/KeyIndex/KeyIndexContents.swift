internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// A key index that has been loaded: its runs, and the entries after them. `KeyIndex` holds it under
/// its lock.
///
/// Invariants: from the log's start on the runs' offsets adjoin, oldest first, and `recent` covers
/// `pending.offsets`, which follow them. Only committed records are in it, and of a batch all records or none.
///
/// Throws `LogStoreError` for the log, and `FileError` or `KeyRun.Damage` for its own files.
struct KeyIndexContents: Sendable {
    /// How many runs become one.
    private static let mergeWidth = 4
    /// Merges of more entries are left to housekeeping, which does them without the lock.
    private static let largestInlineMerge = 3 << 20

    private(set) var runs: [KeyRun] = []
    private var recent = RecentKeys()
    /// The summary of the run that `recent` will become.
    private var pending: KeyRun.Summary
    private let truncationCount: Int
    /// Compaction may have moved records without changing `cleanedUpTo`.
    var mayHaveMoved = false

    /// Everything below has been indexed.
    var end: Int64 { pending.offsets.upperBound }

    /// An index that has yet to read the whole log.
    init(of log: Log, _ bounds: LogBounds) {
        pending = KeyRun.Summary(
            secret: KeyHash.Secret(log.context.world.random), offsets: bounds.start..<bounds.start,
            cleanedUpTo: log.cleanedUpTo?.rawValue ?? -1)
        truncationCount = bounds.truncationCount
    }

    // MARK: Loading

    /// Takes the runs that fit the log, and removes all other files of the index, durably.
    init(loading partition: StoreLog) throws {
        let log = partition.log
        let bounds = try partition.bounds
        self.init(of: log, bounds)
        let paths = try Self.paths(in: log)
        var found: [KeyRun] = []
        for path in paths {
            do throws(FileError) {
                if let run = try KeyRun.load(log.context.files.open(path, .read)) {
                    found.append(run)
                }
            } catch {
                if error.isOutOfDescriptors { throw error }
            }
        }
        // A crash during a merge leaves both the result and its sources: the longest comes first.
        found.sort { $0.summary.offsets.upperBound > $1.summary.offsets.upperBound }
        while let run = try found.first(where: { try follows($0) && partition.holds($0, bounds) }) {
            runs.append(run)
            pending = run.summary
            pending.offsets = end..<end
        }
        // A crash may have interrupted a round of compaction.
        mayHaveMoved =
            !runs.isEmpty && !log.wasStoppedCleanly && log.configuration.cleanup.contains(.compact)
        let used = Set(runs.map(\.file.path))
        try Self.removeDurably(paths.filter { !used.contains($0) }, in: log)
    }

    private func follows(_ run: KeyRun) -> Bool {
        if runs.isEmpty { return run.summary.offsets.contains(end) }
        return run.summary.offsets.lowerBound == end && run.summary.secret.low == pending.secret.low
    }

    static func paths(in log: Log) throws(FileError) -> [String] {
        let directory = log.directoryPath
        return try log.context.files.list(directory)
            .filter { $0.hasPrefix(KeyRun.namePrefix) && OwnFileName.isOfLog($0) }
            .map { directory + "/" + $0 }
    }

    static func removeDurably(_ paths: [String], in log: Log) throws {
        if paths.isEmpty { return }
        try log.context.files.removeIfPresent(paths)
        do throws(LogError) {
            try log.context.synchronizeNames(in: log.directoryPath)
        } catch {
            throw LogStoreError(error)
        }
    }

    // MARK: Following the log

    /// Indexes what has been committed since the last call, and forgets what the log has lost.
    ///
    /// - Parameter budget: stops after batches of about this weight.
    /// - Returns: false if the budget ran out.
    @discardableResult
    mutating func catchUp(
        with partition: StoreLog, _ bounds: LogBounds, budget: Int = .max
    ) throws -> Bool {
        var budget = budget
        var buffer: ByteStorage?
        if bounds.truncationCount != truncationCount || end < bounds.start {
            restart(partition.log, bounds)
        }
        while end < bounds.stableEnd {
            if budget <= 0 { return false }
            if let ending = partition.ending { throw ending }
            let limit = KeyIndex.weightLimit(segmentBytes: partition.log.configuration.segmentBytes)
            if recent.weight >= limit { try writeRecent(partition) }
            let before = recent.weight
            do throws(LogStoreError) {
                guard try indexChunk(of: partition, bounds, limit, &buffer) else { break }
            } catch {
                // Retention was faster.
                guard case .offsetOutOfRange(_, let start, _) = error, start > end else {
                    throw error
                }
                restart(partition.log, try partition.bounds)
                continue
            }
            budget -= recent.weight - before
        }
        return true
    }

    private mutating func restart(_ log: Log, _ bounds: LogBounds) {
        remove(runs.indices, in: log)
        self = KeyIndexContents(of: log, bounds)
    }

    /// Indexes the next batches, up to a weight of `limit`. Returns false if there are none.
    private mutating func indexChunk(
        of partition: StoreLog, _ bounds: LogBounds, _ limit: Int, _ buffer: inout ByteStorage?
    ) throws(LogStoreError) -> Bool {
        let before = end
        let found = try partition.calling { () throws(LogError) in
            try partition.log.readCommitted(
                from: Offset(before), upTo: Offset(bounds.stableEnd),
                maxBytes: StoreLog.chunkBytes, withTrust: false)
        }
        guard let region = found.slice.region else { return false }
        let storage =
            buffer.flatMap { $0.capacity >= region.count ? $0 : nil }
            ?? ByteStorage(capacity: region.count)
        buffer = storage
        var batches = RecordBatches(try region.bytes(in: storage))
        let decompressionLimit = partition.log.configuration.decompressionLimit
        repeat {
            let (position, count) = (batches.position, recent.count)
            do throws(BatchError) {
                guard let batch = try batches.next() else { break }
                try batch.validate(from: .log)
                let header = batch.header
                if header.nextOffset.rawValue <= end { break }
                if !header.isVoid(found.aborted) {
                    try index(
                        batch.records(decompressionLimit: decompressionLimit),
                        at: header.compression == .none
                            ? region.position + position + RecordBatchHeader.size : nil)
                }
                recent.weight += RecentKeys.weight(
                    bytes: header.sizeInBytes, records: Int(header.recordCount))
                pending.offsets = pending.offsets.lowerBound..<header.nextOffset.rawValue
                pending.lastBatch = KeyRun.LastBatch(header, at: region.position + position)
            } catch {
                recent.truncate(to: count)
                throw region.failure(error, at: position)
            }
        } while recent.weight < limit
        try region.requireProgress(from: before, to: end)
        return true
    }

    /// - Parameter position: where the records begin in the segment's file; nil if they are compressed.
    private mutating func index(_ batch: Records, at position: Int?) throws(BatchError) {
        var records = batch
        let (content, secret) = (records.content, pending.secret)
        while let place = try records.nextPlace() {
            guard let key = place.key.range else { continue }
            let stored = key.lowerBound..<place.headers.upperBound
            recent.append(
                KeyEntry(
                    key: content.slice(key), secret, offset: place.offset.rawValue,
                    timestamp: place.timestamp.rawValue,
                    stored: position.map { (content.slice(stored), $0 + key.lowerBound) }))
        }
    }

    /// Makes a run of the recent entries, and merges small runs.
    mutating func writeRecent(_ partition: StoreLog) throws {
        if pending.offsets.isEmpty { return }
        let run = try KeyRunWriter.write(pending, limit: recent.count, beside: partition.log) {
            try recent.write(to: &$0)
        }
        runs.append(run)
        recent = RecentKeys()
        pending.offsets = end..<end
        while let sources = dueMerge(limit: Self.largestInlineMerge) {
            let merged = try KeyRunWriter.merge(sources, from: partition.startOffset, in: partition)
            replace(sources, with: merged, in: partition.log)
        }
    }

    // MARK: Replacing runs

    /// Adjacent runs of like size with at most `limit` entries. Merging all such keeps the number of
    /// runs logarithmic.
    func dueMerge(limit: Int = .max) -> [KeyRun]? {
        for first in runs.indices.dropLast(Self.mergeWidth - 1).reversed() {
            let sources = runs[first..<first + Self.mergeWidth]
            if runs[first].level <= runs[sources.endIndex - 1].level,
                sources.reduce(0, { $0 + $1.count }) <= limit
            {
                return Array(sources)
            }
        }
        return nil
    }

    /// Uses `merged` in place of its sources. If one of them has gone meanwhile, it is removed instead.
    mutating func replace(_ sources: [KeyRun], with merged: KeyRun, in log: Log) {
        guard let first = runs.firstIndex(where: { $0 === sources[0] }),
            runs[first...].starts(with: sources, by: ===)
        else {
            try? log.context.files.remove(merged.file.path)
            return
        }
        remove(first..<first + sources.count, in: log)
        runs.insert(merged, at: first)
    }

    /// Removes a damaged run and all after it. The next `catchUp` reads their records again.
    mutating func discard(from run: KeyRun, in log: Log) {
        guard let first = runs.firstIndex(where: { $0 === run }) else { return }
        remove(first..<runs.count, in: log)
        recent = RecentKeys()
        pending.offsets = run.summary.offsets.lowerBound..<run.summary.offsets.lowerBound
    }

    /// Removes the runs whose records have all been deleted.
    mutating func removeRuns(below start: Int64, in log: Log) {
        remove(0..<runs.count { $0.summary.offsets.upperBound <= start }, in: log)
    }

    /// A file that cannot be removed now goes when the index is next loaded.
    private mutating func remove(_ places: Range<Int>, in log: Log) {
        for run in runs[places] { try? log.context.files.remove(run.file.path) }
        runs.removeSubrange(places)
    }

    /// Whether compaction has rewritten segments since they were indexed.
    func isOutdated(in log: Log) -> Bool {
        mayHaveMoved || (log.cleanedUpTo?.rawValue ?? -1) != pending.cleanedUpTo
    }

    // MARK: Searching

    /// The entries with the hash of `key`. Some may be of other keys, or of records that compaction
    /// has removed.
    ///
    /// - Parameter filterBytes: the memory for filters, which the newest runs get.
    func entries(for key: RecordBytes, _ search: KeySearch, filterBytes: Int) throws -> [KeyEntry] {
        let hash = KeyEntry.hash(of: key.bytes, pending.secret)
        var found: [KeyEntry] = []
        if search.limit > 1 { found.reserveCapacity(min(search.limit, 32)) }
        if search.isNewestFirst { recent.collect(hash, search, into: &found) }
        var (spare, room): (ByteStorage?, Int) = (nil, filterBytes)
        for number in runs.indices where found.count < search.limit {
            let run = runs[search.isNewestFirst ? runs.count - 1 - number : number]
            if search.isNewestFirst, filterBytes > 0 {
                room -= run.count
                if room < 0 { run.dropFilter() } else if try !run.mayHold(hash) { continue }
            }
            let buffer = spare ?? ByteStorage(capacity: KeyRun.blockBytes)
            spare = buffer
            try run.collect(hash, search, buffer, into: &found)
        }
        if !search.isNewestFirst { recent.collect(hash, search, into: &found) }
        return found
    }
}

extension StoreLog {
    /// Whether the log still has the last batch that `run` covers, in the same place.
    fileprivate func holds(_ run: KeyRun, _ bounds: LogBounds) throws(LogStoreError) -> Bool {
        let end = run.summary.offsets.upperBound
        guard end <= bounds.stableEnd,
            let region = try? log.read(from: Offset(end - 1), maxBytes: 1, withTrust: false).region
        else { return false }
        let start = FileRegion(
            file: region.file, position: region.position, count: RecordBatchHeader.size)
        let bytes = try start.bytes(in: ByteStorage(capacity: start.count))
        guard let header = try? RecordBatchHeader(reading: bytes) else { return false }
        return header.nextOffset.rawValue == end
            && KeyRun.LastBatch(header, at: region.position) == run.summary.lastBatch
    }
}
