internal import ApusPrimitives
internal import LogCore

/// The records that one partition of a step has sent to one partition downstream, and that wait for
/// their turn. Blocks.
///
/// A step's topic mixes the upstream partitions as they happened to commit, and one of them may be far
/// ahead of another. So parcels that still wait at the end of a round go into the state.
///
/// Invariant: the parcels numbered `first..<stored` are in the state, and `stored..<next` in `unsaved`.
final class Channel {
    private let step: String
    let upstream: Int
    private let partition: Int
    private let state: PartitionState
    @safe @exclusivity(unchecked) private var first: Int64 = 0
    @safe @exclusivity(unchecked) private var stored: Int64 = 0
    @safe @exclusivity(unchecked) private var unsaved = Queue<Parcel>()
    /// The parcel `first`, once it has been read.
    @safe @exclusivity(unchecked) private var open: Parcel?
    /// Where its next entry begins; 0 before the first.
    @safe @exclusivity(unchecked) private var cursor = 0
    private var encodedProgress = Bytes.empty
    @safe @exclusivity(unchecked) private var isChanged = false

    /// No record after those of the finished parcels has an earlier turn.
    private(set) var watermark = Int64.min
    /// The offsets upstream below which all input has had its effect in the finished parcels.
    private(set) var progress: [Origin: Int64] = [:]
    /// The offset of the last finished parcel, or -1 if that was in an earlier assignment.
    @safe @exclusivity(unchecked) private(set) var finishedOffset: Int64 = -1
    /// The time that the upstream partition holds, as of the entries that have been removed.
    private(set) var heldTime = Int64.max
    private var isHoldChanged = false

    init(of step: String, upstream: Int, partition: Int, in state: PartitionState) throws {
        (self.step, self.upstream, self.partition, self.state) = (step, upstream, partition, state)
        guard let saved = try state.get(key) else { return }
        var reader = ByteReader(saved)
        (first, stored) = (try reader.readInt64().asEventTime, try reader.readInt64().asEventTime)
        cursor = Int(clamping: try reader.readInt64())
        watermark = try reader.readInt64()
        encodedProgress = try reader.readBytes(count: reader.remaining)
        progress = try Origin.decode(encodedProgress)
    }

    private var next: Int64 { stored + Int64(unsaved.count) }
    var isEmpty: Bool { first >= next }
    var finishedCount: Int64 { first }

    /// The number of the parcel that a channel expects next, in a state with these values.
    static func nextNumber(of step: String, upstream: Int, in value: (Bytes) -> Bytes?) throws
        -> Int64
    {
        guard let saved = value(key(of: step, upstream: upstream)) else { return 0 }
        var reader = ByteReader(saved)
        try reader.skip(8)
        return try reader.readInt64().asEventTime
    }

    private static func key(of step: String, upstream: Int) -> Bytes {
        StateKey.job(.channel, Int64(upstream), Bytes(step))
    }

    private var key: Bytes { Self.key(of: step, upstream: upstream) }

    private var holdKey: Bytes { StateKey.job(.upstreamHold, Int64(upstream), Bytes(step)) }

    private func key(ofParcel number: Int64) -> Bytes {
        StateKey.job(.parcel, number, Bytes(numbers: Int64(upstream), rest: Bytes(step)))
    }

    /// Throws unless the parcel is the next. A gap would lose records, and a repetition count them twice.
    func append(_ parcel: Parcel) throws {
        guard parcel.number == next else {
            throw EventLogError(
                .offsetOutOfRange,
                "offset \(parcel.offset) of \(step)-\(partition) has parcel \(parcel.number) of the "
                    + "step's partition \(upstream), and the job expects \(next): one of the job's own "
                    + "topics has lost records; reset the job with log.reset(job), or give it a new name",
                refusal: .lostRekeyedRecords
            )
        }
        unsaved.append(parcel)
        state.expectChange(ofBytes: parcel.bytes.count)
        isChanged = true
    }

    /// The next record; nil if none has arrived.
    func peek() throws -> Parcel.Entry? {
        while true {
            if let entry = try open?.entry(at: cursor, partition: partition) { return entry }
            if let open { try finish(open) }
            if isEmpty { return nil }
            try load()
        }
    }

    /// - Parameter end: that of the entry that `peek` has returned.
    func remove(upTo end: Int) { (cursor, isChanged) = (end, true) }

    /// Reads `heldTime` from the state. Only the channels of a step that reports it need that.
    func loadHeldTime() throws {
        guard var reader = try state.get(holdKey).map({ ByteReader($0) }) else { return }
        heldTime = try reader.readInt64()
    }

    func hold(at time: Int64) {
        if time != heldTime { isHoldChanged = true }
        heldTime = time
    }

    /// Puts its changes into the state.
    func save() throws {
        open = nil
        if isHoldChanged { try state.set(holdKey, to: Bytes(numbers: heldTime)) }
        isHoldChanged = false
        guard isChanged else { return }
        while let parcel = unsaved.popFirst() {
            state.expectChange(ofBytes: -parcel.bytes.count)
            try state.insert(
                key(ofParcel: stored), Bytes(numbers: parcel.offset, rest: parcel.bytes))
            stored += 1
        }
        try state.set(
            key, to: Bytes(numbers: first, stored, Int64(cursor), watermark, rest: encodedProgress))
        isChanged = false
    }

    private func load() throws {
        if first < stored {
            var reader = ByteReader(try state.get(key(ofParcel: first)) ?? .empty)
            let offset = try reader.readInt64()
            open = Parcel(try reader.readBytes(count: reader.remaining), offset: offset)
        } else {
            open = unsaved.first
        }
        guard open != nil else {
            throw EventLogError(.decodingFailed, "a stored parcel of \(step) is damaged")
        }
    }

    private func finish(_ parcel: Parcel) throws {
        if let new = parcel.progress, new != encodedProgress {
            (encodedProgress, progress) = (new.detached, try Origin.decode(new))
        }
        (watermark, finishedOffset) = (parcel.watermark, parcel.offset)
        if first < stored {
            try state.set(key(ofParcel: first), to: nil)
        } else {
            unsaved.popFirst()
            state.expectChange(ofBytes: -parcel.bytes.count)
            stored += 1
        }
        (first, open, cursor, isChanged) = (first + 1, nil, 0, true)
    }
}
