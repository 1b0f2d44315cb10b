internal import ApusNetworking
internal import ApusPrimitives
internal import Synchronization

// A leader that is paused, or has lost its link, is replaced within seconds, but its connections stay open. A request there
// would wait for its whole timeout. So one that is overdue is given up, if its broker responds to nobody and no longer leads.

/// The requests that wait for a partition's leader, and may be sent twice.
///
/// Bound: the requests in flight.
final class LeaderWaits: Sendable {
    struct Wait: Sendable {
        let broker: BrokerID
        let connection: BrokerConnection
        let partitions: [TopicPartition]
        let began: MonotonicTime
        /// When its broker is checked next.
        var due: MonotonicTime
    }

    fileprivate struct State {
        var waits: [Int: Wait] = [:]
        var lastID = 0
        /// Whether a task checks them. It ends when it finds none.
        var isWatched = false
    }

    fileprivate let state = Mutex(State())

    func end(_ id: Int?) {
        if let id { _ = state.withLock { $0.waits.removeValue(forKey: id) } }
    }
}

extension Cluster {
    /// After this long a request is overdue, and a broker that has not completed a new connection is silent.
    private static let silenceMilliseconds: Int64 = 1000

    /// Returns the id for `leaderWaits.end`.
    ///
    /// - Parameter patience: how many milliseconds the broker may hold the request.
    nonisolated func beginWait(
        for partitions: [TopicPartition], at broker: BrokerID, over connection: BrokerConnection,
        patience: Int64 = 0
    ) -> Int {
        let now = clock.monotonic()
        let wait = LeaderWaits.Wait(
            broker: broker, connection: connection, partitions: partitions, began: now,
            due: now.adding(milliseconds: patience + Self.silenceMilliseconds))
        let (id, wasWatched) = leaderWaits.state.withLock { state in
            state.lastID += 1
            state.waits[state.lastID] = wait
            return (state.lastID, exchange(&state.isWatched, with: true))
        }
        if !wasWatched { tasks.start { try? await self.watchWaits() } }
        return id
    }

    private func watchWaits() async throws {
        var pause = Self.silenceMilliseconds
        while true {
            try await timers.sleep(milliseconds: pause)
            let first = leaderWaits.state.withLock { state in
                state.isWatched = !state.waits.isEmpty
                return state.waits.min { ($0.value.due, $0.key) < ($1.value.due, $1.key) }?.value
            }
            guard let first else { return }
            pause = min(
                max(first.due.milliseconds(since: clock.monotonic()), 0), Self.silenceMilliseconds)
            if pause == 0 { await check(first.broker) }
        }
    }

    private func check(_ broker: BrokerID) async {
        let isSilent = await isSilent(broker)
        let now = clock.monotonic()
        let overdue = leaderWaits.state.withLock { state in
            let own = state.waits.filter { $0.value.broker == broker && $0.value.due <= now }
            for (id, wait) in own {
                // A broker that is only slow is checked ever more rarely.
                let pause =
                    isSilent
                    ? 100 : max(now.milliseconds(since: wait.began), Self.silenceMilliseconds)
                state.waits[id]?.due = now.adding(milliseconds: pause)
            }
            return own.sorted { $0.key < $1.key }.map(\.value)
        }
        guard isSilent, !overdue.isEmpty else { return }
        let topics = overdue.flatMap(\.partitions).map(\.topic).exactSet.sortedTexts
        let deadline = now.adding(milliseconds: Self.silenceMilliseconds)
        guard let response = try? await metadata(of: topics, by: deadline) else { return }
        let moved = Set(
            ClusterMetadata(response).topics.flatMap { zip($0.partitionIDs, $0.partitions) }
                .filter { $1.leader != nil && $1.leader != broker }.map(\.0))
        for wait in overdue where wait.partitions.contains(where: moved.contains) {
            wait.connection.close(because: "broker \(broker) is silent, and no longer leads")
        }
    }

    /// False if there is no other broker to turn to. A silent one is asked last from then on.
    private func isSilent(_ broker: BrokerID) async -> Bool {
        guard brokers.count > 1, let endpoint = brokers.endpoint(of: broker) else { return false }
        let owner = ObjectIdentifier(leaderWaits)
        defer { hangUp(of: owner) }
        let deadline = clock.monotonic().adding(milliseconds: Self.silenceMilliseconds)
        do {
            _ = try await connection(to: endpoint, for: .dedicated(owner), by: deadline)
            return false
        } catch {
            if Self.endsAttempts(error) { return false }
            demote(endpoint.description)
            return true
        }
    }
}
