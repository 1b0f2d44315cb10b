internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// The followers' sessions of a broker. Callable from any thread.
final class FollowerSessions: Sendable {
    private struct Kept {
        let session: FollowerSession
        var lastUsed: MonotonicTime
        var partitionCount = 0
    }
    /// A follower asks at least every half second, so one that is silent for so long is gone.
    private static let patience: Int64 = 120_000
    /// Partitions in one.
    private static let partitionLimit = 100_000

    let view: CurrentView
    let longPolls: LongPolls
    let maxBytes: Int
    let checks: ReadChecks?
    /// Those that append records.
    let loops: [any EventLoop]
    let suspect: @Sendable (Partition, Offset) -> Void
    private let world: World
    private let limit: Int
    private let sessions = Guarded<[Int32: Kept]>([:])

    /// - Parameter limit: `max.incremental.fetch.session.cache.slots`
    init(
        view: CurrentView, longPolls: LongPolls, world: World, limit: Int, maxBytes: Int,
        checks: ReadChecks? = nil, loops: [any EventLoop] = [],
        suspect: @escaping @Sendable (Partition, Offset) -> Void
    ) {
        self.view = view
        self.longPolls = longPolls
        self.world = world
        self.limit = limit
        self.maxBytes = maxBytes
        self.checks = checks
        self.loops = loops
        self.suspect = suspect
        longPolls.whenEnded { [weak self] in self?.endAll() }
    }

    /// An idle session and its partitions refer to each other, so they would outlive the broker.
    private func endAll() {
        let all = sessions.withLock { exchange(&$0, with: [:]) }
        for (_, kept) in all.sorted(by: { $0.key < $1.key }) { endOnLoop(kept.session) }
    }

    /// Answers a follower's request in its session, or begins one for it. Returns false, and does nothing,
    /// for a request without a session, and where there is no room for another.
    func take(
        _ request: FetchRequest, from follower: FetchingFollower, _ call: Call<FetchResponse>
    ) -> Bool {
        let isFirst = request.sessionEpoch == 0
        if request.sessionEpoch <= 0, let old = remove(request.sessionId) { endOnLoop(old) }
        if request.sessionEpoch < 0 { return false }
        let found = isFirst ? begin(call.connection) : find(request.sessionId, call.connection)
        guard let found else { return false }
        if request.topics.reduce(found.partitionCount, { $0 + $1.partitions.count })
            > Self.partitionLimit
        {
            end(found)
            return false
        }
        let before = found.partitionCount
        found.take(request, from: follower, call, isFirst: isFirst)
        if found.partitionCount != before {
            makeRoom(for: found, limit: call.rules.maximumElements)
        }
        return true
    }

    /// Ends the sessions that were silent longest, until all together have at most `limit` partitions.
    private func makeRoom(for session: FollowerSession, limit: Int) {
        let gone = sessions.withLock { sessions -> [FollowerSession] in
            sessions[session.id]?.partitionCount = session.partitionCount
            var total = sessions.values.reduce(0) { $0 + $1.partitionCount }
            if total <= limit { return [] }
            var gone: [FollowerSession] = []
            let byAge = sessions.sorted {
                ($0.value.lastUsed, $0.key) < ($1.value.lastUsed, $1.key)
            }
            for (id, kept) in byAge where total > limit {
                total -= kept.partitionCount
                sessions[id] = nil
                gone.append(kept.session)
            }
            return gone
        }
        for session in gone { endOnLoop(session) }
    }

    private func begin(_ connection: any Connection) -> FollowerSession? {
        let now = world.clock.monotonic()
        let id = Int32(truncatingIfNeeded: world.random.next() >> 33) | 1
        let (session, gone) = sessions.withLock {
            sessions -> (FollowerSession?, [FollowerSession])
            in
            let silent = sessions.filter {
                $0.value.lastUsed.adding(milliseconds: Self.patience) < now
            }
            for id in silent.keys { sessions[id] = nil }
            let gone = silent.sorted { $0.key < $1.key }.map(\.value.session)
            if sessions.count >= limit || sessions[id] != nil || longPolls.haveEnded {
                return (nil, gone)
            }
            let session = FollowerSession(id: id, connection, context: self)
            sessions[id] = Kept(session: session, lastUsed: now)
            return (session, gone)
        }
        for session in gone { endOnLoop(session) }
        return session
    }

    /// A session goes no further than its connection.
    private func find(_ id: Int32, _ connection: any Connection) -> FollowerSession? {
        let now = connection.loop.now
        return sessions.withLock { sessions in
            guard let index = sessions.index(forKey: id),
                sessions.values[index].session.connection === connection
            else { return nil }
            sessions.values[index].lastUsed = now
            return sessions.values[index].session
        }
    }

    private func remove(_ id: Int32) -> FollowerSession? {
        sessions.withLock { $0.removeValue(forKey: id)?.session }
    }

    /// On the session's loop.
    func end(_ session: FollowerSession) {
        _ = remove(session.id)
        session.end()
    }

    private func endOnLoop(_ session: FollowerSession) {
        session.connection.loop.execute { session.end() }
    }
}
