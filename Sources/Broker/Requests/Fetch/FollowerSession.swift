internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// What a leader remembers of one follower's fetches (KIP-227), so that a fetch costs what has changed and
/// not what there is.
///
/// States: *idle* between an answer and the next request; *waiting* with a request, which is held until there
/// are records, an error, or its time is up; *ended*. If the first request offers it, the session is *streaming*
/// instead of idle or waiting, and its `FollowerStream` has the partitions.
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
        var stream: FollowerStream?
        /// When the time of the held request is up, or the stream is due.
        var deadline = MonotonicTime(nanoseconds: 0)
        /// It outlasts requests that are answered early, and is set again when it runs out.
        var timer: (token: TimerToken, time: MonotonicTime)?
    }
    private struct Woken {
        /// Each once.
        private(set) var places: [Int] = []
        /// By place, whether it is among `places`.
        private var flags: [Bool] = []
        /// A request is held or the session streams, and nobody is on the way to look.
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
        func makeReading() -> FetchReading {
            FetchReading(
                plan: FetchPlan(session: id, isIncremental: !isFirst, targets: []),
                version: call.version, view: context.view,
                maxBytes: max(min(Int(request.maxBytes), context.maxBytes), 0),
                minBytes: Int(request.minBytes), isolation: .uncommitted, follower: follower,
                connection: connection.id, checks: context.checks)
        }
        if isFirst, acceptStream(request, call) { return }
        if let stream = state.stream {
            guard stream.apply(request, call, of: self, reading: makeReading()) else {
                context.end(self)
                return call.close("its count of a stream's responses is wrong")
            }
            send(stream, isNews: true)
            return call.answerNothing()
        }
        // The follower has something to say that does not wait for records.
        finish()
        state.partitions.update(request, of: self)
        let reading = makeReading()
        let isLast = request.maxWaitMs <= 0 || context.longPolls.haveEnded
        if answerIfEnough(call, reading, isNews: true, isLast: isLast) { return }
        state.held = Held(call: call, reading: reading)
        state.deadline = connection.loop.now.adding(milliseconds: Int64(request.maxWaitMs))
        watchDeadline()
        // No other request will come.
        connection.whenEnding(call.slot, .longPoll) { [self] in context.end(self) }
        awaitNews()
    }

    var partitionCount: Int { state.stream?.partitionCount ?? state.partitions.count }

    // MARK: Streaming

    /// Returns false, and does nothing, unless both brokers want a stream.
    private func acceptStream(_ request: FetchRequest, _ call: Call<FetchResponse>) -> Bool {
        let window = min(
            Int(request.streamWindowBytes), context.view.now.settings.replicas.streamWindowBytes,
            call.rules.maximumMemory)
        guard window > 0 else { return false }
        state.stream = FollowerStream(
            request, of: self, windowBytes: window, suspect: context.suspect)
        call.answer(.with { ($0.sessionId, $0.streamRequests) = (id, 0) })
        return true
    }

    private func send(_ stream: FollowerStream, isNews: Bool) {
        if connection.isClosed { return context.end(self) }
        woken.withLock { woken in
            woken.drain(stream.open)
            woken.mustTell = true
        }
        stream.send(for: self, isNews: isNews)
        state.deadline = stream.deadline(after: connection.loop.now)
        watchDeadline()
    }

    /// Lets the stream go on once the socket has taken all that was sent.
    func awaitDrain() {
        connection.whenSent { [self] in
            connection.loop.execute { [self] in
                state.stream?.noteDrained()
                readWoken()
            }
        }
    }

    // MARK: Waiting

    private func watchDeadline() {
        let deadline = state.deadline
        if let timer = state.timer {
            if timer.time <= deadline { return }
            connection.loop.cancel(timer.token)
        }
        let token = connection.loop.schedule(at: deadline) { [self] in
            state.timer = nil
            if let stream = state.stream { return send(stream, isNews: false) }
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
        if let stream = state.stream { return send(stream, isNews: false) }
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
        state.stream.take()?.end(self)
    }
}
