internal import ApusPrimitives
internal import Synchronization

/// The metadata of the topics in use, for any thread. `Cluster+Metadata.swift` keeps it fresh.
///
/// A topic is *tracked* from `Cluster.track` on. Tracked topics are refreshed after
/// `metadata.max.age.ms`, and after a back-off when somebody calls `requestRefresh`.
final class MetadataCache: Sendable {
    /// What the next refresh asks for.
    struct Round {
        /// Tracked topics.
        let names: [String]
        /// The missing ones among them that the cluster may create.
        let creatable: [String]
        let asksForAll: Bool
        let done: Promise<Void>
    }

    private struct State {
        var routes = TopicRoutes()
        /// Whether the cluster may create the topic.
        var tracked: [ExactString: Bool] = [:]
        var tracksAll = false
        var allNames: [String]?
        var isRefreshing = false
        var wanted = Promise<Void>()
        var nextRound = Promise<Void>()
        var nextChange = Promise<Void>()
        var observers: [ObjectIdentifier: @Sendable () -> Void] = [:]
    }

    private let state = Mutex(State())
    private let changes = Atomic<Int>(0)

    /// Grows with every change. Cheap enough to compare for each record.
    var version: Int { changes.load(ordering: .acquiring) }

    /// The last known state, also of a topic that the last response lacked.
    subscript(name: String) -> ClusterMetadata.Topic? { state.withLock { $0.routes.topics[name] } }

    /// Why the last response lacked the topic: `missing`, or an error code. nil if it had it.
    func problem(of name: String) -> ClientError? { state.withLock { $0.routes.problems[name] } }

    /// The cluster's topics in order, internal ones too. nil until `Cluster.trackAll` has a response.
    var allNames: [String]? { state.withLock { $0.allNames } }

    /// Succeeds at the next change. Take it before reading, so that no change is missed.
    var nextChange: Promise<Void> { state.withLock { $0.nextChange } }

    /// Calls `observer` after each change, on any thread and under no lock. nil removes it.
    func observe(for owner: ObjectIdentifier, _ observer: (@Sendable () -> Void)?) {
        state.withLock { $0.observers[owner] = observer }
    }

    /// Asks for a refresh. Many calls lead to one request, and never to a busy loop.
    ///
    /// - Returns: the outcome of a refresh that begins after this call.
    @discardableResult func requestRefresh() -> Promise<Void> {
        let (wanted, round) = state.withLock { ($0.wanted, $0.nextRound) }
        wanted.succeed()
        return round
    }

    /// Takes over a leader that a Produce or Fetch response names (KIP-951), unless it is stale.
    /// Calls the observers, so the caller must not hold their locks.
    @discardableResult
    func noteLeader(_ leader: BrokerID, epoch: LeaderEpoch, of partition: TopicPartition) -> Bool {
        change { $0.routes.noteLeader(leader, epoch: epoch, of: partition) }
    }

    // MARK: For the cluster

    /// Returns whether the caller has to start the task that refreshes.
    func track(_ names: [String], creating: Bool, all: Bool) -> Bool {
        let (isNew, mustStart) = state.withLock { state in
            var isNew = all && !state.tracksAll
            state.tracksAll = state.tracksAll || all
            for name in names {
                let before = state.tracked[name]
                state.tracked[name] = creating || before == true
                if state.tracked[name] != before { isNew = true }
            }
            defer { state.isRefreshing = true }
            return (isNew, !state.isRefreshing)
        }
        if isNew { requestRefresh() }
        return mustStart
    }

    /// Succeeds when a refresh is requested.
    var wanted: Promise<Void> { state.withLock { $0.wanted } }

    func beginRound() -> Round {
        state.withLock { state in
            defer { (state.wanted, state.nextRound) = (Promise(), Promise()) }
            let routes = state.routes
            let creatable = state.tracked.filter { name, isCreatable in
                isCreatable && (routes.topics[name] == nil || routes.problems[name] != nil)
            }
            return Round(
                names: state.tracked.keys.sortedTexts, creatable: creatable.keys.sortedTexts,
                asksForAll: state.tracksAll, done: state.nextRound)
        }
    }

    /// - Parameter names: what the request asked for; nil for all topics.
    func apply(_ metadata: ClusterMetadata, askedFor names: [String]?) {
        change { state in
            if let names { return state.routes.apply(metadata, to: names.lazy.map(\.exact)) }
            guard state.tracksAll else { return false }
            let (before, all) = (state.allNames, metadata.topics.map(\.name))
            state.allNames = all
            for gone in (before ?? []).exactSet.subtracting(all.exactSet)
            where state.tracked[gone] == nil {
                state.routes.remove(gone)
            }
            return state.routes.apply(metadata, to: all.lazy.map(\.exact)) || before != all
        }
    }

    @discardableResult private func change(_ body: (inout State) -> Bool) -> Bool {
        let waiting: (Promise<Void>, [@Sendable () -> Void])? = state.withLock { state in
            guard body(&state) else { return nil }
            changes.add(1, ordering: .releasing)
            defer { state.nextChange = Promise() }
            return (state.nextChange, Array(state.observers.values))
        }
        guard let (promise, observers) = waiting else { return false }
        promise.succeed()
        for observer in observers { observer() }
        return true
    }
}
