internal import ApusPrimitives
internal import ApusWireProtocol
internal import Synchronization

/// Drives a `TransactionMachine`: finds the coordinators, sends the requests and waits out the
/// pauses, on the caller's task. An operation takes at most `default.api.timeout.ms`.
final class TransactionChannel: PartitionRegistry {
    private struct State {
        var machine: TransactionMachine
        var transactionCoordinator: BrokerID?
        var groupCoordinator: (group: ExactString, broker: BrokerID)?
    }

    let transactionalID: String
    private let cluster: Cluster
    private let timeoutMilliseconds: Int32
    private let state: Mutex<State>

    init(_ cluster: Cluster, transactionalID: String, timeout: Duration) {
        self.cluster = cluster
        self.transactionalID = transactionalID
        timeoutMilliseconds = Int32(clamping: timeout.milliseconds)
        state = Mutex(State(machine: TransactionMachine(transactionalID: transactionalID)))
    }

    /// Opens a transaction, and returns how its records are to be sent.
    func begin(avoiding unusable: ProducerIdentity?) async throws
        -> (identity: ProducerIdentity, addsPartitions: Bool)
    {
        try check(await run { $0.begin(avoiding: unusable, by: cluster.deadline) })
        let machine = state.withLock { $0.machine }
        guard let identity = machine.identity else {
            preconditionFailure("a transaction began without a producer id")
        }
        return (identity, !machine.usesVersion2)
    }

    /// Forgets the epoch and any unfinished transaction. The next `begin` fences whoever has the id,
    /// and the coordinator ends that transaction.
    func forgetEpoch() {
        state.withLock { $0.machine = TransactionMachine(transactionalID: transactionalID) }
    }

    func add(_ partitions: [TopicPartition]) async -> KafkaError? {
        await run { $0.add(partitions, by: cluster.deadline) }
    }

    func commit(_ offsets: TransactionOffsets) async throws {
        try check(await run { $0.commit(offsets, by: cluster.deadline) })
    }

    func decide(commits: Bool, hasProduced: Bool) {
        state.withLock { $0.machine.decide(commits: commits, hasProduced: hasProduced) }
    }

    var phase: TransactionMachine.State { state.withLock { $0.machine.state } }

    func end() async throws { try check(await run { $0.end(by: cluster.deadline) }) }

    private func check(_ error: KafkaError?) throws {
        guard let error else { return }
        guard Task.isCancelled else { throw error }
        if error.isDefinite { throw CancellationError() }
        throw KafkaError(
            .cancelled, "cancelled while transaction \"\(transactionalID)\" was being committed",
            isOutcomeUnknown: true)
    }

    private func run(_ start: (inout TransactionMachine) -> TransactionMachine.Step) async
        -> KafkaError?
    {
        var step = state.withLock { start(&$0.machine) }
        while true {
            switch step {
            case .done(let error): return error
            case .send(let call, let pause):
                let reply = await send(call, after: pause)
                let (now, mayRetry) = (cluster.clock.monotonic(), !Task.isCancelled)
                step = state.withLock { state in
                    if reply.suggestsOtherCoordinator {
                        (state.transactionCoordinator, state.groupCoordinator) = (nil, nil)
                    }
                    return state.machine.receive(reply, to: call, now: now, mayRetry: mayRetry)
                }
            }
        }
    }

    private func send(_ call: TransactionMachine.Call, after pause: Int64) async
        -> TransactionMachine.Reply
    {
        let connection: BrokerConnection
        do {
            if pause > 0 { try await cluster.timers.sleep(milliseconds: pause) }
            connection = try await cluster.connection(to: coordinator(for: call), by: call.deadline)
            try Task.checkCancellation()
        } catch {
            return .notSent(ClientError(wrapping: error))
        }
        do {
            return try await call.perform(
                on: connection, id: transactionalID, timeoutMilliseconds: timeoutMilliseconds)
        } catch {
            switch ClientError(wrapping: error) {
            case .noTimeLeft, .unsupported: return .notSent(ClientError(wrapping: error))
            case let error: return .unanswered(error)
            }
        }
    }

    private func coordinator(for call: TransactionMachine.Call) async throws -> BrokerID {
        guard case .commitOffsets(let offsets) = call.request else {
            if let known = state.withLock({ $0.transactionCoordinator }) { return known }
            let found = try await find(transactionalID, .transactions, by: call.deadline)
            state.withLock { $0.transactionCoordinator = found }
            return found
        }
        let group = offsets.group.exact
        if let known = state.withLock({ $0.groupCoordinator }), known.group == group {
            return known.broker
        }
        let found = try await find(offsets.group, .groups, by: call.deadline)
        state.withLock { $0.groupCoordinator = (group, found) }
        return found
    }

    private func find(_ id: String, _ kind: CoordinatorKind, by deadline: MonotonicTime)
        async throws -> BrokerID
    {
        let routes = try await cluster.coordinators(of: [id], kind, by: deadline)
        guard let route = routes[id] else {
            throw ClientError.refused(.coordinatorNotAvailable, kind.subject(id))
        }
        return try route.get()
    }
}

extension TransactionMachine.Reply {
    fileprivate var suggestsOtherCoordinator: Bool {
        switch self {
        case .accepted: false
        case .refused(let error): !error.isRefusal(.concurrentTransactions)
        case .notSent, .unanswered: true
        }
    }
}
