internal import ApusPrimitives
internal import ApusWireProtocol

/// A transactional producer's side of the coordinator protocol (KIP-98, KIP-360, KIP-890).
/// Performs no I/O: an operation returns a `Step`, and the driver passes each reply to `receive`
/// until the step is `done`.
///
/// States: *idle* → *open* (`begin`) → *ending* (`end`) → *idle*. A transaction that could not be
/// ended in time stays *ending*, and the next `begin` ends it first. *Failed* is final.
///
/// Invariants:
/// - A commit that the coordinator may have received is repeated, and never turned into an abort.
/// - Before KIP-890, an epoch in which a request went unanswered begins no other transaction. That
///   request may still arrive, and would act on it.
/// - After the first epoch, InitProducerId names the present one, so it cannot fence a successor.
struct TransactionMachine: Sendable {
    enum State: Sendable {
        case idle
        case open
        case ending(commits: Bool)
        case failed(KafkaError)
    }

    enum Request: Sendable {
        case initialize
        case addPartitions([TopicPartition])
        /// AddOffsetsToTxn, which `commitOffsets` follows.
        case addGroup(TransactionOffsets)
        case commitOffsets(TransactionOffsets)
        case end(commits: Bool)

        var api: APIKey {
            switch self {
            case .initialize: .initProducerId
            case .addPartitions: .addPartitionsToTxn
            case .addGroup: .addOffsetsToTxn
            case .commitOffsets: .txnOffsetCommit
            case .end: .endTxn
            }
        }
    }

    /// One attempt at a request.
    struct Call: Sendable {
        let request: Request
        /// nil before the first InitProducerId.
        let identity: ProducerIdentity?
        let usesVersion2: Bool
        let deadline: MonotonicTime
        /// Whether a transaction is to begin afterwards.
        fileprivate let begins: Bool
        fileprivate var pauses = RetryPauses()
    }

    enum Reply: Sendable {
        /// InitProducerId has both values, and EndTxn of version 2 has the first.
        case accepted(ProducerIdentity? = nil, usesVersion2: Bool? = nil)
        case refused(ClientError)
        case notSent(ClientError)
        case unanswered(ClientError)
    }

    enum Step: Sendable {
        case send(Call, pauseMilliseconds: Int64)
        case done(KafkaError?)
    }

    let transactionalID: String
    private(set) var state = State.idle
    private(set) var identity: ProducerIdentity?
    /// Whether the cluster has finalized `transaction.version` 2.
    private(set) var usesVersion2 = false
    /// An identity that must not begin another transaction.
    private var spent: ProducerIdentity?
    /// Whether the coordinator may have heard of the open transaction.
    private var mayBeOngoing = false
    private var mayBeCommitted = false

    init(transactionalID: String) { self.transactionalID = transactionalID }

    // MARK: Operations

    /// - Parameter unusable: an identity whose sequences are in doubt.
    mutating func begin(avoiding unusable: ProducerIdentity?, by deadline: MonotonicTime) -> Step {
        if let unusable, unusable == identity { spent = unusable }
        switch state {
        case .failed(let error): return .done(error.withDefiniteOutcome)
        case .open: return .done(.transactionInUse(transactionalID))
        case .ending(let commits): return send(.end(commits: commits), by: deadline, begins: true)
        case .idle:
            if identity == spent { return send(.initialize, by: deadline, begins: true) }
            (state, mayBeOngoing, mayBeCommitted) = (.open, false, false)
            return .done(nil)
        }
    }

    mutating func add(_ partitions: [TopicPartition], by deadline: MonotonicTime) -> Step {
        extend(with: .addPartitions(partitions), by: deadline)
    }

    mutating func commit(_ offsets: TransactionOffsets, by deadline: MonotonicTime) -> Step {
        extend(with: usesVersion2 ? .commitOffsets(offsets) : .addGroup(offsets), by: deadline)
    }

    /// Decides how the open transaction ends. From here on nothing is added to it.
    ///
    /// - Parameter hasProduced: whether a Produce request was sent, whatever became of it.
    mutating func decide(commits: Bool, hasProduced: Bool) {
        guard case .open = state else { return }
        state = mayBeOngoing || hasProduced ? .ending(commits: commits) : .idle
    }

    /// Tells the coordinator what was decided.
    func end(by deadline: MonotonicTime) -> Step {
        switch state {
        case .ending(let commits): send(.end(commits: commits), by: deadline)
        case .failed(let error): .done(error)
        case .idle, .open: .done(nil)
        }
    }

    private mutating func extend(with request: Request, by deadline: MonotonicTime) -> Step {
        if case .failed(let error) = state { return .done(error) }
        guard case .open = state else { return .done(.transactionEnded) }
        mayBeOngoing = true
        return send(request, by: deadline)
    }

