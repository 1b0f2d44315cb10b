internal import ApusPrimitives
internal import ApusRecordFormat

/// One round of compaction on one log, which keeps the newest record of each key.
///
/// It first reads the dirty part, and puts each key's newest offset in a map. It then copies the segments up
/// to the map's end, in groups, without the records that have a newer one. Appends, reads and flushes go on
/// meanwhile. If segments are truncated or deleted, the round stops at its next step.
///
/// Offsets never change. These batches stay, if necessary without records:
/// - The last of each group. The result then ends where its originals ended, so recovery knows which those
///   were, and the log has no gap between segments.
/// - The first of each leader epoch, from which a follower learns where that epoch starts.
/// - The last of each producer (`LastBatch`).
///
/// The log is synced before the round, and its checkpoints are raised to the end of the range. So no record
/// is removed for one that a power cut could lose, and no start replays from before a removed marker.
/// The log start offset is made durable too, because the map leaves out the records below it.
///
/// Each group goes through these steps. `S` is a sync of the directory. After a crash, `PartitionFiles`
/// finishes or undoes them.
///
/// | step | after a crash |
/// |---|---|
/// | 1. write and sync the `.cleaned` files; remove the snapshots below the group's end; S | they are removed, and the originals stay |
/// | 2. rename each `.cleaned` to `.swap`, the `.log` last; S | if a `.cleaned` is left, both kinds are removed, and the originals stay |
/// | 3. rename the originals to `.deleted`; S | the result stays, and the originals that start inside it are removed |
/// | 4. rename `.log.swap` to `.log`; S | the same; no index has its final name yet, so none is taken for an original's |
/// | 5. rename the indexes; S | they are renamed |
/// | 6. write the cleaner offset to its checkpoint | the next round repeats the work |
///
/// A group of one segment that has not changed is not swapped.
struct CleaningRound {
    let log: Log
    let configuration: LogConfiguration
    let range: CleaningRange
    /// The cleanable segments, starting with the log's first.
    let segments: [CleanableSegment]
    /// The aborted transactions that have data in `segments`.
    let aborted: [AbortedTransaction]
    /// The last batch of each producer that the round has not reached yet. They were read before the
    /// log was synced, because later batches could still be lost.
    private var lastBatches: [ProducerID: LastBatch]
    /// The log's count of truncations when the round began.
    let truncationCount: Int
    let resources: CleaningResources
    let now: ClusterTime
    private(set) var report: CleaningReport
    /// The newest epoch copied so far. It starts at 0, because no follower asks where epoch 0 starts.
    private var leaderEpoch = LeaderEpoch(0)

    init(
        _ log: Log, _ contents: inout LogContents, _ configuration: LogConfiguration,
        _ range: CleaningRange, _ lastBatches: [ProducerID: LastBatch],
        _ resources: CleaningResources, now: ClusterTime
    ) throws(LogError) {
        self.log = log
        self.lastBatches = lastBatches
        self.configuration = configuration
        self.range = range
        self.resources = resources
        self.now = now
        segments = try contents.cleanableSegments(upTo: range.end)
        aborted = try contents.abortedTransactions(from: .zero, upTo: range.end)
        truncationCount = contents.truncationCount
        report = CleaningReport(partition: log.topicPartition, firstDirty: range.firstDirty)
    }

    private var files: any FileSystem { log.context.files }
    private var pace: CleaningPace { CleaningPace(log: log, resources: resources) }
    private var cleaner: LogCleaner { LogCleaner(log) }

    /// What the round will read, as progress counts it.
    var bytesToRead: Int { segments.reduce(range.dirtyBytes) { $0 + $1.size } }

