package import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

/// Coordinates the transactions of one partition of `__transaction_state`. `CoordinatorShard` says
/// how it is driven.
///
/// Of each transactional id the log has a `TransactionalProducer`: its states are told there. A
/// request that would change one whose transaction is `ending` hears CONCURRENT_TRANSACTIONS. The
/// state changes as soon as its record is appended, and whatever rests on it leaves when that is
/// committed: answers, and markers for the partitions.
///
/// | input | effect |
/// |---|---|
/// | InitProducerId | a producer id and epoch; an open transaction is aborted first |
/// | AddPartitionsToTxn, AddOffsetsToTxn | the transaction begins, or has more partitions |
/// | EndTxn | the transaction is decided, and `MarkerOrder` goes out |
/// | `markersWritten` for the last partition | the transaction has ended |
/// | AddPartitionsToTxn, AddOffsetsToTxn while the last transaction is `ending` | may wait a moment for that (`Waiting`) |
/// | a gap in the log, while loading | every producer is fenced (`TransactionShard+Loss.swift`) |
/// | time | transactions that take too long are aborted; ids that nobody uses are forgotten |
///
/// Not durable, and gone when the shard is: which markers are written already (all are written
/// again), and the epoch before the present one (a repeated request is refused then).
package struct TransactionShard: CoordinatorShard, ~Copyable {
    package typealias Record = TransactionRecord
    package typealias Append = TransactionAppend
    package typealias Answer = TransactionAnswer
    package typealias Timer = TransactionTimer
    package typealias Order = MarkerOrder
    package typealias Overview = TransactionOverview

    package static var subject: String { "transactions" }

    /// What the shard knows of a transactional id.
    package struct Entry: Sendable {
        package var producer: TransactionalProducer
        /// The epoch before the present one, where its holder may ask again for what it got.
        package var lastEpoch = ProducerEpoch.none
        package var markers: Markers?
    }

    /// Markers on their way.
    package struct Markers: Sendable {
        package let number: UInt64
        /// Partitions that have none yet.
        package var open: TransactionPartitions
    }

    package let settings: TransactionSettings
    package var cluster: MetadataImage
    package private(set) var entries = SharedMap<ExactString, Entry>()
    /// When each ongoing transaction times out.
    private(set) var deadlines: [ExactString: MonotonicTime] = [:]
    /// By id, in the order in which they came.
    package var waiting: [ExactString: [Waiting]] = [:]
    /// The id that a round of expiry has come to; nil between rounds.
    var expiryPosition: ExactString?
    /// What a round of time-outs has yet to abort; empty between rounds.
    var lateIDs: ArraySlice<String> = []
    /// Ids that a loss of records has fenced, and that have no record since.
    var unwrittenFences: Set<ExactString> = []
    /// What a round of fences has yet to write; empty between rounds.
    var dueFences: ArraySlice<String> = []
    /// While loading: the last id that had each producer id, for ids that are not ASCII.
    private var spellings: [ProducerID: ExactString] = [:]
    private var lastOrder: UInt64 = 0
    private var isActive = false
    package let memory: MemoryAllowance
    static let (fewPartitions, sparePartitions) = (4, 2_000)
    /// Of all its transactions.
    package private(set) var partitionCount = 0
    /// How many commits it has decided, and how many of those still lack markers.
    private(set) var commits: (decided: Int64, open: Int) = (0, 0)
    /// What its ids take of `memory`.
    private var taken = 0
    /// Until then the operator is not told again that memory is short.
    var nextWarning = MonotonicTime(nanoseconds: .min)

    /// - Parameter memory: for the ids of all shards. While it is used up, no new id is taken, and the
    ///   shard's transactions get `sparePartitions` in all, or `fewPartitions` each. That may come about
    ///   at any time, when the ids of another broker come here.
    package init(
        settings: TransactionSettings, memory: MemoryAllowance = MemoryAllowance(limit: .max),
        cluster: MetadataImage
    ) {
        self.settings = settings
        self.memory = memory
        self.cluster = cluster
    }

    deinit { memory.take(-taken) }

    package mutating func perform(
        _ step: (inout TransactionShard) -> [TransactionEffect]
    ) -> [TransactionEffect] {
        precondition(isActive, "a step before the shard is loaded")
        return step(&self)
    }

    /// The next state of an id, to be appended. Values have their second form from
    /// `transaction.version` 1 on.
    package func append(
        _ producer: TransactionalProducer?, of id: String, lastEpoch: ProducerEpoch,
        _ purpose: TransactionAppend.Purpose
    ) -> TransactionEffect {
        let version = cluster.features["transaction.version"] ?? 0
        return .append(
            TransactionAppend(
                id: id, producer: producer, lastEpoch: lastEpoch, valueVersion: min(version, 1),
                purpose: purpose))
    }
}

