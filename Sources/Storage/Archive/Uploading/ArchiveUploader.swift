package import ApusLogEngine
internal import ApusObjectStorage
package import ApusPrimitives
package import ApusRecordFormat

/// What the uploaders of a process share: the store, the memory for pieces, and the rate.
package final class ArchiveUploads: Sendable {
    package let reader: ArchiveReader
    let transfers: Transfers
    /// Two pieces of this size are in memory at most: one is cut while the other is sent.
    let fullPieceBytes: Int

    /// - Parameter memoryBytes: for the pieces that are being cut or sent. Pieces are smaller if two would not fit.
    package init(_ reader: ArchiveReader, memoryBytes: Int = .max) {
        self.reader = reader
        fullPieceBytes = min(reader.sizes.pieceBytes, max(memoryBytes / 2, 1))
        transfers = Transfers(
            capacity: 2 * fullPieceBytes, clock: reader.world.clock, after: reader.after)
    }

    /// - Parameter bytesPerSecond: nil for no limit.
    package func setRate(bytesPerSecond: Int64?) {
        transfers.setRate(bytesPerSecond: bytesPerSecond)
    }

    package var counts: TransferCounts { transfers.counts }

    /// Under a rate a piece holds a second's worth, so that no upload is a long burst.
    var pieceBytes: Int {
        min(fullPieceBytes, Int(max(transfers.bytesPerSecond ?? .max, 1 << 20)))
    }

    func put(_ key: String, _ data: ObjectData, then: @escaping ArchiveCompletion<Void>) {
        let count = data.count
        transfers.charge(bytes: count)
        reader.store.put(key, data) { [transfers] result in
            transfers.count(bytes: (try? result.get()) == nil ? nil : count)
            then(result.mapError { .store($0) })
        }
    }
}

