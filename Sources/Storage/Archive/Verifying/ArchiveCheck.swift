internal import ApusObjectStorage
package import ApusPrimitives
internal import ApusRecordFormat

/// Finds the objects that a head needs and that are missing or damaged. It writes nothing.
///
/// It reads the manifest and the pages, and compares the pieces with a listing. A listing may be stale, so a piece
/// that it lacks is asked for. Any other failure of the store fails the check, and never counts as a loss.
///
/// One request is under way at a time. Bound: one range of a piece, and the entries of all pieces.
package struct ArchiveCheck: Sendable {
    /// The pieces that overlap these offsets are downloaded, which finds damage among their batches.
    package var downloaded = Offset.zero..<Offset.zero
    /// The keys of further pieces to download.
    package var suspects: Set<String> = []
    /// From an earlier check. A damaged piece among them stays damaged unless it is downloaded again.
    package var known: [ArchiveLoss] = []
    package var bytesPerSecond: Int64?
    /// The check fails with `busy` once this is false.
    package var isWanted: @Sendable () -> Bool = { true }

    private let archive: PartitionArchive
    /// If set, only the pieces that overlap it are checked, by their footers and up to the first loss.
    private var confirmed: Range<Offset>?

    package init(_ archive: PartitionArchive) { self.archive = archive }

    /// Checks that the store has these offsets now, before a local copy of them is deleted.
    package static func confirm(
        _ offsets: Range<Offset>, in archive: PartitionArchive, known: [ArchiveLoss] = [],
        _ reader: ArchiveReader,
        then: @escaping ArchiveCompletion<ArchiveFindings>
    ) {
        var check = ArchiveCheck(archive)
        (check.confirmed, check.known) = (offsets, known)
        check.run(reader, then: then)
    }

    package func run(_ reader: ArchiveReader, then: @escaping ArchiveCompletion<ArchiveFindings>) {
        let findings = Locked(
            ArchiveFindings(archive: archive, checked: confirmed ?? .zero..<archive.head.nextOffset)
        )
        if archive.head.isEmpty { return then(.success(findings.withLock { $0 })) }
        let direct = DirectReader(archive, reader, bytesPerSecond: bytesPerSecond)
        let finish: ArchiveCompletion<Void> = { then($0.map { findings.withLock { $0 } }) }
        guard confirmed == nil else { return checkManifest(direct, findings, then: finish) }
        reader.store.reduce(prefix: archive.prefix, into: [ObjectName: ObjectPage.Entry]()) {
            listed, entry in
            guard let name = archive.keys.object(ofKey: entry.key)?.name else { return }
            if name.kind == .piece { listed[name] = entry }
        } then: { result in
            switch result {
            case .failure(let error): then(.failure(.store(error)))
            case .success(let listed):
                findings.withLock { $0.listed = listed }
                checkManifest(
                    direct, findings,
                    then: onSuccess(orElse: finish) {
                        inTurn(findings.withLock { $0.losses }, then: finish) {
                            checkFooter(before: $0, direct, findings, then: $1)
                        }
                    })
            }
        }
    }

    /// If a piece has lost its footer, a repair learns from the last sound piece which transactions it has aborted,
    /// or has left open at the archive's end. So that piece counts as sound only if its own footer can be read.
    private func checkFooter(
        before loss: ArchiveLoss, _ direct: DirectReader, _ findings: Locked<ArchiveFindings>,
        then: @escaping ArchiveCompletion<Void>
    ) {
        guard let lost = loss.entry, lost.isPiece,
            let lowest = lost.end == archive.head.end ? archive.head.start : lost.lowestAborted,
            lowest < lost.start
        else { return then(.success(())) }
        let offsets = lowest..<lost.start
        if loss.damage == nil { return findLastFooter(in: offsets, direct, findings, then: then) }
        direct.footer(of: lost) { result in
            guard case .failure(let error) = result else { return then(.success(())) }
            guard error.isLoss else { return then(.failure(error)) }
            findLastFooter(in: offsets, direct, findings, then: then)
        }
    }

    /// Goes back through the pieces that end within the offsets, and records each as a loss until one has a footer.
    private func findLastFooter(
        in offsets: Range<Offset>, _ direct: DirectReader, _ findings: Locked<ArchiveFindings>,
        then: @escaping ArchiveCompletion<Void>
    ) {
        Repetition.run { again in
            guard isWanted() else { return then(.failure(.busy)) }
            let last = findings.withLock {
                $0.pieces.last { $0.end <= offsets.upperBound && !$0.isBlank }
            }
            guard let piece = last, piece.end > offsets.lowerBound else {
                return then(.success(()))
            }
            direct.footer(of: piece) { result in
                guard case .failure(let error) = result else { return then(.success(())) }
                guard case .success = note(error, of: piece, in: findings) else {
                    return then(.failure(error))
                }
                findings.withLock { found in
                    found.pieces.removeAll { $0 == piece }
                    found.losses.sort { $0.offsets.lowerBound < $1.offsets.lowerBound }
                }
                again()
            }
        }
    }

    private func checkManifest(
        _ direct: DirectReader, _ findings: Locked<ArchiveFindings>,
        then: @escaping ArchiveCompletion<Void>
    ) {
        direct.manifest { result in
            findings.withLock { $0.objectCount += 1 }
            switch result {
            case .failure(let error): then(note(error, of: nil, in: findings))
            case .success(let manifest):
                findings.withLock { $0.epochs = manifest.epochs }
                check(manifest.entries, direct, findings, then: then)
            }
        }
    }

    /// The falling levels of pages bound the recursion.
    private func check(
        _ entries: [ArchiveEntry], _ direct: DirectReader, _ findings: Locked<ArchiveFindings>,
        then: @escaping ArchiveCompletion<Void>
    ) {
        let due = entries.filter {
            $0.end > archive.head.start && (confirmed?.overlaps($0.start..<$0.end) ?? true)
        }
        inTurn(due, then: then) { entry, done in
            guard isWanted() else { return done(.failure(.busy)) }
            if confirmed != nil, findings.withLock({ !$0.losses.isEmpty }) {
                return done(.success(()))
            }
            findings.withLock { $0.objectCount += 1 }
            guard entry.isPiece else {
                return direct.entries(of: entry) { result in
                    switch result {
                    case .failure(let error): done(note(error, of: entry, in: findings))
                    case .success(let below): check(below, direct, findings, then: done)
                    }
                }
            }
            check(piece: entry, direct, findings) { result in
                if case .failure(let error) = result {
                    return done(note(error, of: entry, in: findings))
                }
                findings.withLock { $0.pieces.append(entry) }
                done(result)
            }
        }
    }

    private func check(
        piece: ArchiveEntry, _ direct: DirectReader, _ findings: Locked<ArchiveFindings>,
        then: @escaping ArchiveCompletion<Void>
    ) {
        let key = archive.key(piece.name)
        if piece.isPlaceholder { return then(.failure(.store(.missing(key, in: "the archive")))) }
        let isDownloaded = downloaded.overlaps(piece.start..<piece.end) || suspects.contains(key)
        if !isDownloaded {
            if let damage = known.first(where: { $0.entry == piece })?.damage {
                return then(.failure(.damaged(key: key, reason: damage)))
            }
            let size = findings.withLock { $0.listed[piece.name]?.size }
            // No leader can start without the last piece's footer, so that is always read.
            if size == piece.producerRange.upperBound, piece.end < archive.head.end {
                return then(.success(()))
            }
        }
        direct.footer(
            of: piece,
            then: onSuccess(orElse: then) { footer in
                guard isDownloaded else { return then(.success(())) }
                direct.forEachRange(
                    in: 0..<Int(piece.size), of: piece, footer.index,
                    { bytes in findings.withLock { $0.downloadedBytes += Int64(bytes.count) } },
                    then: then)
            })
    }

    /// Records a loss. Any other error is returned.
    ///
    /// - Parameter entry: nil for the manifest.
    private func note(
        _ error: ArchiveError, of entry: ArchiveEntry?, in findings: Locked<ArchiveFindings>
    ) -> Result<Void, ArchiveError> {
        guard error.isLoss else { return .failure(error) }
        let head = archive.head
        let key = archive.key(entry?.name ?? archive.manifestName)
        let damage: String? = if case .damaged(_, let reason) = error { reason } else { nil }
        let loss = ArchiveLoss(
            key: entry?.isPlaceholder == true ? nil : key,
            offsets: max(entry?.start ?? head.start, head.start)..<(entry?.end ?? head.end),
            damage: damage, entry: entry)
        findings.withLock { $0.losses.append(loss) }
        return .success(())
    }
}
