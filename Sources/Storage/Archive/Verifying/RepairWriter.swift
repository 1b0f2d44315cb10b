internal import ApusLogEngine
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusRecordFormat

/// Carries out the steps of a `RepairPlan`, and then stores the pages and the manifest.
///
/// Its pieces share the memory and the rate of all uploads.
struct RepairWriter: Sendable {
    private typealias Piece = (entry: ArchiveEntry, data: ObjectData)
    private typealias Done = ArchiveCompletion<Void>

    private struct Progress: Sendable {
        var entries: [ArchiveEntry] = []
        /// The places of the entries whose records are of unknown age.
        var undated: [Int] = []
        /// The last piece whose footer tells which transactions are open.
        var lastSound: ArchiveEntry?
    }

    private let direct: DirectReader
    private let log: Log?
    private let topic: String
    private let epochs: [LeaderEpochs.Entry]
    private let uploads: ArchiveUploads
    private let isWanted: @Sendable () -> Bool
    private let progress = Locked(Progress())

    private var archive: PartitionArchive { direct.archive }
    private var world: World { uploads.reader.world }
    private var sizes: ArchiveSizes { uploads.reader.sizes }
    private var version: Int64 { archive.head.version.saturatingSum(1) }

    init(
        direct: DirectReader, log: Log?, topic: String, epochs: [LeaderEpochs.Entry],
        uploads: ArchiveUploads, isWanted: @escaping @Sendable () -> Bool
    ) {
        (self.direct, self.log, self.topic) = (direct, log, topic)
        (self.epochs, self.uploads, self.isWanted) = (epochs, uploads, isWanted)
    }

    func write(_ steps: [RepairPlan.Step], then: @escaping ArchiveCompletion<ArchiveHead>) {
        inTurn(steps, then: onSuccess(orElse: then) { publish(then: then) }) { step, done in
            guard isWanted() else { return done(.failure(.busy)) }
            switch step {
            case .keep(let piece): done(.success(add(piece)))
            case .keepLost(let piece): keep(lost: piece, done)
            case .copy(let piece, let offsets): copy(offsets, of: piece, done)
            case .cut(let offsets): cut(offsets, done)
            case .lose(let offsets, let entry): lose(offsets, of: entry, done)
            case .skip(let offsets, let entry): skip(offsets, of: entry, done)
            }
        }
    }

    private func add(_ piece: ArchiveEntry) {
        progress.withLock { progress in
            progress.entries.append(piece)
            if !piece.isPlaceholder, !piece.isBlank { progress.lastSound = piece }
        }
    }

    /// A lost piece becomes `lastSound` only if its footer can be read.
    private func keep(lost piece: ArchiveEntry, _ done: @escaping Done) {
        if piece.isPlaceholder { return done(.success(add(piece))) }
        direct.footer(of: piece) { result in
            guard case .failure(let error) = result else { return done(.success(add(piece))) }
            guard error.isLoss else { return done(.failure(error)) }
            done(.success(add(piece, inPlaceOf: piece)))
        }
    }

    private func publish(then: @escaping ArchiveCompletion<ArchiveHead>) {
        let (head, done) = (archive.head, progress.withLock { $0 })
        var entries = done.entries
        // Retention then drops them together with the records that follow them.
        for place in done.undated.reversed() where place + 1 < entries.count {
            entries[place].ageTime = entries[place + 1].ageTime
            if entries[place].isPlaceholder {
                entries[place].maxTimestamp = entries[place + 1].timestampAge
            }
        }
        guard entries.last?.end == head.end, entries.isAscending
        else { return then(.failure(.diverged("its batches do not end where the pieces do"))) }
        let publication = ArchiveDraft(replacing: head, entries: entries, epochs: epochs)
            .finished(in: archive, pageEntries: sizes.pageEntries, world.random)
        let finish: ArchiveCompletion<Void> = { then($0.map { publication.draft.base }) }
        inTurn(publication.objects, then: finish) {
            uploads.put($0.key, ObjectData(bytes: $0.bytes), in: archive.keys, then: $1)
        }
    }

    // MARK: Pieces with records

