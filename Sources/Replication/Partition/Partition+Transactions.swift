package import ApusLogEngine
package import ApusMetadata
package import ApusPrimitives
package import ApusRecordFormat
package import ApusWireProtocol

/// What has to hold in the moment of an append.
package struct AppendTerms: Sendable {
    package enum Transaction: Sendable {
        case plain
        case within(TransactionalWrite)
        case marker(AppendedMarker)
    }

    /// nil for any.
    package var generation: ReplicaGeneration?
    package var transaction = Transaction.plain
    /// The batches come from several requests. They are refused while single batches have to be held against
    /// earlier refusals (`RefusedBatches`).
    package var isJoined = false
    /// The caller has read the records, and none has any of the `QueueHeaders`.
    package var lacksQueueHeaders = false

    package init(generation: ReplicaGeneration? = nil, transaction: Transaction = .plain) {
        self.generation = generation
        self.transaction = transaction
    }
}

/// The end of a transaction in a partition.
package struct AppendedMarker: Sendable {
    package let writer: TransactionalWriter
    package let isCommit: Bool
    /// The next transaction has the marker's epoch (KIP-890); else that of the last one.
    let raisesEpoch: Bool
    package let coordinatorEpoch: Int32
    /// It need not be synced in a partition without other replicas.
    package var mayBeLost = false
    /// For a transaction that hangs: the marker is refused if the producer has written since it was like this.
    package var expected: ProducerDescription?

    /// Whether it counts as soon as it is appended. Without another replica it is synced unless it may be
    /// lost, so that a power cut of one broker does not undo a commit in part.
    package func isSettled(by result: AppendResult) -> Bool {
        mayBeLost && !result.isFlushDue && !result.awaitsReplicas
    }

    package func batch(at now: Timestamp) throws(CompressionError) -> Bytes {
        var builder = RecordBatchBuilder(
            producer: .init(id: writer.id, epoch: writer.epoch, baseSequence: -1),
            isTransactional: true, isControl: true, capacity: 128)
        builder.append(
            .endTransaction(isCommit ? .commit : .abort, coordinatorEpoch: coordinatorEpoch),
            timestamp: now)
        return try builder.build()
    }

    package init(
        writer: TransactionalWriter, isCommit: Bool, raisesEpoch: Bool, coordinatorEpoch: Int32,
        mayBeLost: Bool = false
    ) {
        self.writer = writer
        self.isCommit = isCommit
        self.raisesEpoch = raisesEpoch
        self.coordinatorEpoch = coordinatorEpoch
        self.mayBeLost = mayBeLost
    }
}

/// Transactions that are about to begin in a partition: their coordinator is asked, or was asked and has
/// not been heard of.
///
/// A token is made when the first records of a producer's epoch come. It is taken away by them when they are
/// appended, and by the marker that ends that epoch's transaction. So an answer that comes after the transaction has
/// ended opens no other one. A new leader epoch outdates all tokens, since another leader may have written the
/// marker: their clients try again.
///
/// Bound: tokens of records that were refused stay. Beyond `limit` the older half is outdated and forgotten;
/// beyond `fewCount` already, while the memory of all partitions for them is used up.
struct Verifications: Sendable {
    private struct Token {
        let number: UInt64
        let made: MonotonicTime
        /// The lowest sequence number that came and is not in the log.
        var sequence: Int32
    }
    private static let (fewCount, limit, tokenBytes) = (64, 10_000, 56)

    /// Not by the producer's id alone: a zombie would take the token of its successor.
    private var tokens: [TransactionalWriter: Token] = [:]
    private var last: UInt64 = 0
    private var lastOutdated: UInt64 = 0
    /// What the table takes of the memory.
    private(set) var taken = 0

    /// That of a request before, if it waits still. nil where that one has earlier records: these must
    /// not overtake them.
    ///
    /// - Parameter expiration: milliseconds after which the log forgets a producer. The earlier records may
    ///   have come by another leader, and been forgotten since.
    mutating func token(
        for writer: TransactionalWriter, sequence: Int32, _ context: PartitionContext,
        expiration: @autoclosure () -> Int64
    ) -> UInt64? {
        let now = context.clock.monotonic()
        if let known = tokens[writer] {
            if sequence > known.sequence {
                if now < known.made.adding(milliseconds: expiration()) { return nil }
            } else if !isOutdated(known.number) {
                tokens[writer]?.sequence = sequence
                return known.number
            }
        }
        if tokens.count >= Self.fewCount { makeRoom(context.tokenMemory) }
        last += 1
        tokens[writer] = Token(number: last, made: now, sequence: sequence)
        return last
    }

    private mutating func makeRoom(_ memory: MemoryAllowance) {
        if tokens.count >= Self.limit || memory.isUsedUp {
            let middle = tokens.values.map(\.number).sorted()[tokens.count / 2]
            tokens = tokens.filter { $0.value.number > middle }
            lastOutdated = max(lastOutdated, middle)
        }
        // A dictionary does not shrink when its tokens are taken away.
        let bytes = tokens.capacity * Self.tokenBytes
        memory.take(bytes - exchange(&taken, with: bytes))
    }

    func has(_ number: UInt64, for writer: TransactionalWriter) -> Bool {
        tokens[writer]?.number == number
    }

    /// They go on keeping records in their order.
    mutating func outdateAll() { lastOutdated = last }

    func isOutdated(_ number: UInt64) -> Bool { number <= lastOutdated }

