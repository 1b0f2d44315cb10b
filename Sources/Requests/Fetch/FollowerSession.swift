internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// What a leader remembers of one follower's fetches (KIP-227), so that a fetch costs what has changed and
/// not what there is.
///
/// States: *idle* between an answer and the next request; *waiting* with a request, which is held until there
/// are records, an error, or its time is up; *ended*. A partition in it is *open* or *quiet*. All that is open
/// is read for each request. One that is quiet has nothing to tell: the follower is in sync, has every record,
/// and knows that it is committed. It opens when the partition wakes it or the follower names it.
///
/// The session stays parked with its partitions from request to request. It belongs to one connection.
///
/// Invariant: it is parked with every quiet partition. Leaders change on another thread, so one and the same
/// reading says where it parks and what becomes quiet.
final class FollowerSession: PartitionWaiter, Sendable {
    private struct Entry {
        var target: FetchTarget
        /// Where the session is parked.
        var partition: Partition?
        var isOpen = true
    }
    private struct Held {
        let call: Call<FetchResponse>
        let reading: FetchReading
        /// Has every partition in its answer.
        let isFull: Bool
        var timer: TimerToken?
    }
    private final class State {
        /// What the next request must carry.
        var nextEpoch: Int32 = 1
        var entries: [Int: Entry] = [:]
        var places: [FetchTarget.Identity: Int] = [:]
        var lastPlace = 0
        /// In the order in which they are read: under a limit of bytes each gets its turn.
        var open: [Int] = []
        var held: Held?
    }
    private struct Woken {
        var places: Set<Int> = []
        /// A request is held, and nobody is on the way to look.
        var mustTell = false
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
        update(request)
        let reading = FetchReading(
            plan: FetchPlan(session: id, isIncremental: !isFirst, targets: []),
            version: call.version, view: context.view,
            maxBytes: max(min(Int(request.maxBytes), context.maxBytes), 0),
            minBytes: Int(request.minBytes), isolation: .uncommitted, follower: follower,
            connection: connection.id, checks: context.checks)
        state.held = Held(call: call, reading: reading, isFull: isFirst)
        openWoken()
        read(isNews: true, isLast: request.maxWaitMs <= 0 || context.longPolls.haveEnded)
        if state.held != nil { hold(call, for: Int64(request.maxWaitMs)) }
    }

    /// What it names is open, and comes after the others.
    private func update(_ request: FetchRequest) {
        var moved: Set<Int> = []
        for target in request.forgotten {
            guard let place = state.places.removeValue(forKey: target.identity) else { continue }
            state.entries.removeValue(forKey: place)?.partition?.unpark(self)
            moved.insert(place)
        }
        var named: [Int] = []
        for target in FetchTarget.distinct(request.named) {
            let place = state.places[target.identity] ?? state.lastPlace + 1
            state.lastPlace = max(state.lastPlace, place)
            state.places[target.identity] = place
            // The new target does not say what was told last, so the high watermark is told again.
            state.entries[place, default: Entry(target: target)].target = target
            state.entries[place]?.isOpen = true
            moved.insert(place)
            named.append(place)
        }
        if !moved.isEmpty { state.open.removeAll { moved.contains($0) } }
        state.open += named
    }

    var partitionCount: Int { state.entries.count }

    // MARK: Waiting

    private func hold(_ call: Call<FetchResponse>, for milliseconds: Int64) {
        let loop = connection.loop
        state.held?.timer = loop.schedule(at: loop.now.adding(milliseconds: milliseconds)) {
            [self] in
            state.held?.timer = nil
            finish()
        }
        // No other request will come.
        connection.whenEnding(call.slot, .longPoll) { [self] in context.end(self) }
        awaitNews()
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
        if state.held == nil { return }
        openWoken()
        read(isNews: false, isLast: true)
    }