    private func cut(_ offsets: Range<Offset>, _ done: @escaping Done) {
        guard let log else { return done(.failure(.diverged("there is no log"))) }
        // The draft carries the producers from one piece to the next.
        let state = Locked((next: offsets.lowerBound, draft: ArchiveDraft(base: archive.head)))
        Repetition.run { again in
            let (next, draft) = state.withLock { $0 }
            guard next < offsets.upperBound else {
                draft.entries.forEach(add)
                return done(.success(()))
            }
            holdingMemory(of: uploads.pieceBytes, then: onSuccess(orElse: done) { again() }) {
                (release) throws(ArchiveError) in
                let cutter = PieceCutter(
                    log: log, keys: archive.keys, sizes: sizes, pieceBytes: uploads.pieceBytes)
                guard let cut = try cutter.cut(next..<offsets.upperBound, extending: draft) else {
                    state.withLock { $0.next = offsets.upperBound }
                    return release(.success(()))
                }
                state.withLock { $0 = (cut.draft.end, cut.draft) }
                uploads.put(cut.key, cut.data, in: archive.keys, then: release)
            }
        }
    }

    private func copy(_ offsets: Range<Offset>, of source: ArchiveEntry, _ done: @escaping Done) {
        holdingMemory(of: 2 * Int(source.size), then: done) { release in
            direct.footer(
                of: source,
                then: onSuccess(orElse: release) { footer in
                    direct.batches(
                        in: offsets, of: source, footer.index,
                        then: onSuccess(orElse: release) { bytes in
                            inBackground(release) { () throws(ArchiveError) in
                                let aborted = aborts(in: offsets, of: source, footer)
                                let piece = try build(
                                    bytes, within: offsets, aborted, footer.producers,
                                    time: source.ageTime)
                                if let piece { add(piece.entry) }
                                store(piece, release)
                            }
                        })
                })
        }
    }

    /// An inferred abort beyond its piece belongs to the piece's last offset.
    private func aborts(in offsets: Range<Offset>, of piece: ArchiveEntry, _ footer: PieceFooter)
        -> [AbortedTransaction]
    {
        footer.aborted.filter { offsets.contains(min($0.lastOffset, piece.end.advanced(by: -1))) }
    }

    /// nil if no batch overlaps the offsets.
    private func build(
        _ bytes: Bytes, within offsets: Range<Offset>, _ aborted: [AbortedTransaction],
        _ producers: Bytes, time: Timestamp
    ) throws(ArchiveError) -> Piece? {
        var batches = RecordBatches(bytes)
        var piece = PieceBuilder(topic: topic, sizes)
        while let batch = try? batches.next(), batch.header.baseOffset < offsets.upperBound {
            let header = batch.header
            if header.nextOffset > offsets.lowerBound, header.baseOffset >= piece.end {
                try piece.append(batch)
            }
        }
        guard piece.size > 0 else { return nil }
        let name = ObjectName(version: version, token: .random(world.random), kind: .piece)
        return piece.finish(
            name, key: archive.key(name), aborted: aborted, producers: producers, now: time)
    }

    private func store(_ piece: Piece?, _ done: @escaping Done) {
        guard let piece else { return done(.success(())) }
        uploads.put(archive.key(piece.entry.name), piece.data, in: archive.keys, then: done)
    }

    /// Runs `work` in the background once there is memory for it. It has to throw, or to call its argument.
    private func holdingMemory(
        of bytes: Int, then: @escaping Done,
        _ work: @escaping @Sendable (_ release: @escaping Done) throws(ArchiveError) -> Void
    ) {
        let release: Done = { result in
            uploads.transfers.finish(weight: bytes)
            then(result)
        }
        uploads.transfers.start(weight: bytes) {
            inBackground(release) { () throws(ArchiveError) in try work(release) }
        }
    }

    private func inBackground(
        _ failed: @escaping Done, _ work: @escaping @Sendable () throws(ArchiveError) -> Void
    ) {
        let isTaken =
            isWanted()
            && world.background.submit(to: .archiving) {
                do throws(ArchiveError) { try work() } catch { failed(.failure(error)) }
            }
        if !isTaken { failed(.failure(.busy)) }
    }

    // MARK: Offsets without records

    private func lose(_ offsets: Range<Offset>, of lost: ArchiveEntry?, _ done: @escaping Done) {
        transactions(
            abortedIn: lost,
            then: onSuccess(orElse: done) { open in
                var entry = ArchiveEntry(
                    placeholderFor: offsets, version: version, time: time(of: lost))
                if let lost { entry.maxTimestamp = lost.timestampAge }
                entry.lowestAborted = open.first?.start
                done(.success(add(entry, inPlaceOf: lost)))
            })
    }

