internal import ApusConnections
package import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// The share partitions whose state this broker stores.
package typealias ShareCoordinator = ShardSet<ShareShard>

extension ShardSet where Shard == ShareShard {
    func submit(
        _ operation: ShareStateOperation, on key: SharePartitionKey,
        for connection: (any Connection)? = nil,
        _ done: @escaping @Sendable (ShareStateOutcome) -> Void
    ) {
        submit(
            key.coordinatorKey, version: 0, client: ShardClient(id: "", host: ""), on: connection
        ) {
            $0.handle(operation, on: key, $1)
        } answer: { (result: Result<ShareShard.Answer, Refusal>) in
            done(result.flatMap(\.outcome))
        }
    }

    /// The share partitions of these shards that wait for dead letters, in the partitions that a broker leads.
    func pendingLetters(
        ledBy broker: BrokerID, in image: MetadataImage,
        _ done: @escaping @Sendable ([SharePartitionKey]) -> Void
    ) {
        overviews { all in
            done(
                all.flatMap(\.pendingLetters).filter {
                    image.topic($0.topic)?[$0.partition]?.leader == broker
                })
        }
    }
}

/// Reaches the coordinator of a share partition, on this broker or on another, and creates
/// `__share_group_state` on first use.
///
/// Callable from any thread that holds no lock. Each call calls back exactly once, on any thread, maybe
/// before it returns. A call is retried while the coordinator moves or loads, for `patience` at most.
/// After a failure its change may or may not be stored.
///
/// Order: a share partition has one call under way, and its other calls wait in their order. Writes that
/// wait together are merged into one. Share partitions do not wait for each other.
final class ShareStates: Sendable {
    typealias Done<T> = @Sendable (Result<T, Refusal>) -> Void

    private struct Pending: Sendable {
        var operation: ShareStateOperation
        var callers: [Done<SharePartitionState>]
        let deadline: MonotonicTime
        var backoff = Backoff(10...500)
    }

    private struct State {
        /// The first call of each queue is under way.
        var queues: [SharePartitionKey: [Pending]] = [:]
        var callerCount = 0
        var isCreatingTopic = false
        var isStopped = false
    }

    /// In milliseconds; less than the 30 seconds that clients wait for a response.
    private static let patience: Int64 = 15_000
    /// Calls that may wait, in all and for one share partition. Merged writes count once for the latter.
    private static let (callerLimit, queueLimit) = (100_000, 1000)
    /// A write with more ranges is not merged with the next.
    private static let mergeLimit = 1000
    private static let stopping = Refusal(.coordinatorNotAvailable, "the broker is stopping")

    private let state = Guarded(State())
    private let view: CurrentView
    private let shards: ShareCoordinator
    private let remote: RemoteShareCoordinators
    private let creation: TopicCreation
    private let clock: any Clock

    init(
        view: CurrentView, shards: ShareCoordinator, peers: PeerDirectory, creation: TopicCreation,
        clock: any Clock
    ) {
        self.view = view
        self.shards = shards
        remote = RemoteShareCoordinators(peers, commitMilliseconds: shards.topic.commitMilliseconds)
        self.creation = creation
        self.clock = clock
    }

    /// Discards the share partition's state, unless this repeats an earlier call.
    func initialize(
        _ key: SharePartitionKey, stateEpoch: Int32, startOffset: Offset,
        progress: ShareProgress = .empty, _ done: @escaping Done<Void>
    ) {
        enqueue(
            .initialize(stateEpoch: stateEpoch, startOffset: startOffset, progress: progress), key
        ) {
            done($0.map { _ in })
        }
    }

    /// Also fences the leaders of earlier epochs.
    func read(
        _ key: SharePartitionKey, leaderEpoch: LeaderEpoch,
        _ done: @escaping Done<SharePartitionState>
    ) {
        enqueue(.read(leaderEpoch), key) { outcome in
            done(
                outcome.map { state in
                    var state = state
                    state.leaderEpoch = leaderEpoch
                    return state
                })
        }
    }

    /// The ranges of `change` may be in any order.
    func write(
        _ key: SharePartitionKey, _ change: SharePartitionState, _ done: @escaping Done<Void>
    ) {
        enqueue(.write(change.normalized), key) { done($0.map { _ in }) }
    }

    /// Also succeeds if the state or the topic does not exist, or the state has a higher epoch and stays.
    func delete(_ key: SharePartitionKey, stateEpoch: Int32, _ done: @escaping Done<Void>) {
        enqueue(.delete(stateEpoch: stateEpoch), key) { done($0.map { _ in }) }
    }

    /// The state, as a rule without its ranges; `.absent` if there is none.
    func summary(
        _ key: SharePartitionKey, withRanges: Bool = false,
        _ done: @escaping Done<SharePartitionState>
    ) {
        enqueue(withRanges ? .copy : .summary, key, done)
    }

    /// Asks each share coordinator once for this broker's share partitions that wait for dead letters.
    ///
    /// - Parameter found: called for each broker that responds.
    func findPendingLetters(_ found: @escaping @Sendable ([SharePartitionKey]) -> Void) {
        let now = view.now
        guard let topic = now.image.topic(named: shards.topic.name),
            !state.withLock({ $0.isStopped })
        else { return }
        let own = now.settings.nodeID
        for broker in Set(topic.partitions.map(\.leader)).sorted() where broker != .none {
            if broker == own {
                shards.pendingLetters(ledBy: own, in: now.image, found)
            } else {
                remote.askForPendingLetters(ledBy: own, at: broker, found)
            }
        }
    }