/// Extends one partition's archive from its log: the driver of an `UploadMachine`.
///
/// It has no timer and commits nothing. Its owner polls it, and commits the heads that it proposes. It never
/// deletes or overwrites an object.
///
/// Every method may be called from any thread, and none blocks. `report` is called on any thread, one call at
/// a time, and may call the uploader.
package final class ArchiveUploader: Sendable {
    private struct State {
        var machine: UploadMachine
        var effects = Queue<UploadMachine.Effect>()
        var isPerforming = false
    }

    private let log: Log
    private let keys: ArchiveKeys
    private let uploads: ArchiveUploads
    private let report: @Sendable (UploadReport) -> Void
    private let state: Guarded<State>

    private var reader: ArchiveReader { uploads.reader }
    private var world: World { reader.world }

    /// - Parameter allowsGaps: false makes it a failure if the log begins above the archive's end.
    package init(
        _ log: Log, keys: ArchiveKeys, _ uploads: ArchiveUploads, allowsGaps: Bool = true,
        report: @escaping @Sendable (UploadReport) -> Void
    ) {
        self.log = log
        self.keys = keys
        self.uploads = uploads
        self.report = report
        // Commits are paced, so smaller pieces must not make each one smaller.
        let pieceLimit = 16 * (uploads.reader.sizes.pieceBytes / uploads.fullPieceBytes)
        let machine = UploadMachine(
            pieceBytes: uploads.fullPieceBytes, pieceLimit: pieceLimit, allowsGaps: allowsGaps)
        state = Guarded(State(machine: machine))
    }

    /// Starts an upload if a piece's worth of records waits, or if any has waited for the interval.
    ///
    /// - Parameters:
    ///   - head: the committed one.
    ///   - bound: the records below it are committed.
    package func poll(_ head: ArchiveHead, upTo bound: Offset, intervalMilliseconds: Int64) {
        step(.polled(head, bound: bound, intervalMilliseconds: intervalMilliseconds))
    }

    /// The last proposal will not be committed.
    package func refuse() { step(.refused) }

    /// A request that is under way goes on, but nothing follows it.
    package func stop() { step(.stopped) }

    /// The bytes that waited at the last poll, since when, and why the last attempt has failed.
    package var backlog: (bytes: Int64, since: Timestamp?, problem: ArchiveError?) {
        let (bytes, since, problem) = state.withLock {
            ($0.machine.waitingBytes, $0.machine.waitingSince, $0.machine.problem)
        }
        let waited = since.map { world.clock.monotonic().milliseconds(since: $0) }
        return (bytes, waited.map { Timestamp(world.clock.wall().rawValue - $0) }, problem)
    }

    private var isStopped: Bool { state.withLock { $0.machine.isStopped } }

    /// One thread performs the effects at a time, in order.
    private func step(_ event: UploadMachine.Event) {
        let now = world.clock.monotonic()
        let isPerformed = state.withLock { state in
            var effects: [UploadMachine.Effect] = []
            state.machine.step(event, now: now, into: &effects)
            for effect in effects { state.effects.append(effect) }
            return exchange(&state.isPerforming, with: true)
        }
        if isPerformed { return }
        while let effect = nextEffect() { perform(effect) }
    }

    private func nextEffect() -> UploadMachine.Effect? {
        state.withLock { state in
            if state.machine.isStopped { state.effects.removeAll() }
            state.isPerforming = !state.effects.isEmpty
            return state.effects.popFirst()
        }
    }

    private func perform(_ effect: UploadMachine.Effect) {
        switch effect {
        case .report(let news): report(news)
        case .measure(let offsets):
            // Not on the lane that cuts, which may be busy for long.
            inBackground(.loading) { [self] () throws(ArchiveError) in
                try usingLog { () throws(LogError) in try measure(offsets) }
            } then: { [self] in
                step(.measured($0))
            }
        case .search(let head):
            inBackground(.loading) { [log] () throws(ArchiveError) in
                try usingLog { () throws(LogError) in try log.listing }
            } then: { [self] result in
                ifSuccessful(result) { listing in
                    ManifestSearch(archive: archive(head), log: listing).run(reader) { [self] in
                        ifSuccessful($0) { step(.searched($0)) }
                    }
                }
            }
        case .load(let head): load(head)
        case .cut(let offsets, let draft): cut(offsets, draft)
        case .publish(let draft, let head): publish(draft, head)
        }
    }

    /// Uploads go on after a last piece that is lost.
    private func load(_ head: ArchiveHead, isLastPieceLost: Bool = false) {
        let query = ArchiveDraft.Query(
            smallPieceBytes: reader.sizes.smallPieceBytes, isLastPieceLost: isLastPieceLost)
        reader.run(query, in: archive(head)) { [self] result in
            if case .failure(let error) = result, error.isLoss, !isLastPieceLost {
                return load(head, isLastPieceLost: true)
            }
            ifSuccessful(result) { step(.loaded($0)) }
        }
    }

    private func archive(_ head: ArchiveHead) -> PartitionArchive {
        PartitionArchive(keys, partition: log.topicPartition.partition, head: head)
    }

    private func ifSuccessful<Value>(_ result: Result<Value, ArchiveError>, _ next: (Value) -> Void)
    {
        switch result {
        case .success(let value): next(value)
        case .failure(let error): step(.failed(error))
        }
    }

    private func inBackground<Value>(
        _ lane: BackgroundLane, _ work: @escaping @Sendable () throws(ArchiveError) -> Value,
        then: @escaping ArchiveCompletion<Value>
    ) {
        let isTaken = world.background.submit(to: lane) { then(Result(catching: work)) }
        if !isTaken { then(.failure(.busy)) }
    }

    private func measure(_ offsets: Range<Offset>) throws(LogError) -> UploadMachine.Measure {
        let stored = try log.firstStoredOffset
        try log.requireNoGap(from: offsets.lowerBound, upTo: offsets.upperBound)
        let (first, bound) = (max(offsets.lowerBound, stored), offsets.upperBound)
        var age: Int64 = 0
        if let region = try log.storedRegion(from: first, upTo: bound),
            let bytes = try? region.file.read(count: RecordBatchHeader.size, at: region.position),
            let time = try? RecordBatchHeader(reading: bytes).maxTimestamp, time > .none
        {
            age = world.clock.wall().rawValue.saturatingSum(-time.rawValue)
        }
        return UploadMachine.Measure(
            offsets: offsets, bytes: try log.storedBytes(from: first, upTo: bound),
            firstStored: stored, age: age)
    }

    private func cut(_ offsets: Range<Offset>, _ draft: ArchiveDraft) {
        let (transfers, sizes, full) = (uploads.transfers, reader.sizes, uploads.fullPieceBytes)
        // Small pieces share the memory of a full one, so that many quiet partitions upload side by side.
        let measured = state.withLock { $0.machine.waitingBytes }
        let room = max(full / 16, Int(clamping: measured.saturatingSum(measured)))
        let weight = min(min(room, full) + sizes.smallPieceBytes, full)
        let finish: ArchiveCompletion<UploadMachine.Event> = { [self] result in
            transfers.finish(weight: weight)
            ifSuccessful(result, step)
        }
        transfers.start(weight: weight) { [self] in
            inBackground(.archiving) { [self] () throws(ArchiveError) -> PieceCutter.Cut? in
                if isStopped { return nil }
                let limit = min(weight, uploads.pieceBytes)
                return try PieceCutter(log: log, keys: keys, sizes: sizes, pieceBytes: limit)
                    .cut(offsets, extending: draft)
            } then: { [self] result in
                guard case .success(let cut?) = result, !isStopped else {
                    return finish(result.map { _ in .cut(nil, bytesLeft: 0) })
                }
                let event = UploadMachine.Event.cut(cut.draft, bytesLeft: cut.bytesLeft)
                uploads.put(cut.key, cut.data, in: keys) { finish($0.map { event }) }
            }
        }
    }

    private func publish(_ draft: ArchiveDraft, _ head: ArchiveHead) {
        let publication = draft.finished(
            in: archive(head), pageEntries: reader.sizes.pageEntries, world.random)
        let objects = Locked(publication.objects[...])
        Repetition.run { [self] again in
            if isStopped { return }
            guard let object = objects.withLock({ $0.popFirst() }) else {
                return step(.published(publication.draft))
            }
            uploads.put(object.key, ObjectData(bytes: object.bytes), in: keys) { [self] in
                ifSuccessful($0) { again() }
            }
        }
    }
}
