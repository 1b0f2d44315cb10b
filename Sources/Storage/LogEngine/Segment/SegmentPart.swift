internal import ApusPrimitives
internal import ApusRecordFormat

/// A part of a segment at one moment, for reading without the log's lock. Its records may have been
/// truncated or cleaned since.
struct SegmentPart: Sendable {
    /// A batch boundary.
    struct Place: Sendable, Equatable {
        let position: Int
        /// The end offset of the batches before it. The next batch starts at or after this.
        let offset: Offset
    }

    /// The result of a check.
    enum Finding: Sendable, Equatable {
        /// Every batch before the place is intact.
        case sound(Place)
        case damage(Place, reason: String)

        /// The batches before it are sound.
        var place: Place {
            switch self {
            case .sound(let place), .damage(let place, _): place
            }
        }
    }

    private enum Judgement {
        case sound(RecordBatchHeader)
        case damaged(String)
    }

    /// The range of sizes for one read.
    private static let chunkBytes = 65_536...(1 << 20)

    let context: DirectoryContext
    let file: any File
    /// The end of the segment's whole batches.
    let size: Int
    /// All offsets of the segment are below this.
    let end: Offset
    /// At or before the batch that holds `target`.
    var start: Place
    /// Batches are verified from this offset on.
    let target: Offset
    /// The log's leader epochs. No checksum covers the epoch in a batch.
    var epochs = LeaderEpochs()

    /// Verifies the checksums of about `byteCount` bytes of batches, and that their offsets ascend.
    func check(byteCount: Int) -> Finding {
        var (place, previous) = (start, start)
        var limit = Int.max
        while place.position < min(size, limit) {
            let chunkStart = place.position
            // An unreadable sector is damage too. The code below finds the batch that it is in.
            let piece = min(
                max(byteCount, Self.chunkBytes.lowerBound), Self.chunkBytes.upperBound)
            let wanted = min(
                piece, size - chunkStart, max(limit - chunkStart, Self.chunkBytes.lowerBound))
            var batches = RecordBatches((try? file.read(count: wanted, at: chunkStart)) ?? .empty)
            do throws(BatchError) {
                while let batch = try batches.next() {
                    // No checksum covers a base offset, so the previous batch may be the damaged one.
                    guard follows(batch.header, place) else {
                        return .damage(previous, reason: "offsets do not ascend")
                    }
                    if batch.header.lastOffset >= target {
                        try batch.validate(from: .log)
                        if let reason = wrongEpoch(batch.header) {
                            return .damage(place, reason: reason)
                        }
                        limit = min(limit, place.position + byteCount)
                    }
                    previous = place
                    place = Place(
                        position: chunkStart + batches.position, offset: batch.header.nextOffset)
                }
            } catch {
                return .damage(place, reason: "\(error)")
            }
            if place.position > chunkStart { continue }
            // The batch is longer than the chunk, or its length is damaged.
            if isOutOfOrder(place) { return .damage(previous, reason: "offsets do not ascend") }
            switch validate(place) {
            case .damaged(let reason): return .damage(place, reason: reason)
            case .sound(let header):
                if header.lastOffset >= target { limit = min(limit, place.position + byteCount) }
                previous = place
                place = Place(
                    position: place.position + header.sizeInBytes, offset: header.nextOffset)
            }
        }
        // Only the next batch shows whether the base offset of the last one is right.
        if isOutOfOrder(place) { return .damage(previous, reason: "offsets do not ascend") }
        return .sound(place.position < size ? place : Place(position: size, offset: end))
    }

    /// How many bytes of another replica's batches belong at a damaged place. They must end at an
    /// intact batch of this segment, or at its end. nil if they do not fit.
    func fit(_ batches: Bytes, at damaged: Place) -> Int? {
        var others = RecordBatches(batches)
        var place = damaged
        while place.position < size {
            guard let batch = try? others.next(), (try? batch.validate(from: .log)) != nil,
                follows(batch.header, place), wrongEpoch(batch.header) == nil
            else { return nil }
            place = Place(
                position: damaged.position + others.position, offset: batch.header.nextOffset)
            guard case .sound(let following) = validate(place) else { continue }
            // A replica that was compacted at another time may have other batches of the same length.
            // So also require that both logs continue at the same offset.
            var rest = others
            let next = try? rest.next()
            if following.baseOffset == next?.header.baseOffset ?? place.offset {
                return others.position
            }
        }
        return place == Place(position: size, offset: end) ? others.position : nil
    }

    /// The end of the batch at a place, if it is sound and begins exactly where the one before it ends.
    /// Its base offset cannot have risen then.
    func endOfContiguousBatch(at place: Place) -> Int? {
        guard place.position > start.position, case .sound(let header) = validate(place),
            header.baseOffset == place.offset
        else { return nil }
        return place.position + header.sizeInBytes
    }

    private func follows(_ header: RecordBatchHeader, _ place: Place) -> Bool {
        header.baseOffset >= place.offset && header.lastOffset < end
    }

    /// Whether the batch at `place` has offsets that do not belong there.
    private func isOutOfOrder(_ place: Place) -> Bool {
        var scanner = BatchScanner(
            file: file, from: place.position, to: size, firstChunk: RecordBatchHeader.size)
        guard case .batch(let header)? = try? scanner.peek() else { return false }
        return !follows(header, place)
    }

    /// nil if the epoch is right or unknown.
    private func wrongEpoch(_ header: RecordBatchHeader) -> String? {
        let (found, known) = (header.partitionLeaderEpoch, epochs.epoch(of: header.baseOffset))
        if found == known || found == .none || known == .none || header.recordCount == 0 {
            return nil
        }
        return "leader epoch \(found), \(known) expected"
    }

    /// Verifies one batch in chunks, so that a damaged length costs no memory.
    private func validate(_ place: Place) -> Judgement {
        do throws(FileError) {
            var scanner = BatchScanner(
                file: file, from: place.position, to: size, firstChunk: RecordBatchHeader.size)
            switch try scanner.peek() {
            case .end: return .damaged("the segment ends")
            case .damage(let reason): return .damaged(reason)
            case .batch(let header):
                guard follows(header, place) else { return .damaged("offsets do not ascend") }
                let reason = try BatchScanner.verify(
                    header, in: file, at: place.position, buffer: ByteStorage(capacity: 65_536))
                return (reason ?? wrongEpoch(header)).map { .damaged($0) } ?? .sound(header)
            }
        } catch {
            context.noteFailure(\.read)
            return .damaged("\(error)")
        }
    }
}
