internal import ApusLogEngine
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusRecordFormat

/// The three sections after a piece's batches.
struct PieceFooter: Sendable {
    let index: PieceIndex
    let aborted: [AbortedTransaction]
    let producers: Bytes

    /// - Parameter bytes: from the end of the batches to the end of the object.
    init(_ bytes: Bytes, of piece: ArchiveEntry, key: String) throws(ArchiveError) {
        let ends = [piece.indexRange, piece.abortRange, piece.producerRange].map {
            $0.upperBound - Int(piece.size)
        }
        guard bytes.count == ends[2] else { throw .damaged(key: key, reason: "it ends early") }
        index = try PieceIndex(sealed: bytes.slice(0..<ends[0]), of: piece, key: key)
        aborted = try [AbortedTransaction](
            sealed: bytes.slice(ends[0]..<ends[1]), of: piece, key: key)
        producers = try ArchiveSeal.open(bytes.slice(ends[1]..<ends[2]), as: .producers, key: key)
    }
}

/// Reads one partition's objects from the store itself, because a cache would hide their loss.
///
/// Bytes may be spoiled on their way, so an object counts as damaged only if several reads agree.
struct DirectReader: Sendable {
    private static let attempts = 4

    let archive: PartitionArchive
    private let reader: ArchiveReader
    private let transfers: Transfers

    init(_ archive: PartitionArchive, _ reader: ArchiveReader, bytesPerSecond: Int64? = nil) {
        self.archive = archive
        self.reader = reader
        transfers = Transfers(capacity: 1, clock: reader.world.clock, after: reader.after)
        transfers.setRate(bytesPerSecond: bytesPerSecond)
    }

    func read<Value: Sendable>(
        _ name: ObjectName, _ range: Range<Int>, then: @escaping ArchiveCompletion<Value>,
        decode: @escaping @Sendable (Bytes, _ key: String) throws(ArchiveError) -> Value
    ) {
        let (key, left) = (archive.key(name), Locked(Self.attempts))
        Repetition.run { again in
            transfers.start(weight: 1) {
                reader.store.get(key, range: range) { response in
                    transfers.charge(bytes: (try? response.get().count) ?? 0)
                    transfers.finish(weight: 1)
                    let result = Result { () throws(ArchiveError) -> Value in
                        try decode(
                            try response.mapError { ArchiveError.store($0) }.get().bytes, key)
                    }
                    switch result {
                    case .success: return then(result)
                    case .failure(.store(let error)) where error.kind != .unavailable:
                        return then(result)
                    case .failure: break
                    }
                    let isLast = left.withLock { count in
                        count -= 1
                        return count == 0
                    }
                    if isLast { then(result) } else { again() }
                }
            }
        }
    }

    func manifest(then: @escaping ArchiveCompletion<Manifest>) {
        let end = archive.head.end
        read(archive.manifestName, 0..<Manifest.sizeLimit, then: then) {
            (bytes, key) throws(ArchiveError) in
            let manifest = try Manifest(sealed: bytes, key: key)
            guard manifest.end == end else {
                throw .damaged(key: key, reason: "it ends at \(manifest.end), not at \(end)")
            }
            return manifest
        }
    }

    func entries(of page: ArchiveEntry, then: @escaping ArchiveCompletion<[ArchiveEntry]>) {
        read(page.name, page.indexRange, then: then) { (bytes, key) throws(ArchiveError) in
            try [ArchiveEntry](page: bytes, of: page, key: key)
        }
    }

    func footer(of piece: ArchiveEntry, then: @escaping ArchiveCompletion<PieceFooter>) {
        read(piece.name, Int(piece.size)..<piece.producerRange.upperBound, then: then) {
            (bytes, key) throws(ArchiveError) in try PieceFooter(bytes, of: piece, key: key)
        }
    }

    /// Visits the checked bytes of a piece's batches, a range at a time.
    ///
    /// - Parameter blocks: the positions of whole blocks.
    func forEachRange(
        in blocks: Range<Int>, of piece: ArchiveEntry, _ index: PieceIndex,
        _ visit: @escaping @Sendable (Bytes) -> Void, then: @escaping ArchiveCompletion<Void>
    ) {
        let step = max(reader.sizes.rangeBytes / index.blockBytes, 1) * index.blockBytes
        inTurn(Array(stride(from: blocks.lowerBound, to: blocks.upperBound, by: step)), then: then)
        {
            start, done in
            let range = start..<min(start + step, blocks.upperBound)
            let received: ArchiveCompletion<Bytes> = { done($0.map(visit)) }
            read(piece.name, range, then: received) { (bytes, key) throws(ArchiveError) in
                guard bytes.count == range.count else {
                    throw .damaged(key: key, reason: "it ends early")
                }
                try index.verify(bytes, at: start, key: key)
                return bytes
            }
        }
    }

    /// Checked batches from mark to mark of the index, among which are all that overlap the offsets.
    func batches(
        in offsets: Range<Offset>, of piece: ArchiveEntry, _ index: PieceIndex,
        then: @escaping ArchiveCompletion<Bytes>
    ) {
        let (marks, size) = (
            index.marks[index.markNumber(for: offsets.lowerBound)...], Int(piece.size)
        )
        let start = marks[marks.startIndex].position
        let end = marks.dropFirst().first { $0.offset >= offsets.upperBound }?.position ?? size
        let block = index.blockBytes
        let blocks = start / block * block..<min((end + block - 1) / block * block, size)
        let ranges = Locked([Bytes]())
        forEachRange(in: blocks, of: piece, index) { bytes in
            ranges.withLock { $0.append(bytes) }
        } then: { result in
            let all = ObjectData(chunks: ranges.withLock { exchange(&$0, with: []) }).bytes
            then(result.map { all.slice(start - blocks.lowerBound..<end - blocks.lowerBound) })
        }
    }
}

/// Runs `step` for one element after the other, and stops at the first failure.
func inTurn<Element: Sendable>(
    _ elements: [Element], then: @escaping ArchiveCompletion<Void>,
    step: @escaping @Sendable (Element, _ done: @escaping ArchiveCompletion<Void>) -> Void
) {
    let left = Locked(elements[...])
    Repetition.run { again in
        guard let next = left.withLock({ $0.popFirst() }) else { return then(.success(())) }
        step(next) { result in
            if case .success = result { again() } else { then(result) }
        }
    }
}

/// A completion that goes on with a value, and hands a failure to `then`.
func onSuccess<Value, Final>(
    orElse then: @escaping ArchiveCompletion<Final>, _ next: @escaping @Sendable (Value) -> Void
) -> ArchiveCompletion<Value> {
    { result in
        switch result {
        case .success(let value): next(value)
        case .failure(let error): then(.failure(error))
        }
    }
}