    /// After each new view; see `PeerDirectory.giveUpFenced`.
    func giveUpFenced() { remote.peers.giveUpFenced() }

    /// Fails every call, now and from now on.
    func stop() {
        let queues = state.withLock { state in
            state.isStopped = true
            return exchange(&state.queues, with: [:])
        }
        remote.close()
        for (_, queue) in queues.sorted(by: { $0.key < $1.key }) {
            for done in queue.flatMap(\.callers) { done(.failure(Self.stopping)) }
        }
    }

    // MARK: The queue of a share partition

    private func enqueue(
        _ operation: ShareStateOperation, _ key: SharePartitionKey,
        _ done: @escaping Done<SharePartitionState>
    ) {
        let deadline = clock.monotonic().adding(milliseconds: Self.patience)
        let isFirst = state.withLock { state -> Result<Bool, Refusal> in
            if state.isStopped { return .failure(Self.stopping) }
            let count = state.queues[key]?.count ?? 0
            guard state.callerCount < Self.callerLimit, count < Self.queueLimit else {
                return .failure(
                    Refusal(.coordinatorNotAvailable, "too many calls wait for share coordinators"))
            }
            state.callerCount += 1
            if count > 1, case .write(let change) = operation,
                case .write(var merged)? = state.queues[key]?.last?.operation,
                merged.stateEpoch == change.stateEpoch, merged.leaderEpoch == change.leaderEpoch,
                merged.sequence == 0, change.sequence == 0,
                merged.ranges.count + change.ranges.count <= Self.mergeLimit
            {
                merged.merge(change)
                state.queues[key]?[count - 1].operation = .write(merged)
                state.queues[key]?[count - 1].callers.append(done)
            } else {
                state.queues[key, default: []].append(
                    Pending(operation: operation, callers: [done], deadline: deadline))
            }
            return .success(count == 0)
        }
        switch isFirst {
        case .success(let isFirst): if isFirst { attempt(operation, key) }
        case .failure(let refusal): done(.failure(refusal))
        }
    }

    /// Ends the call that is under way, and starts the next.
    private func finish(_ key: SharePartitionKey, with outcome: ShareStateOutcome) {
        // It stays in the queue while its callers run, so that the next cannot overtake them.
        let callers = state.withLock { state in
            let callers = state.queues[key]?[0].callers ?? []
            state.queues[key]?[0].callers = []
            state.callerCount -= callers.count
            return callers
        }
        for done in callers { done(outcome) }
        let next = state.withLock { state in
            state.queues[key]?.removeFirst()
            let next = state.queues[key]?.first?.operation
            if next == nil { state.queues[key] = nil }
            return next
        }
        if let next { attempt(next, key) }
    }

    // MARK: One call

    private func attempt(_ operation: ShareStateOperation, _ key: SharePartitionKey) {
        let done: Done<SharePartitionState> = { [self] outcome in
            guard case .failure(let refusal) = outcome else { return finish(key, with: outcome) }
            // A failure may be immediate, and must not recurse through the whole queue.
            remote.peers.loop.execute { [self] in failed(operation, key, refusal) }
        }
        let now = view.now
        switch shards.coordinator(of: key.coordinatorKey, in: now.image) {
        case now.settings.nodeID?: shards.submit(operation, on: key, done)
        case let broker?: remote.send(operation, on: key, to: broker, done)
        case nil:
            createTopic()
            done(.failure(Refusal(.coordinatorNotAvailable, "\(shards.topic.name) does not exist")))
        }
    }

    private func failed(
        _ operation: ShareStateOperation, _ key: SharePartitionKey, _ refusal: Refusal
    ) {
        switch refusal.code {
        case .notCoordinator, .coordinatorNotAvailable, .coordinatorLoadInProgress,
            .requestTimedOut:
            break
        // The coordinator may not have seen the partition yet.
        case .unknownTopicOrPartition where view.now.image.topic(key.topic)?[key.partition] != nil:
            break
        // Kafka refuses to delete what went with its topic.
        case .unknownTopicOrPartition where operation.isDeletion:
            return finish(key, with: .success(.absent))
        default: return finish(key, with: .failure(refusal))
        }
        let loop = remote.peers.loop
        let now = clock.monotonic()
        let delay = state.withLock { state -> Int64? in
            guard let deadline = state.queues[key]?[0].deadline, now < deadline else { return nil }
            return state.queues[key]?[0].backoff.next()
        }
        guard let delay else { return finish(key, with: .failure(refusal)) }
        _ = loop.schedule(at: loop.now.adding(milliseconds: delay)) { [self] in
            if !state.withLock({ $0.isStopped }) { attempt(operation, key) }
        }
    }

    private func createTopic() {
        if state.withLock({ exchange(&$0.isCreatingTopic, with: true) }) { return }
        creation.create([shards.topic.name]) { [self] _ in
            state.withLock { $0.isCreatingTopic = false }
        }
    }
}
