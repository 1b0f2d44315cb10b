internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// Fetch, versions 4 to 18.
///
/// - Long poll. It is answered
///   - when `minBytes` are there,
///   - when records end where a segment or a limit does, so that waiting brings no more,
///   - when there is an error, unless all that is wrong is that some partitions are unknown,
///   - after `maxWaitMs`, when the client sends no more, or when the broker stops.
/// - Incremental sessions (KIP-227), leader epoch fencing (KIP-320), topics by id from 13
///   (KIP-516). A consumer without a session gets an `ImplicitSession`, which it cannot see.
/// - Records leave as pieces of segment files. The first partition with data
///   gives at least one whole batch, whatever the limits say (KIP-74); later ones give none where
///   their first does not fit. After a whole batch may come a part of one.
/// - A partition that is named again is read once, from where it was named last. A topic may come
///   again with other partitions: Java consumers and Kafka's followers ask so.
/// - Consumers read up to the high watermark; with `isolation_level` 1 up to the last stable offset,
///   and are told which transactions were aborted (KIP-98). `minBytes` counts what they may read.
/// - Followers read up to the log's end. From where they ask says what they have, and they are told where
///   their log is another one (KIP-101, KIP-595). Those of Apus may turn their session into a `FollowerStream`.
///   One that is out of sync is told when old records arrived, so that its copy expires with the original.
/// - Reading from the closest replica (KIP-392), from 11 on: followers answer consumers, up to the high
///   watermark that they know; with `replica.selector.class` leaders name the replica in a consumer's rack.
///   A follower that is out of sync, or has fenced itself, names the leader. A consumer with neither a rack nor
///   a leader epoch is told of the leader in more cases (`Partition.servesAnyConsumer`), and instead of any error.
/// - A consumer's fetch whose partitions take long to read, as when their indexes are not cached, leaves the
///   event loop for the rest of them.
/// - A broker that has fenced itself disconnects a consumer that waits, so that it looks for the new leader.
/// - A consumer that is over its quota is answered at once, without records.
/// - Archived records are fetched from the bucket while the fetch waits, as at the log's end. A failure of the
///   bucket is reported when the wait is over. A follower gets OFFSET_MOVED_TO_TIERED_STORAGE for them (KIP-405).
/// - Records that come from the disk are checked before they are sent, and so are those that a reader was
///   last sent when it goes back or out of range (`ReadChecks`). Damaged records are never sent.
struct FetchHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 4...18
    static let endsWithConnection = true
    /// A follower's first request names all that it follows, and must not wait for what clients ask.
    static let elementsOnLoop = 20_000
    private static let millisecondsOnLoop: Int64 = 2
    /// Until a broker that has fenced itself disconnects a consumer. One that stops at the end has left by then.
    private static let partingMilliseconds: Int64 = 2000

    let view: CurrentView
    let sessions: FetchSessions
    let followers: FollowerSessions
    let longPolls: LongPolls
    let world: World
    /// `fetch.max.bytes`: no answer carries more, the first batch excepted.
    let maxBytes: Int
    var checks: ReadChecks?
    /// The number of the event loop whose connections it serves.
    var loopNumber = 0

    static func isMetered(_ request: FetchRequest, version _: Int16) -> Bool {
        request.follower == nil
    }

    func handle(_ request: FetchRequest, _ call: Call<FetchResponse>) {
        // A session would keep such names.
        if request.sessionEpoch >= 0,
            request.topics.contains(where: { $0.topic.utf8.count > TopicName.maximumLength })
        {
            return call.answer(.error(.invalidTopicException))
        }
        let follower = request.follower
        if let follower {
            let loop = call.connection.loop
            // Its session is of the loop.
            if !loop.isCurrent { return loop.execute { [self] in handle(request, call) } }
            if request.isReceiving || !request.hasStalledFetcher {
                view.liveness.noteFetch(by: follower.id, isReceiving: request.isReceiving)
            }
            if followers.take(request, from: follower, call) { return }
        }
        let plan: FetchPlan
        do throws(Refusal) {
            let implicit =
                follower == nil && ImplicitSession.suits(request)
                ? sessions.beginImplicit(request, of: call.connection, onLoop: loopNumber) : nil
            plan =
                if let implicit { implicit } else {
                    try sessions.begin(request, onLoop: loopNumber, world: world)
                }
        } catch {
            return call.answer(.error(error.code))
        }

        let allowance = call.usage?.fetchAllowance ?? .max
        let mostBytes = max(min(Int(request.maxBytes), maxBytes, allowance), 0)
        let reading = FetchReading(
            plan: plan, version: call.version, view: view, maxBytes: mostBytes,
            // No answer would ever hold more than `mostBytes`.
            minBytes: min(Int(request.minBytes), mostBytes),
            isolation: Isolation(level: request.isolationLevel), follower: follower,
            connection: call.connection.id, checks: checks, rack: request.rackId,
            isThrottled: allowance == 0)
        var outcome = FetchOutcome(
            capacity: plan.targets.count, isForFollower: reading.follower != nil)
        let maxWait = request.maxWaitMs
        let mayLeave =
            plan.targets.count > 1 && reading.follower == nil && call.connection.loop.isCurrent
        let end =
            mayLeave ? world.clock.monotonic().adding(milliseconds: Self.millisecondsOnLoop) : nil
        let isWhole = reading.read(into: &outcome, isNews: true) {
            end.map { $0 < world.clock.monotonic() } ?? false
        }
        if isWhole { return answerOrPark(call, reading, &outcome, maxWait: maxWait) }
        let readRest: @Sendable (FetchReading, FetchOutcome) -> Void = { [self] reading, begun in
            var outcome = begun
            _ = reading.read(into: &outcome, isNews: true) { false }
            answerOrPark(call, reading, &outcome, maxWait: maxWait)
        }
        let isTaken = call.connection.carryOut(
            call.slot, with: (reading, outcome), in: world.background, .requests
        ) { begun, _ in readRest(begun.0, begun.1) }
        if !isTaken { readRest(reading, outcome) }
    }

    @inline(never) private func disconnectSoon(_ connection: any Connection) {
        let loop = connection.loop
        loop.enter { [view] in
            _ = loop.schedule(at: loop.now.adding(milliseconds: Self.partingMilliseconds)) {
                [weak connection] in
                if view.liveness.movesReaders { connection?.finish(Liveness.selfFencedReason) }
            }
        }
    }

    private func answerOrPark(
        _ call: Call<FetchResponse>, _ reading: FetchReading, _ outcome: inout FetchOutcome,
        maxWait: Int32
    ) {
        if outcome.isEnough || maxWait <= 0 && !outcome.isChecking {
            call.countIfEmpty(outcome)
            return sessions.answer(call, reading, &outcome)
        }
        let parked = ParkedFetch(
            call, reading, after: outcome, sessions: sessions, longPolls: longPolls,
            isImpatient: maxWait < ClientCounts.patientMilliseconds)
        let loop = call.connection.loop
        if reading.follower == nil, view.liveness.movesReaders { disconnectSoon(call.connection) }
        loop.enter {
            parked.park(until: loop.now.adding(milliseconds: Int64(max(maxWait, 0))))
        }
    }
}

extension FetchRequest {
    /// Which broker asks on its own behalf; nil for a consumer.
    fileprivate var follower: FetchingFollower? {
        // From version 15 on (KIP-903) the broker says in which life it is.
        if replicaState.replicaId >= 0 {
            return FetchingFollower(
                id: BrokerID(replicaState.replicaId),
                brokerEpoch: BrokerEpoch(replicaState.replicaEpoch))
        }
        return replicaId < 0 ? nil : FetchingFollower(id: BrokerID(replicaId), brokerEpoch: .none)
    }
}