    private func send(_ request: Request, by deadline: MonotonicTime, begins: Bool = false) -> Step
    {
        let call = Call(
            request: request, identity: identity, usesVersion2: usesVersion2, deadline: deadline,
            begins: begins)
        return .send(call, pauseMilliseconds: 0)
    }

    // MARK: Replies

    /// - Parameter mayRetry: false if the caller has stopped waiting.
    mutating func receive(
        _ reply: Reply, to call: Call, now: MonotonicTime, mayRetry: Bool = true
    ) -> Step {
        let error: ClientError
        var isRetriable: Bool
        switch reply {
        case .accepted(let new, let version2): return accept(call, new, usesVersion2: version2)
        case .notSent(let cause):
            error = cause
            isRetriable = cause.reaction(to: .findCoordinator).retries || cause.mayBeStarting
        case .unanswered(let cause):
            (error, isRetriable) = (cause, cause.isRetriable)
            if !call.usesVersion2, call.identity == identity { spent = identity }
            if case .end(commits: true) = call.request { mayBeCommitted = true }
        case .refused(let cause):
            if let step = refuse(call, cause) { return step }
            (error, isRetriable) = (cause, true)
        }
        switch (call.request, state) {
        case (.initialize, _), (.end, _), (_, .open): break
        default: isRetriable = false
        }
        var next = call
        // The markers of the previous transaction take only a moment.
        let first: Int64 = error.isRefusal(.concurrentTransactions) ? 5 : 50
        let pause = next.pauses.failed(at: now, first...1000)
        if isRetriable, mayRetry, now.adding(milliseconds: pause) < call.deadline {
            return .send(next, pauseMilliseconds: pause)
        }
        guard case .end(commits: true) = call.request else {
            return .done(.delivery(error, isDefinite: true))
        }
        if !mayBeCommitted { state = .ending(commits: false) }
        // A transaction that cannot begin has certainly written nothing.
        return .done(.delivery(error, isDefinite: !mayBeCommitted || call.begins))
    }

    private mutating func accept(
        _ call: Call, _ new: ProducerIdentity?, usesVersion2 version2: Bool?
    ) -> Step {
        switch call.request {
        case .addPartitions, .commitOffsets: return .done(nil)
        case .addGroup(let offsets): return extend(with: .commitOffsets(offsets), by: call.deadline)
        case .initialize:
            guard let new, new.isValid, new != spent else {
                let error = ClientError.refused(
                    .unknownServerError, CoordinatorKind.transactions.subject(transactionalID),
                    reason: "the coordinator returned no new producer epoch")
                return .done(.delivery(error, isDefinite: true))
            }
            (identity, usesVersion2) = (new, version2 ?? false)
        case .end:
            state = .idle
            if usesVersion2 {
                spent = identity
                if let new, new.isValid { identity = new }
            }
        }
        return call.begins ? begin(avoiding: nil, by: call.deadline) : .done(nil)
    }

    /// nil if the request is to be repeated.
    private mutating func refuse(_ call: Call, _ error: ClientError) -> Step? {
        let reaction = error.reaction(to: call.request.api)
        var code: ErrorCode?
        if case .refused(let refusal) = error { code = refusal.errorCode }
        // With transaction version 2, a transaction that has timed out gets INVALID_TXN_STATE.
        let isFenced = reaction == .fence
        let failure: KafkaError =
            isFenced ? .producerFenced(transactionalID, error) : .delivery(error, isDefinite: true)
        let isUnknownID = reaction == .newEpoch
        if isUnknownID { spent = identity }
        switch call.request {
        case .end(commits: true):
            let isFinal = isFenced || reaction == .fail
            if reaction.retries {
                // Any other error may come after the coordinator has written its decision.
                if code != .concurrentTransactions, code != .coordinatorLoadInProgress {
                    mayBeCommitted = true
                }
                return nil
            }
            let result = mayBeCommitted ? failure.withUnknownOutcome : failure
            state = isFinal || mayBeCommitted ? .failed(result) : .ending(commits: false)
            return .done(call.begins ? failure : result)
        case .end(commits: false) where isUnknownID || code == .invalidTxnState:
            // The coordinator has no such transaction. A new epoch shows whether the id is still ours.
            (state, spent) = (.idle, identity)
            return call.begins ? begin(avoiding: nil, by: call.deadline) : .done(nil)
        default:
            if reaction.retries { return nil }
            if isFenced { state = .failed(failure) }
            return .done(failure)
        }
    }
}

/// A group's offsets that commit with a transaction, and the member that has read the records.
struct TransactionOffsets: Sendable {
    /// With its generation, the coordinator refuses a former owner of the partitions (KIP-447).
    let member: GroupMetadata
    let positions: [KafkaPartition: GroupOffset]

    var group: String { member.groupID }
}