    func wake(at place: Int) {
        let mustTell = woken.withLock { woken in
            woken.places.insert(place)
            defer { woken.mustTell = false }
            return woken.mustTell
        }
        guard mustTell else { return }
        // After the turn of the loop that appends, so that all it appends shares one fetch round.
        let waker = context.loops.first { $0.isCurrent } ?? connection.loop
        waker.execute { [self] in connection.loop.enter { [self] in readWoken() } }
    }

    private func readWoken() {
        openWoken()
        if state.held == nil { return }
        read(isNews: false, isLast: context.longPolls.haveEnded)
        if state.held != nil { awaitNews() }
    }

    private func openWoken() {
        let places = woken.withLock { woken in
            defer { woken = Woken() }
            return woken.places.sorted()
        }
        for place in places where state.entries[place]?.isOpen == false {
            state.entries[place]?.isOpen = true
            state.open.append(place)
        }
    }

    // MARK: Answers

    /// Reads all that is open, and answers if that is enough.
    ///
    /// - Parameters:
    ///   - isNews: false where the same request is read again.
    ///   - isLast: whatever there is, is enough.
    private func read(isNews: Bool, isLast: Bool) {
        guard let held = state.held else { return }
        let places = state.open
        let reading = held.reading.reading(places.compactMap { state.entries[$0]?.target })
        var outcome = reading.read(isNews: isNews)
        #if APUS_SABOTAGE
        if park(at: places, outcome.sources), isSabotaged("quietPartition") {
            outcome = reading.read()
        }
        #else
        _ = park(at: places, outcome.sources)
        #endif
        let isEnough =
            isLast || outcome.isCutShort || outcome.byteCount >= reading.minBytes
            || outcome.data.contains { $0.errorCode != 0 }
        if isEnough {
            answer(held, places, &outcome, reading.plan)
        } else if !held.isFull {
            keepOpen(places, outcome) { outcome.isNews(at: $0) || !outcome.targets[$0].isSettled }
        }
    }

    /// Waits with partitions that are new. They count as woken: what came since they were read told nobody.
    /// Returns whether there were any.
    private func park(at places: [Int], _ sources: [Partition?]) -> Bool {
        var hasParked = false
        for (place, source) in zip(places, sources) where state.entries[place]?.partition !== source
        {
            state.entries[place]?.partition?.unpark(self)
            source?.park(self, at: place, forEnd: true)
            state.entries[place]?.partition = source
            if source == nil { continue }
            wake(at: place)
            hasParked = true
        }
        return hasParked
    }

    private func answer(
        _ held: Held, _ places: [Int], _ outcome: inout FetchOutcome, _ plan: FetchPlan
    ) {
        state.held = nil
        if let timer = held.timer { connection.loop.cancel(timer) }
        let response = outcome.response(to: plan, for: connection, suspect: context.suspect)
        for (place, target) in zip(places, outcome.targets) {
            state.entries[place]?.target = target
        }
        keepOpen(places, outcome) { !outcome.targets[$0].isSettled }
        held.call.answer(response, knowing: context.view)
    }

    /// Those that had records come after the others.
    private func keepOpen(
        _ places: [Int], _ outcome: FetchOutcome, where isOpen: (Int) -> Bool
    ) {
        var (first, last): ([Int], [Int]) = ([], [])
        for (index, place) in places.enumerated() {
            if !isOpen(index) {
                state.entries[place]?.isOpen = false
            } else if outcome.byteCount(at: index) > 0 {
                last.append(place)
            } else {
                first.append(place)
            }
        }
        state.open = first + last
    }

    /// Answers what is held, and waits with no partition any more. On the loop.
    func end() {
        finish()
        for (_, entry) in state.entries.inRepeatableOrder(by: \.key) {
            entry.partition?.unpark(self)
        }
        (state.entries, state.places, state.open, state.held) = ([:], [:], [], nil)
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
        let now = world.clock.monotonic()
        return sessions.withLock { sessions in
            guard let session = sessions[id]?.session, session.connection === connection else {
                return nil
            }
            sessions[id]?.lastUsed = now
            return session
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