    /// Takes note of what is in the log now.
    mutating func note(_ transaction: AppendTerms.Transaction) {
        if tokens.isEmpty { return }
        switch transaction {
        case .plain: break
        case .within(let write): tokens[write.writer] = nil
        case .marker(let marker):
            // A marker has the epoch of its transaction, or the next one: a fence does, too.
            let before = ProducerEpoch(marker.writer.epoch.rawValue &- 1)
            tokens[TransactionalWriter(id: marker.writer.id, epoch: before)] = nil
            // Else the producer's next transaction has this epoch, and may have begun elsewhere already.
            if !marker.raisesEpoch { tokens[marker.writer] = nil }
        }
    }
}

/// Transactions in a partition that this broker leads.
extension Partition {
    /// What a producer's records need to be taken: `open`, or `verified` once the coordinator has agreed.
    ///
    /// - Parameter sequence: of the first record; 0 where records have none.
    package func proofNeeded(
        by writer: TransactionalWriter, sequence: Int32 = 0
    ) throws(Refusal) -> TransactionProof {
        try withState { (state) throws(Refusal) in
            // An elected replica may still be truncating the records that opened the transaction.
            guard state.machine.isLeading else { throw notLeading(state.machine.phase) }
            if state.standby != nil { throw belongsElsewhere }
            let log = state.log
            let known = try knownProducer(writer.id, in: log)
            if known == writer.inTransaction || writer.isFenced(by: known) {
                return .open(state.machine.generation.leaderEpoch)
            }
            // A log that knows the producer looks at the sequence itself.
            let first = known == nil ? max(sequence, 0) : 0
            let token = state.verifications.token(
                for: writer, sequence: first, context,
                expiration: log.configuration.producerExpirationMilliseconds)
            guard let token else {
                throw Refusal(
                    .outOfOrderSequenceNumber,
                    "records before sequence number \(sequence) are not in \(id) yet")
            }
            return .verified(token)
        }
    }

    /// Those of a leader that has started its epoch. It opens no log.
    package var openTransactions: [ProducerDescription] {
        withState { state in
            guard state.machine.isLeading, state.machine.role != nil,
                state.standby?.role.isCopy != true,
                state.log.producerSummary?.silentSince != nil
            else { return [] }
            return (try? state.log.openTransactions) ?? []
        }
    }

    private func knownProducer(_ id: ProducerID, in log: Log) throws(Refusal) -> KnownProducer? {
        do throws(LogError) { return try log.producer(id) } catch { throw Refusal(error) }
    }

    /// Refuses an append that this replica may not take.
    func check(_ terms: AppendTerms, _ state: inout State) throws(Refusal) {
        guard state.machine.isLeading,
            terms.generation == nil || terms.generation == state.machine.generation
        else { throw notLeading(state.machine.phase) }
        if state.standby != nil { try requireOwnLog(terms, &state) }
        if terms.isJoined, !state.refused.isEmpty {
            throw Refusal(.invalidRequest, "\(id) takes one batch at a time for now")
        }
        switch terms.transaction {
        case .plain: break
        case .within(let write): try check(write, &state)
        case .marker(let marker) where marker.expected != nil:
            if (try? state.log.openTransactions)?.contains(where: { $0 == marker.expected }) != true
            {
                throw Refusal(.invalidTxnState, "the transaction has changed in \(id)")
            }
        // The last epoch cannot be raised (KAFKA-20090).
        case .marker(let marker) where marker.raisesEpoch && marker.writer.epoch.rawValue < .max:
            let known = try knownProducer(marker.writer.id, in: state.log)
            if known != marker.writer.inTransaction { return }
            throw Refusal(
                .invalidProducerEpoch,
                "a marker of epoch \(marker.writer.epoch) is older than the transaction in \(id)")
        case .marker: break
        }
    }

    private func check(_ write: TransactionalWrite, _ state: inout State) throws(Refusal) {
        if case .unneeded = write.proof { return }
        let known = try knownProducer(write.writer.id, in: state.log)
        // The log refuses a fenced producer with a more exact error.
        if known == write.writer.inTransaction || write.writer.isFenced(by: known) { return }
        let isOutdated =
            switch write.proof {
            case .unneeded: false
            case .open(let epoch): epoch != state.machine.generation.leaderEpoch
            case .verified(let token): state.verifications.isOutdated(token)
            }
        if isOutdated {
            throw Refusal(.notLeaderOrFollower, "\(id) must verify the transaction again")
        }
        guard case .verified(let token) = write.proof,
            state.verifications.has(token, for: write.writer)
        else { throw Refusal(.invalidTxnState, "the transaction has ended in \(id)") }
        if known == nil, write.firstSequence > 0 {
            throw Refusal(
                .outOfOrderSequenceNumber,
                "a transaction in \(id) begins with sequence number \(write.firstSequence), not 0")
        }
    }
}

extension Log {
    /// The producers whose transactions a coordinator should end.
    var openTransactions: [ProducerDescription] {
        get throws(LogError) {
            try producerStates.filter { $0.transactionStart != .none && $0.id != .embeddedStore }
        }
    }
}

extension TransactionalWriter {
    /// What a log says of the producer while its transaction is open there.
    fileprivate var inTransaction: KnownProducer {
        KnownProducer(epoch: epoch, isInTransaction: true)
    }

    fileprivate func isFenced(by known: KnownProducer?) -> Bool {
        known.map { $0.epoch > epoch } ?? false
    }
}