// MARK: The log

extension TransactionShard {
    package mutating func replay(
        _ record: TransactionRecord, at _: Offset, producer _: ProducerID?
    ) {
        guard case .transactionLog(let key, let value) = record else { return }
        if let value {
            // A state of a later release leaves what was there.
            if let producer = TransactionalProducer(value) {
                dropOtherSpelling(of: key.transactionalId, with: producer.id)
                replay(producer, of: key.transactionalId, lastEpoch: .none)
            }
        } else {
            replay(nil, of: key.transactionalId, lastEpoch: .none)
        }
    }

    /// Earlier releases took equivalent Unicode forms for one id, and logged its states under either. Two
    /// ids must not share a producer id, or one's markers would end the other's transactions.
    private mutating func dropOtherSpelling(of id: String, with producer: ProducerID) {
        guard id.utf8.contains(where: { $0 >= 0x80 }),
            let other = spellings.updateValue(id.exact, forKey: producer), other != id.exact,
            entries[other]?.producer.id == producer
        else { return }
        replay(nil, of: other.text, lastEpoch: .none)
    }

    /// Nobody writes to this log within a transaction.
    package mutating func replayEnd(of _: ProducerID, isCommit _: Bool) {}

    mutating func replay(
        _ producer: TransactionalProducer?, of id: String, lastEpoch: ProducerEpoch
    ) {
        if !unwrittenFences.isEmpty { unwrittenFences.remove(id.exact) }
        if producer?.isOngoing != true { deadlines[id.exact] = nil }
        func size(partitions: Int?) -> Int { partitions.map { id.utf8.count + 384 + 64 * $0 } ?? 0 }
        var wasCommitting = false
        let before = entries.update(id) { entry in
            wasCommitting = entry.producer.isCommitting
            let before = entry.producer.partitionCount
            if let producer { entry = Entry(producer: producer, lastEpoch: lastEpoch) }
            return before
        }
        if before == nil || producer == nil {
            entries[id] = producer.map { Entry(producer: $0, lastEpoch: lastEpoch) }
        }
        if wasCommitting { commits.open -= 1 }
        if producer?.isCommitting == true { commits = (commits.decided + 1, commits.open + 1) }
        partitionCount += (producer?.partitionCount ?? 0) - (before ?? 0)
        let bytes = size(partitions: producer?.partitionCount) - size(partitions: before)
        taken += bytes
        memory.take(bytes)
    }

    /// Markers of transactions that were decided are written again, all of them: which of them are
    /// there nobody knows.
    package mutating func activate(at now: ShardTime) -> [TransactionEffect] {
        isActive = true
        spellings = [:]
        var effects: [TransactionEffect] = []
        for id in entries.names {
            sendMarkers(of: id, now, &effects)
            guard let producer = entries[id]?.producer, producer.isOngoing else { continue }
            deadlines[id.exact] = now.monotonic.adding(
                milliseconds: producer.timeLeft(at: now.cluster))
        }
        if let first = unwrittenFences.sortedTexts.first {
            let others = unwrittenFences.count > 1 ? " and \(unwrittenFences.count - 1) others" : ""
            let text =
                "the transaction log may have lost records: the producers of '\(first)'\(others) "
                + "are fenced, and must be started again"
            effects += [.note(.warn, text), .setTimer(.fences, at: now.monotonic)]
        }
        scheduleTimeouts(now, &effects)
        scheduleExpiry(now, &effects)
        return effects
    }

