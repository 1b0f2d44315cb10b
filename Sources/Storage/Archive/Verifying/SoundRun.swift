internal import ApusObjectStorage
internal import ApusPrimitives

/// Batches of a piece in which no damage is known.
struct SoundRun: Sendable {
    let piece: ArchiveEntry
    let offsets: Range<Offset>
}

extension DirectReader {
    /// What is left of a damaged piece, from mark to mark of its index. Nothing is left without the footer.
    func soundRuns(of piece: ArchiveEntry, then: @escaping ArchiveCompletion<[SoundRun]>) {
        let finish: ArchiveCompletion<[SoundRun]> = { result in
            then(result.flatMapError { $0.isLoss ? .success([]) : .failure($0) })
        }
        footer(
            of: piece,
            then: onSuccess(orElse: finish) { footer in
                damagedBlocks(of: piece, footer.index) { result in
                    finish(result.map { Self.runs(of: piece, footer.index, avoiding: $0) })
                }
            })
    }

    /// Their positions.
    private func damagedBlocks(
        of piece: ArchiveEntry, _ index: PieceIndex, then: @escaping ArchiveCompletion<Set<Int>>
    ) {
        let (damaged, size) = (Locked(Set<Int>()), Int(piece.size))
        let starts = Array(stride(from: 0, to: size, by: index.blockBytes))
        let finish: ArchiveCompletion<Void> = { then($0.map { damaged.withLock { $0 } }) }
        inTurn(starts, then: finish) { start, done in
            let block = start..<min(start + index.blockBytes, size)
            forEachRange(in: block, of: piece, index, { _ in }) { result in
                guard case .failure(.damaged) = result else { return done(result) }
                damaged.withLock { _ = $0.insert(start) }
                done(.success(()))
            }
        }
    }

    private static func runs(
        of piece: ArchiveEntry, _ index: PieceIndex, avoiding damaged: Set<Int>
    )
        -> [SoundRun]
    {
        var runs: [Range<Offset>] = []
        for (number, mark) in index.marks.enumerated() {
            let next = index.marks[number...].dropFirst().first
            let blocks = stride(
                from: mark.position / index.blockBytes * index.blockBytes,
                to: next?.position ?? Int(piece.size), by: index.blockBytes)
            if blocks.contains(where: damaged.contains) { continue }
            let isJoined = runs.last?.upperBound == mark.offset
            let start = isJoined ? runs.removeLast().lowerBound : mark.offset
            runs.append(start..<(next?.offset ?? piece.end))
        }
        return runs.map { SoundRun(piece: piece, offsets: $0) }
    }
}
