internal import ApusPrimitives
internal import ApusWireProtocol
internal import Synchronization

/// Runs the transactions of one transactional id, one at a time. `Producer` sends their records,
/// and `TransactionChannel` talks to the coordinators.
///
/// EndTxn is sent only after all batches of the transaction are complete.
final class TransactionalProducer: Sendable {
    /// How long an abort may go on after its task was cancelled.
    private static let graceMilliseconds: Int64 = 5000

    let producer: Producer
    let coordinator: TransactionChannel
    private let isBusy = Atomic(false)

    init(_ cluster: Cluster, _ settings: ProducerSettings, id: String) throws {
        guard (1...Int(Int16.max)).contains(id.utf8.count) else {
            throw KafkaError(.invalidArgument, "a transactional id has 1 to \(Int16.max) bytes")
        }
        coordinator = TransactionChannel(
            cluster, transactionalID: id, timeout: settings.transactionTimeout)
        producer = try Producer(cluster, settings, coordinator: coordinator)
    }

    /// Commits if `body` returns and all of its records are delivered. Otherwise aborts.
    ///
    /// - Parameter fences: whether to take a new epoch first, even from a successor.
    func run(
        fences: Bool = false, isolation: isolated (any Actor)? = #isolation,
        _ body: (KafkaTransaction) async throws -> Void
    ) async throws {
        guard !isBusy.exchange(true, ordering: .acquiring) else {
            throw KafkaError.transactionInUse(coordinator.transactionalID)
        }
        defer { isBusy.store(false, ordering: .releasing) }
        let number = try await begin(fences: fences)
        do {
            try await body(KafkaTransaction(self, number: number))
            try await commit(number)
        } catch {
            // A commit that may have succeeded is left to the next transaction, which repeats it.
            if case .ending(commits: true) = coordinator.phase { throw error }
            await abort(number)
            // A partition's leader only says that the epoch is old. The coordinator says why.
            if (error as? KafkaError)?.code == ErrorCode.invalidProducerEpoch.rawValue,
                case .failed(let reason) = coordinator.phase
            {
                throw reason
            }
            throw error
        }
    }

    /// Makes sure that the transaction cannot commit. Returns false if its scope has ended.
    func doom(_ number: Int, because error: any Error) -> Bool {
        let failure = error as? KafkaError ?? .transactionAborted("\(error)")
        return producer.withState { state in
            guard state.machine.transaction?.number == number,
                state.machine.transaction?.takesRecords == true
            else { return false }
            state.machine.doom(failure)
            state.machine.advance(now: producer.cluster.clock.monotonic())
            return true
        }
    }

    private func begin(fences: Bool) async throws -> Int {
        try await settle()
        if fences { coordinator.forgetEpoch() }
        let unusable = producer.withState { $0.machine.needsNewEpoch ? $0.machine.identity : nil }
        let (identity, addsPartitions) = try await coordinator.begin(avoiding: unusable)
        return producer.withState {
            $0.machine.beginTransaction(as: identity, addsPartitions: addsPartitions)
        }
    }

    private func commit(_ number: Int) async throws {
        stopTakingRecords(number, error: nil)
        try await settle()
        let scope = producer.withState { $0.machine.transaction }
        if let failure = scope?.failure { throw failure.withDefiniteOutcome }
        try Task.checkCancellation()
        coordinator.decide(commits: true, hasProduced: scope?.hasSent == true)
        try await coordinator.end()
    }

    /// If this fails, the next transaction or the coordinator's timeout completes the abort.
    private func abort(_ number: Int) async {
        stopTakingRecords(number, error: .transactionAborted("its scope has thrown an error"))
        let hasSent = producer.withState { $0.machine.transaction?.hasSent == true }
        coordinator.decide(commits: false, hasProduced: hasSent)
        // A task of its own, because an open transaction holds up every read_committed consumer.
        let aborting = producer.cluster.task { [self] in
            guard (try? await settle()) != nil else { return }
            try? await coordinator.end()
        }
        await withTaskCancellationHandler {
            await aborting.value
        } onCancel: {
            producer.cluster.after(milliseconds: Self.graceMilliseconds) { aborting.cancel() }
        }
    }

    private func stopTakingRecords(_ number: Int, error: KafkaError?) {
        let now = producer.cluster.clock.monotonic()
        producer.withState { $0.machine.endTransaction(number, error: error, now: now) }
    }

    /// Waits until all batches are complete, whatever their results.
    private func settle() async throws {
        do { try await producer.flush() } catch let error as KafkaError where error.kind != .closed
        {}
    }
}

/// A client's transactional producers, by id. Each keeps its epoch until the client closes.
final class TransactionalProducers: KafkaPart {
    private let all = Mutex<[ExactString: TransactionalProducer]>([:])

    func producer(for id: String, of kafka: Kafka) throws -> TransactionalProducer {
        try all.withLock { all in
            if let known = all[id] { return known }
            let new = try TransactionalProducer(kafka.cluster, kafka.settings.producer, id: id)
            all[id] = new
            return new
        }
    }

    /// Transactions end with their scopes, so there is nothing to flush.
    func close(by deadline: MonotonicTime) async throws {
        for one in all.withLock({ Array($0.values) }) { one.producer.step(.closed) }
    }
}