    mutating func run() throws(LogError) -> CleaningReport {
        let begin = log.context.world.clock.monotonic()
        let map = try fillMap()
        report.keys = map.count
        report.mapUsage = map.usage
        report.end = map.end
        var rules = CleaningRules(
            map: map, now: now,
            deleteRetentionMilliseconds: configuration.deleteRetentionMilliseconds,
            // Asked after the range was found, so a replica that is in sync now has all of it.
            hasLaggingReplica: resources.hasLaggingReplica(log.topicPartition),
            decompressionLimit: configuration.decompressionLimit)
        var trail = TransactionTrail(aborted: aborted)
        let groups = SegmentGroups.divide(
            segments.filter { $0.baseOffset < map.end },
            maxBytes: min(configuration.segmentBytes, Int(Int32.max)),
            maxIndexBytes: configuration.segmentIndexBytes)
        for group in groups { try clean(group, &rules, &trail) }
        report.recordsWithoutKey = rules.keylessCount
        report.milliseconds = log.context.world.clock.monotonic().milliseconds(since: begin)
        return report
    }

    // MARK: The map

    private mutating func fillMap() throws(LogError) -> OffsetMap {
        var map = OffsetMap(
            bytes: resources.mapBytes,
            expecting: Int(clamping: range.end.distance(from: range.firstDirty)),
            loadFactor: resources.mapLoadFactor, secret: KeyHash.Secret(log.context.world.random))
        map.end = range.end
        var trail = TransactionTrail(aborted: aborted.filter { $0.lastOffset >= range.firstDirty })
        for segment in segments where segment.end > range.firstDirty && segment.size > 0 {
            var reader = try reader(of: segment, at: range.firstDirty)
            while let batch = try reader.next() {
                report.mapBytesRead += batch.header.sizeInBytes
                if let refused = try put(batch, &map, &trail) {
                    report.isMapFull = true
                    map.end = refused
                    return map
                }
            }
        }
        return map
    }

    /// Returns the offset of the first record that did not fit in the map.
    private func put(
        _ batch: RecordBatch, _ map: inout OffsetMap, _ trail: inout TransactionTrail
    ) throws(LogError) -> Offset? {
        if batch.header.attributes.isControl {
            _ = trail.note(batch.header, try control(of: batch))
            return nil
        }
        if trail.isAborted(batch.header) { return nil }
        return try opening(batch) { () throws(BatchError) in
            var records = try batch.records(decompressionLimit: configuration.decompressionLimit)
            while let record = try records.next() {
                guard let key = record.key, record.offset >= range.firstDirty else { continue }
                if !map.put(key, record.offset) { return record.offset }
            }
            return nil
        }
    }

    // MARK: The copy

    private mutating func clean(
        _ group: ArraySlice<CleanableSegment>, _ rules: inout CleaningRules,
        _ trail: inout TransactionTrail
    ) throws(LogError) {
        var cleaned = try cleaner.createCleanedSegment(
            of: group, truncationCount: truncationCount, isTransactional: !aborted.isEmpty,
            configuration)
        do throws(LogError) {
            let isChanged = try copy(group, into: &cleaned, &rules, &trail)
            report.segmentsRead += group.count
            report.segmentsWritten += 1
            report.bytesKept += cleaned.segment.size
            guard isChanged || group.count > 1 else { return try cleaner.discard(cleaned) }
            try log.context.writing { () throws(FileError) in try cleaned.finish(files) }
            try cleaner.replace(
                group, with: cleaned, truncationCount: truncationCount, configuration)
        } catch {
            // If the log is closed or offline, the next opening removes the files.
            try? cleaner.discard(cleaned)
            throw error
        }
    }

    /// Copies the batches of a group that stay. Returns whether anything has changed.
    private mutating func copy(
        _ group: ArraySlice<CleanableSegment>, into cleaned: inout CleanedSegment,
        _ rules: inout CleaningRules, _ trail: inout TransactionTrail
    ) throws(LogError) -> Bool {
        let last = group.last { $0.size > 0 }
        var isChanged = false
        for segment in group where segment.size > 0 {
            var reader = try reader(of: segment, at: nil)
            while let batch = try reader.next() {
                let header = batch.header
                let isLastOfProducer =
                    header.hasProducerID && lastBatches[header.producerID]?.isThis(header) == true
                if isLastOfProducer { lastBatches[header.producerID] = nil }
                let isLastOfGroup = reader.isAtEnd && segment == last
                let isFirstOfEpoch = header.partitionLeaderEpoch > leaderEpoch
                if isFirstOfEpoch { leaderEpoch = header.partitionLeaderEpoch }
                let (fate, aborted) = try validate(
                    batch, mustStay: isLastOfProducer || isLastOfGroup || isFirstOfEpoch, &rules,
                    &trail)
                if fate != .keep { isChanged = true }
                try execute(fate, batch, &cleaned)
                if let aborted {
                    try log.context.writing { () throws(FileError) in
                        try cleaned.append(aborted, files)
                    }
                }
            }
        }
        try write(&cleaned)
        return isChanged
    }

