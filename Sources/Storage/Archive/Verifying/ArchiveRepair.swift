package import ApusLogEngine
internal import ApusObjectStorage
package import ApusPrimitives
package import ApusRecordFormat

/// Stores the next version of an archive, which has the same end and makes up for the losses that a check has found.
///
/// It reads the stray pieces, makes a `RepairPlan`, and has a `RepairWriter` carry that out. Like an upload, it
/// deletes and overwrites nothing, and its owner commits the head. Any method may be called from any thread.
package struct ArchiveRepair: Sendable {
    /// Lost offsets within this range are given up: readers then pass them as if they had been compacted away.
    package var skipped = Offset.zero..<Offset.zero
    /// Nothing is repaired unless the log is known to agree with the archive.
    package var needsLog = false
    /// The repair fails with `busy` once this is false.
    package var isWanted: @Sendable () -> Bool = { true }

    private let findings: ArchiveFindings
    private let log: Log?
    private let topic: String
    private let uploads: ArchiveUploads

    /// What a repair can draw on.
    private struct Sources: Sendable {
        /// The log has all of the archive's records in this range; nil if it is of no use.
        var local: Range<Offset>?
        /// The manifest's, or else those that the log knows.
        var epochs: [LeaderEpochs.Entry] = []
        var runs: [SoundRun] = []
        /// Those of the stray pieces' last batches.
        var seenEpochs: [LeaderEpochs.Entry] = []
    }

    private var head: ArchiveHead { findings.archive.head }
    private var direct: DirectReader { DirectReader(findings.archive, uploads.reader) }

    /// - Parameters:
    ///   - findings: of `ArchiveCheck.run`.
    ///   - log: is used only as far as its leader epochs are the archive's.
    package init(_ findings: ArchiveFindings, log: Log?, topic: String, _ uploads: ArchiveUploads) {
        self.findings = findings
        self.log = log
        self.topic = topic
        self.uploads = uploads
    }

    /// Gives the offsets that a repair cannot bring back. It writes nothing.
    package func plan(then: @escaping ArchiveCompletion<[Range<Offset>]>) {
        gather { then($0.map { plan(from: $0).lost }) }
    }

    /// Gives the head to commit with `ArchiveHead.repaired(by:)`; nil if nothing can be improved.
    package func run(then: @escaping ArchiveCompletion<ArchiveHead?>) {
        gather(then: onSuccess(orElse: then) { write(from: $0, then: then) })
    }

    private func plan(from sources: Sources) -> RepairPlan {
        RepairPlan(
            findings, runs: sources.runs, local: sources.local ?? .zero..<Offset.zero,
            skipped: skipped)
    }

    private func write(from sources: Sources, then: @escaping ArchiveCompletion<ArchiveHead?>) {
        let plan = plan(from: sources)
        guard plan.isChange, !needsLog || sources.local != nil else { return then(.success(nil)) }
        let writer = RepairWriter(
            direct: direct, log: sources.local == nil ? nil : log, topic: topic,
            epochs: findings.epochs ?? completedEpochs(sources), uploads: uploads,
            isWanted: isWanted)
        writer.write(plan.steps) { result in
            var rest = sources
            if case .failure(.damaged(let key, _)) = result {
                rest.runs.removeAll { findings.archive.key($0.piece.name) == key }
            }
            // A stray piece has turned out to be damaged.
            if rest.runs.count < sources.runs.count { return write(from: rest, then: then) }
            then(result.map { $0 })
        }
    }

    // MARK: Sources

    private func gather(then: @escaping ArchiveCompletion<Sources>) {
        let isTaken = uploads.reader.world.background.submit(to: .archiving) {
            do throws(LogError) {
                addStrays(to: try localSources(), then: then)
            } catch {
                then(.failure(.log(error)))
            }
        }
        if !isTaken { then(.failure(.busy)) }
    }

    /// Blocks.
    private func localSources() throws(LogError) -> Sources {
        var sources = Sources(epochs: findings.epochs ?? [])
        guard let log else { return sources }
        let standing = try log.standing(toward: head)
        let listing = try log.listing
        var end = head.end
        if standing == .meets || standing == .lacksEpochs {
            sources.epochs = findings.epochs ?? listing.epochs.filter { $0.start < head.end }
        } else if let archived = findings.epochs {
            end = agreedEnd(of: listing, with: archived)
        } else {
            return sources
        }
        let gap = log.gaps.last { $0.lowerBound < end }
        let start = max(listing.segments[0].base, gap?.upperBound ?? .zero)
        sources.local = min(start, end)..<end
        return sources
    }

    /// Where a log that does not continue the archive ends, or begins to have other records.
    private func agreedEnd(of listing: LogListing, with archived: [LeaderEpochs.Entry]) -> Offset {
        let first = max(listing.start, head.start)
        let borders = [first] + (listing.epochs + archived).map(\.start).filter { $0 > first }
        let differing = borders.filter {
            archived.epoch(of: $0) == .none
                || archived.epoch(of: $0) != listing.epochs.epoch(of: $0)
        }
        return min(differing.min() ?? head.end, listing.end, head.end)
    }

    private func addStrays(to sources: Sources, then: @escaping ArchiveCompletion<Sources>) {
        let isAllLocal = findings.losses.allSatisfy {
            $0.isPiece && sources.local.map($0.offsets.clamped(to:)) == $0.offsets
        }
        if isAllLocal || (needsLog && sources.local == nil) { return then(.success(sources)) }
        let described = Set((findings.pieces + findings.losses.compactMap(\.entry)).map(\.name))
        // The plan has no use for the others.
        let versions = Set(findings.losses.compactMap(\.entry?.version))
        let isAnyWanted = !findings.losses.allSatisfy(\.isNamedPiece)
        let listed = findings.listed
            .filter {
                $0.key.version > 0 && $0.key.version <= head.version && !described.contains($0.key)
            }
            .filter { isAnyWanted || versions.contains($0.key.version) }
            .sorted { $0.value.key < $1.value.key }
        let (found, direct) = (Locked(sources), direct)
        inTurn(listed, then: onSuccess(orElse: then) { addRemains(to: found, then: then) }) {
            piece, done in
            guard isWanted() else { return done(.failure(.busy)) }
            direct.stray(piece.key, listedAs: piece.value) { result in
                done(
                    result.map { stray in
                        guard let stray, belongs(stray, sources.epochs) else { return }
                        let run = SoundRun(
                            piece: stray.entry, offsets: stray.entry.start..<stray.entry.end)
                        found.withLock { sources in
                            sources.runs.append(run)
                            sources.seenEpochs.append(stray.lastEpoch)
                        }
                    })
            }
        }
    }

    private func addRemains(to sources: Locked<Sources>, then: @escaping ArchiveCompletion<Sources>)
    {
        let damaged = findings.losses.filter { $0.isPiece && $0.damage != nil }.compactMap(\.entry)
        let finish: ArchiveCompletion<Void> = { then($0.map { sources.withLock { $0 } }) }
        inTurn(damaged, then: finish) { piece, done in
            guard isWanted() else { return done(.failure(.busy)) }
            direct.soundRuns(of: piece) { result in
                done(result.map { runs in sources.withLock { $0.runs += runs } })
            }
        }
    }

    /// A deposed leader may have stored records that an unclean election has replaced. Two logs with the same
    /// leader epoch at an offset have the same records up to there.
    private func belongs(_ stray: StrayPiece, _ epochs: [LeaderEpochs.Entry]) -> Bool {
        let (end, own) = (stray.entry.end, stray.lastEpoch.epoch)
        let known = end == head.end ? head.lastEpoch : epochs.epoch(of: end.advanced(by: -1))
        return end > head.start && end <= head.end && own <= head.lastEpoch
            && (known == .none || known == own)
    }

    /// Where no log knows them, each epoch begins at the first batch that is seen with it. That may be too late,
    /// which makes no consumer think that the log was truncated.
    private func completedEpochs(_ sources: Sources) -> [LeaderEpochs.Entry] {
        guard head.lastEpoch > .none else { return sources.epochs }
        let firstKnown =
            sources.epochs.first
            ?? LeaderEpochs.Entry(head.lastEpoch, from: head.end.advanced(by: -1))
        let seen = sources.seenEpochs.sorted { $0.start < $1.start }
        let guessed = ([LeaderEpochs.Entry(LeaderEpoch(0), from: head.start)] + seen).filter {
            $0.start < firstKnown.start && $0.epoch <= firstKnown.epoch
        }
        var epochs: [LeaderEpochs.Entry] = []
        for entry in guessed + [firstKnown] + sources.epochs.dropFirst()
        where entry.epoch > epochs.last?.epoch ?? .none {
            while let last = epochs.last, last.start >= entry.start { epochs.removeLast() }
            epochs.append(entry)
        }
        return epochs
    }
}
