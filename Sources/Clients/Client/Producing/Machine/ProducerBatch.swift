internal import ApusPrimitives
internal import ApusRecordFormat

/// Records of one partition that are sent, retried and completed together.
///
/// `@unchecked Sendable`: the machine's lock guards it, with two exceptions. While the batch is in
/// flight, only its sender touches `builder` and `encoded`. Once it is complete, nothing changes.
/// What each record touches has no checks of exclusive access: no access to it calls back.
final class ProducerBatch: @unchecked Sendable {
    enum State {
        case waiting
        case inFlight
        /// Its result is known, and is reported once those of the earlier batches are.
        case settled(BatchResult)
    }

    struct Callback: Sendable {
        let index: Int
        let timestamp: Timestamp
        let call: DeliveryCallback
    }

    /// Counts the batches of a producer. The halves of a split batch keep its number.
    let serial: Int
    let created: MonotonicTime
    let outcome: BatchOutcome
    /// The index in `outcome` of the first record. Above 0 only after a split.
    let firstIndex: Int
    private let format: BatchFormat
    @safe @exclusivity(unchecked) private var builder: RecordBatchBuilder?
    private var encoded: Bytes?

    @safe @exclusivity(unchecked) private(set) var count = 0
    /// Before compression.
    @safe @exclusivity(unchecked) private(set) var sizeInBytes = RecordBatchHeader.size
    /// What the batch takes of `buffer.memory`.
    @safe @exclusivity(unchecked) private(set) var reservedBytes: Int
    private(set) var callbacks: [Callback] = []
    /// Whether it has a record whose failure `flush` has to report.
    @safe @exclusivity(unchecked) var isWatchedByFlush = false

    var state = State.waiting
    /// The producer id, epoch and first sequence. nil until it is first sent.
    var author: RecordBatchBuilder.Producer?
    var retries = 0
    /// How often a connection was lost over it while it was larger than any that a broker had read.
    var hangUps = 0
    /// Whether any attempt may have reached the log.
    var mayBeWritten = false
    /// Whether an earlier batch with the same producer epoch has failed.
    var followsFailure = false
    /// Whether that batch is certainly not in the log. Then no broker accepts this one's sequence.
    var followsGap = false

    init(
        serial: Int, created: MonotonicTime, outcome: BatchOutcome, firstIndex: Int = 0,
        format: BatchFormat, capacity: Int
    ) {
        self.serial = serial
        self.created = created
        self.outcome = outcome
        self.firstIndex = firstIndex
        self.format = format
        reservedBytes = capacity
        builder = format.builder(capacity: capacity)
    }

    var isWaiting: Bool { if case .waiting = state { true } else { false } }
    var isInFlight: Bool { if case .inFlight = state { true } else { false } }
    var isSettled: Bool { !isWaiting && !isInFlight }

    /// Adds a record, and returns by how much `reservedBytes` grew.
    func append(
        timestamp: Timestamp, key: Bytes?, value: Bytes?, headers: [RecordHeader],
        callback: DeliveryCallback?
    ) -> Int {
        builder?.append(timestamp: timestamp, key: key, value: value, headers: headers)
        if let callback {
            callbacks.append(Callback(index: count, timestamp: timestamp, call: callback))
        }
        count += 1
        sizeInBytes = builder?.sizeInBytes ?? 0
        let growth = max(sizeInBytes - reservedBytes, 0)
        reservedBytes += growth
        return growth
    }

    /// The batch as it is sent. Compresses at the first call, and again only for another author.
    func encode(as author: RecordBatchBuilder.Producer) throws -> Bytes {
        if let encoded {
            let header = try RecordBatchHeader(reading: encoded)
            let former = RecordBatchBuilder.Producer(
                id: header.producerID, epoch: header.producerEpoch,
                baseSequence: header.baseSequence)
            if former == author { return encoded }
            var records = try decode()
            builder = format.builder(capacity: sizeInBytes)
            while let record = try records.next() { builder?.append(record) }
        }
        guard var builder = builder.take() else { throw ClientError.invalid("it has no records") }
        builder.producer = author
        let bytes = try builder.build()
        encoded = bytes
        return bytes
    }

    /// Two batches with half of the records each. Every record keeps its sequence, so the batches
    /// after this one stay valid.
    func split() throws -> [ProducerBatch] {
        var records = try decode()
        return try [0..<count / 2, count / 2..<count].map { range in
            let half = ProducerBatch(
                serial: serial, created: created, outcome: outcome,
                firstIndex: firstIndex + range.lowerBound, format: format, capacity: 0)
            for _ in range {
                guard let record = try records.next() else { break }
                _ = half.append(
                    timestamp: record.timestamp, key: record.key, value: record.value,
                    headers: record.headers, callback: nil)
            }
            half.callbacks = callbacks.filter { range.contains($0.index) }.map {
                Callback(index: $0.index - range.lowerBound, timestamp: $0.timestamp, call: $0.call)
            }
            half.author = author?.advanced(by: range.lowerBound)
            half.isWatchedByFlush = isWatchedByFlush
            half.retries = retries
            half.mayBeWritten = mayBeWritten
            half.followsFailure = followsFailure
            half.followsGap = followsGap
            return half
        }
    }

    private func decode() throws -> Records {
        try RecordBatch(atFrontOf: encoded ?? .empty).records(decompressionLimit: sizeInBytes)
    }
}

/// What all batches of a producer have in common.
struct BatchFormat: Sendable {
    let compression: Compression
    let level: Int?
    let isTransactional: Bool

    func builder(capacity: Int) -> RecordBatchBuilder {
        RecordBatchBuilder(
            compression: compression, level: level, isTransactional: isTransactional,
            capacity: capacity)
    }
}

/// The id and epoch under which a producer numbers its records (KIP-98).
struct ProducerIdentity: Sendable, Equatable {
    let id: ProducerID
    let epoch: ProducerEpoch

    /// nil after the last epoch that a client may hold. 32,767 is kept for fencing.
    var withNextEpoch: ProducerIdentity? {
        guard epoch.rawValue < Int16.max - 1 else { return nil }
        return ProducerIdentity(id: id, epoch: ProducerEpoch(epoch.rawValue + 1))
    }

    /// Whether a broker may have given it out.
    var isValid: Bool { id.rawValue >= 0 && epoch.rawValue >= 0 }
}

extension RecordBatchBuilder.Producer {
    var identity: ProducerIdentity { ProducerIdentity(id: id, epoch: epoch) }

    /// The author of the record that comes `count` later. The highest sequence is followed by 0.
    func advanced(by count: Int) -> Self {
        let next = (Int(baseSequence) + count) & Int(Int32.max)
        return Self(id: id, epoch: epoch, baseSequence: Int32(next))
    }
}

extension ProducerIdentity {
    init(_ id: Int64, _ epoch: Int16) { self.init(id: ProducerID(id), epoch: ProducerEpoch(epoch)) }
}