    /// Decides what happens to a batch. For an abort marker, it also returns the transaction if the
    /// index still needs it.
    private func validate(
        _ batch: RecordBatch, mustStay: Bool, _ rules: inout CleaningRules,
        _ trail: inout TransactionTrail
    ) throws(LogError) -> (fate: BatchFate, aborted: AbortedTransaction?) {
        guard batch.header.attributes.isControl else {
            let isAborted = trail.isAborted(batch.header)
            let fate = try opening(batch) { () throws(BatchError) in
                try rules.fate(ofData: batch, isAborted: isAborted, mustStay: mustStay)
            }
            return (fate, nil)
        }
        let marker = trail.note(batch.header, try control(of: batch))
        let fate = try opening(batch) { () throws(BatchError) in
            try rules.fate(ofControl: batch, isSpent: marker == .spent, mustStay: mustStay)
        }
        guard case .needed(let aborted?) = marker else { return (fate, nil) }
        return (fate, aborted)
    }

    private mutating func execute(
        _ fate: BatchFate, _ batch: RecordBatch, _ cleaned: inout CleanedSegment
    ) throws(LogError) {
        report.bytesRead += batch.header.sizeInBytes
        report.recordsRead += Int(batch.header.recordCount)
        let kept: RecordBatch
        switch fate {
        case .drop: return
        case .keep: kept = batch
        case .empty: kept = try rewrite(batch, keeping: [], horizon: nil)
        case .rewrite(let records, let horizon):
            kept = try rewrite(batch, keeping: records, horizon: horizon)
        }
        report.recordsKept += Int(kept.header.recordCount)
        try log.context.writing { () throws(FileError) in try cleaned.append(kept, files) }
        if cleaned.bytesWaiting >= resources.bufferBytes { try write(&cleaned) }
    }

    private func rewrite(
        _ batch: RecordBatch, keeping records: [Record], horizon: Timestamp?
    ) throws(LogError) -> RecordBatch {
        try opening(batch) { () throws(BatchError) in
            try RecordBatch(atFrontOf: batch.rewritten(keeping: records, horizon: horizon))
        }
    }

    private func write(_ cleaned: inout CleanedSegment) throws(LogError) {
        let bytes = cleaned.bytesWaiting
        try log.context.writing { () throws(FileError) in try cleaned.write(files) }
        try pace.passed(bytes)
    }

    // MARK: Both

    private func reader(
        of segment: CleanableSegment, at offset: Offset?
    ) throws(LogError) -> CleanerInput {
        let (file, position) = try log.withContents { (contents, _) throws(LogError) in
            try contents.open(segment, at: offset, truncationCount: truncationCount)
        }
        return CleanerInput(file, of: segment, from: position, pace)
    }

    private func control(of batch: RecordBatch) throws(LogError) -> ControlRecord? {
        try opening(batch) { () throws(BatchError) -> ControlRecord? in
            var records = try batch.records(decompressionLimit: configuration.decompressionLimit)
            guard let record = try records.next() else { return nil }
            do throws(DecodeError) { return try ControlRecord(record) } catch {
                throw .record(index: 0, error)
            }
        }
    }

    /// Runs `body`, which decodes a batch, and reports damage with the batch's offset.
    private func opening<Result>(
        _ batch: RecordBatch, _ body: () throws(BatchError) -> Result
    ) throws(LogError) -> Result {
        do throws(BatchError) { return try body() } catch {
            if error.isLibraryFailure { throw .invalidBatch(error) }
            throw .corrupt(
                file: "log \(log.topicPartition)", position: 0,
                reason: "batch at offset \(batch.header.baseOffset): \(error)")
        }
    }
}