    /// Stores a piece with one empty batch, such as compaction leaves.
    private func skip(_ offsets: Range<Offset>, of lost: ArchiveEntry?, _ done: @escaping Done) {
        let last = offsets.upperBound.advanced(by: -1)
        let first = max(offsets.lowerBound, last.advanced(by: -Int64(Int32.max)))
        let write: @Sendable ([AbortedTransaction], _ own: Bytes?, _ earlier: Bytes) -> Void = {
            aborted, own, earlier in
            inBackground(done) { () throws(ArchiveError) in
                let builder = RecordBatchBuilder(
                    baseOffset: first, leaderEpoch: epochs.epoch(of: last))
                let batch = try? builder.build(lastOffset: last)
                let logged = own == nil ? try producers(at: offsets.upperBound) : nil
                // A transaction that is not known to have ended stays open, so nobody takes it for committed.
                let isAnyOpen = !ProducerSnapshot.openTransactions(in: earlier).isEmpty
                let snapshot = own ?? logged ?? (isAnyOpen ? earlier : ProducerSnapshot.empty)
                let piece = try build(
                    batch ?? .empty, within: offsets, aborted, snapshot, time: time(of: lost))
                if let piece { add(piece.entry, inPlaceOf: lost) }
                store(piece, done)
            }
        }
        sections(
            for: first..<offsets.upperBound, of: lost,
            then: onSuccess(orElse: done) { found in
                lastProducers(
                    then: onSuccess(orElse: done) { write(found.aborted, found.producers, $0) })
            })
    }

    /// The aborts and the producers of a skipped range: the lost piece's own, if its footer can be read.
    private func sections(
        for offsets: Range<Offset>, of lost: ArchiveEntry?,
        then: @escaping ArchiveCompletion<(aborted: [AbortedTransaction], producers: Bytes?)>
    ) {
        let infer: @Sendable () -> Void = {
            transactions(
                abortedIn: lost,
                then: onSuccess(orElse: then) { open in
                    // Each marker needs an offset of its own. One beyond the piece hides nothing there, because a
                    // read ignores the aborts of earlier pieces.
                    let markers = offsets.lowerBound.rawValue..<Int64.max
                    let aborted = zip(markers, open).map { marker, one in
                        AbortedTransaction(
                            producerID: one.producer, firstOffset: one.start,
                            lastOffset: Offset(marker), lastStableOffset: open[0].start)
                    }
                    then(.success((aborted, nil)))
                })
        }
        guard let lost, lost.isPiece, !lost.isPlaceholder else { return infer() }
        direct.footer(of: lost) { result in
            switch result {
            case .failure(let error): if error.isLoss { infer() } else { then(.failure(error)) }
            case .success(let footer):
                then(.success((aborts(in: offsets, of: lost, footer), footer.producers)))
            }
        }
    }

    private func time(of lost: ArchiveEntry?) -> Timestamp {
        lost?.ageTime ?? max(world.clock.wall(), Timestamp(0))
    }

    private func add(_ entry: ArchiveEntry, inPlaceOf lost: ArchiveEntry?) {
        progress.withLock { progress in
            if lost?.isPiece != true { progress.undated.append(progress.entries.count) }
            progress.entries.append(entry)
        }
    }

    /// The transactions that have readable records, and whose abort markers may be among the lost ones. Readers of
    /// committed records must not get those records.
    private func transactions(
        abortedIn lost: ArchiveEntry?,
        then: @escaping ArchiveCompletion<[(producer: ProducerID, start: Offset)]>
    ) {
        let lowest: Offset? = if let lost { lost.lowestAborted } else { .zero }
        guard let lowest, let before = progress.withLock({ $0.lastSound }) else {
            return then(.success([]))
        }
        lastProducers { result in
            let open = result.map { ProducerSnapshot.openTransactions(in: $0) }
            then(open.map { $0.filter { $0.start >= lowest && $0.start < before.end } })
        }
    }

    /// Those at the end of `lastSound`; none if they cannot be read.
    private func lastProducers(then: @escaping ArchiveCompletion<Bytes>) {
        guard let before = progress.withLock({ $0.lastSound }) else {
            return then(.success(ProducerSnapshot.empty))
        }
        direct.footer(of: before) { result in
            then(
                result.map(\.producers)
                    .flatMapError { $0.isLoss ? .success(ProducerSnapshot.empty) : .failure($0) })
        }
    }

    /// nil unless the log knows them.
    private func producers(at offset: Offset) throws(ArchiveError) -> Bytes? {
        try usingLog { () throws(LogError) -> Bytes? in
            guard let log else { return nil }
            let found = try log.producerSnapshot(atMost: offset)
            return found.offset == offset ? try log.snapshot(of: found.producers) : nil
        }
    }
}