    package mutating func appended(
        _ append: TransactionAppend, at _: Offset, now: ShardTime
    ) -> [TransactionEffect] {
        replay(append.producer, of: append.id, lastEpoch: append.lastEpoch)
        if let producer = append.producer, producer.isOngoing, deadlines[append.id.exact] == nil {
            deadlines[append.id.exact] = now.monotonic.adding(milliseconds: Int64(producer.timeout))
        }
        var effects: [TransactionEffect] = []
        if case .answer(let ticket, let result) = append.purpose {
            effects.append(.answer(ticket, .result(result)))
        }
        if case .ending? = append.producer?.phase { sendMarkers(of: append.id, now, &effects) }
        serveWaiting(of: append.id, now, &effects)
        return effects
    }

    package mutating func refused(
        _ append: TransactionAppend, with code: ErrorCode, now: ShardTime
    ) -> [TransactionEffect] {
        switch append.purpose {
        case .answer(let ticket, _):
            var effects: [TransactionEffect] = [.answer(ticket, .result(TransactionResult(code)))]
            serveWaiting(of: append.id, now, &effects)
            return effects
        case .completion:
            let time = now.monotonic.adding(milliseconds: Self.completionPause)
            return [.setTimer(.completion(append.id.exact), at: time)]
        case .fence: return []
        case .upkeep: return [.note(.warn, "cannot append to the transaction log: \(code)")]
        }
    }

    package mutating func fired(
        _ timer: TransactionTimer, at now: ShardTime
    ) -> [TransactionEffect] {
        var effects: [TransactionEffect] = []
        switch timer {
        case .timeouts: abortLateTransactions(now, &effects)
        case .expiry: expireIDs(now, &effects)
        case .fences: writeFences(now, &effects)
        case .completion(let id): completeIfMarked(id.text, now, &effects)
        case .patience(let id): refuseWaiting(of: id.text, &effects)
        }
        return effects
    }
}

// MARK: Markers

extension TransactionShard {
    private static let completionPause: Int64 = 1000

    /// Orders the markers of a transaction that has been decided.
    private mutating func sendMarkers(
        of id: String, _ now: ShardTime, _ effects: inout [TransactionEffect]
    ) {
        guard let producer = entries[id]?.producer,
            case .ending(let outcome, let partitions) = producer.phase
        else { return }
        lastOrder += 1
        let number = lastOrder
        entries.update(id) { $0.markers = Markers(number: number, open: partitions) }
        if partitions.all.isEmpty { return completeIfMarked(id, now, &effects) }
        effects.append(
            .order(
                MarkerOrder(
                    transactionalID: id, number: number, producer: producer.writer,
                    outcome: outcome, partitions: partitions.all,
                    transactionVersion: producer.clientVersion)))
    }

    /// Partitions have the markers of an order. After the last of them the transaction has ended.
    package mutating func markersWritten(
        _ partitions: [TopicPartition], by order: UInt64, of id: String, at now: ShardTime
    ) -> [TransactionEffect] {
        var effects: [TransactionEffect] = []
        let isCurrent = entries.update(id) { entry in
            guard entry.markers?.number == order else { return false }
            entry.markers?.open.remove(partitions)
            return true
        }
        if isCurrent == true { completeIfMarked(id, now, &effects) }
        return effects
    }

    private func completeIfMarked(
        _ id: String, _ now: ShardTime, _ effects: inout [TransactionEffect]
    ) {
        guard let entry = entries[id], entry.markers?.open.all.isEmpty == true,
            case .ending(let outcome, _) = entry.producer.phase
        else { return }
        var ended = entry.producer.ended(outcome, at: now.stamp)
        if !unwrittenFences.isEmpty, unwrittenFences.contains(id.exact) { ended = ended.fenced }
        effects.append(append(ended, of: id, lastEpoch: entry.lastEpoch, .completion))
    }
}
