internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// What a leader remembers of one follower's fetches (KIP-227), so that a fetch costs what has changed and
/// not what there is.
///
/// States: *idle* between an answer and the next request; *waiting* with a request, which is held until there
/// are records, an error, or its time is up; *ended*.
///
/// The session stays parked with its partitions (`FollowedPartitions`) from request to request. It belongs to
/// one connection.
final class FollowerSession: PartitionWaiter, Sendable {
    private struct Held {
        let call: Call<FetchResponse>
        let reading: FetchReading
    }
    private final class State {
        /// What the next request must carry.
        var nextEpoch: Int32 = 1
        var partitions = FollowedPartitions()
        var held: Held?
        /// When the time of the held request is up.
        var deadline = MonotonicTime(nanoseconds: 0)
        /// It outlasts requests that are answered early, and is set again when it runs out.
        var timer: (token: TimerToken, time: MonotonicTime)?
    }
    private struct Woken {
        /// Each once.
        private(set) var places: [Int] = []
        /// By place, whether it is among `places`.
        private var flags: [Bool] = []
        /// A request is held, and nobody is on the way to look.
        var mustTell = false

        mutating func insert(_ place: Int) {
            while flags.count <= place { flags.append(false) }
            if !exchange(&flags[place], with: true) { places.append(place) }
        }

        /// Removes all places, and visits them in ascending order.
        mutating func drain(_ visit: (Int) -> Void) {
            mustTell = false
            if places.isEmpty { return }
            if places.count > 1 { places.sort() }
            for place in places {
                flags[place] = false
                visit(place)
            }
            places.removeAll(keepingCapacity: true)
        }
    }

    let id: Int32
    let connection: any Connection
    private let context: FollowerSessions
    private let bound: LoopBound<State>
    private var state: State { bound.hotValue }
    private let woken = Guarded(Woken())

    init(id: Int32, _ connection: any Connection, context: FollowerSessions) {
        self.id = id
        self.connection = connection
        self.context = context
        bound = LoopBound(State(), on: connection.loop)
    }

    // MARK: Requests

    /// Takes the session's next request.
    ///
    /// - Parameter isFirst: the request names all partitions, and its answer has all of them.
    func take(
        _ request: FetchRequest, from follower: FetchingFollower, _ call: Call<FetchResponse>,
        isFirst: Bool
    ) {
        if !isFirst {
            guard request.sessionEpoch == state.nextEpoch else {
                return call.answer(.error(.invalidFetchSessionEpoch))
            }
            state.nextEpoch = state.nextEpoch == .max ? 1 : state.nextEpoch + 1
        }
        // The follower has something to say that does not wait for records.
        finish()
        state.partitions.update(request, of: self)
        let reading = FetchReading(
            plan: FetchPlan(session: id, isIncremental: !isFirst, targets: []),
            version: call.version, view: context.view,
            maxBytes: max(min(Int(request.maxBytes), context.maxBytes), 0),
            minBytes: Int(request.minBytes), isolation: .uncommitted, follower: follower,
            connection: connection.id, checks: context.checks)
        let isLast = request.maxWaitMs <= 0 || context.longPolls.haveEnded
        if answerIfEnough(call, reading, isNews: true, isLast: isLast) { return }
        state.held = Held(call: call, reading: reading)
        state.deadline = connection.loop.now.adding(milliseconds: Int64(request.maxWaitMs))
        watchDeadline()
        // No other request will come.
        connection.whenEnding(call.slot, .longPoll) { [self] in context.end(self) }
        awaitNews()
    }

    var partitionCount: Int { state.partitions.count }

    // MARK: Waiting

    private func watchDeadline() {
        let deadline = state.deadline
        if let timer = state.timer {
            if timer.time <= deadline { return }
            connection.loop.cancel(timer.token)
        }
        let token = connection.loop.schedule(at: deadline) { [self] in
            state.timer = nil
            if state.held == nil { return }
            if state.deadline <= deadline { finish() } else { watchDeadline() }
        }
        state.timer = (token, deadline)
    }

    /// Has the next partition that wakes it tell the loop. What woke it since it was read told nobody.
    private func awaitNews() {
        let hasNews = woken.withLock { woken in
            woken.mustTell = woken.places.isEmpty
            return !woken.mustTell
        }
        if hasNews || context.longPolls.haveEnded {
            connection.loop.execute { [self] in readWoken() }
        }
    }

    /// Answers what is held, with what there is.
    private func finish() {
        guard let held = state.held.take() else { return }
        _ = answerIfEnough(held.call, held.reading, isNews: false, isLast: true)
    }

    func wake(at place: Int) {
        let mustTell = woken.withLock { woken in
            woken.insert(place)
            defer { woken.mustTell = false }
            return woken.mustTell
        }
        guard mustTell else { return }
        // After the turn of the loop that appends, so that all it appends shares one fetch round.
        let waker = context.loops.first { $0.isCurrent } ?? connection.loop
        if waker === connection.loop { return waker.execute { [self] in readWoken() } }
        waker.execute { [self] in connection.loop.execute { [self] in readWoken() } }
    }

    private func readWoken() {
        guard let held = state.held.take() else { return }
        let isLast = context.longPolls.haveEnded
        if answerIfEnough(held.call, held.reading, isNews: false, isLast: isLast) { return }
        state.held = held
        awaitNews()
    }

    // MARK: Answers

    /// Reads all that is open or woken, and answers if that is enough. Returns whether it has answered.
    ///
    /// - Parameters:
    ///   - isNews: false where the same request is read again.
    ///   - isLast: whatever there is, is enough.
    private func answerIfEnough(
        _ call: Call<FetchResponse>, _ reading: FetchReading, isNews: Bool, isLast: Bool
    ) -> Bool {
        func read(_ partitions: inout FollowedPartitions) -> FetchAnswer? {
            woken.withLock { $0.drain { partitions.open($0) } }
            partitions.read(reading, isNews: isNews, for: self)
            let isFull = !reading.plan.isIncremental
            guard
                isLast || partitions.outcome.isCutShort || partitions.outcome.hasAnyError
                    || partitions.outcome.byteCount >= reading.minBytes
            else {
                partitions.keepWaiting(isFull: isFull)
                return nil
            }
            partitions.noteSent(to: reading.connection, isFull: isFull, suspect: context.suspect)
            defer { partitions.endReading() }
            return call.prepare(partitions.outcome, session: id)
        }
        guard let answer = read(&state.partitions) else { return false }
        // Keep this last: a connection may hand over its next request, or end, before it returns.
        call.answer(answer, knowing: reading.view)
        return true
    }

    /// Answers what is held, and waits with no partition any more. On the loop.
    func end() {
        finish()
        if let timer = state.timer.take() { connection.loop.cancel(timer.token) }
        state.partitions.removeAll(of: self)
    }
}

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
        let id = FetchPlan.newSession(world.random)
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
