internal import ApusLogEngine
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
package import ApusWireProtocol

/// One partition of a fetch: what the client asked of it, and what was sent of it last.
package struct FetchTarget: Sendable {
    var topic: String
    var topicID: TopicID
    var partition: Int32
    var fetchOffset: Offset
    var maxBytes: Int
    var currentLeaderEpoch: Int32
    /// Of a follower: the epoch of the last record that it has, and where its log begins.
    var lastEpoch = LeaderEpoch.none
    var logStart = Offset.none
    var lacksNote = false
    /// As sent last in this session; an incremental answer leaves out what has not changed.
    var sentHighWatermark = Offset.none
    var sentLogStart = Offset.none
    /// Of a follower: it is in sync, and has everything there is.
    var isSettled = false

    /// Which partition it is, whatever is asked of it.
    struct Identity: Hashable {
        let topic: ExactString
        let topicID: TopicID
        let partition: Int32
    }

    var identity: Identity { Identity(topic: topic.exact, topicID: topicID, partition: partition) }

    /// Each partition once: where it was named first, with what was asked of it last.
    static func distinct(_ named: [FetchTarget]) -> [FetchTarget] {
        if named.count < 2 { return named }
        var places: [Identity: Int] = [:]
        var result: [FetchTarget] = []
        for target in named {
            let place = places[target.identity, default: result.count]
            if place < result.count {
                result[place] = target
            } else {
                places[target.identity] = place
                result.append(target)
            }
        }
        return result
    }
}

extension FetchRequest {
    /// The partitions that it names, and what it asks of them.
    var named: [FetchTarget] {
        var targets: [FetchTarget] = []
        forEachNamed { targets.append($0) }
        return targets
    }

    @inline(__always) func forEachNamed(_ visit: (FetchTarget) -> Void) {
        for topic in topics {
            for partition in topic.partitions {
                visit(
                    FetchTarget(
                        topic: topic.topic, topicID: topic.topicId, partition: partition.partition,
                        fetchOffset: Offset(partition.fetchOffset),
                        maxBytes: Int(partition.partitionMaxBytes),
                        currentLeaderEpoch: partition.currentLeaderEpoch,
                        lastEpoch: LeaderEpoch(partition.lastFetchedEpoch),
                        logStart: Offset(partition.logStartOffset), lacksNote: partition.lacksNote))
            }
        }
    }

    /// Those that its session is to leave out from now on.
    package var forgotten: [FetchTarget] {
        forgottenTopicsData.flatMap { topic in
            topic.partitions.map { partition in
                FetchTarget(
                    topic: topic.topic, topicID: topic.topicId, partition: partition,
                    fetchOffset: .none, maxBytes: 0, currentLeaderEpoch: -1)
            }
        }
    }
}

/// What a fetch request reads, after its session has been taken into account.
struct FetchPlan: Sendable {
    /// 0 when there is no session.
    var session: Int32
    /// True: only partitions with news go into the answer.
    var isIncremental: Bool
    /// Without the quiet partitions of the session.
    var targets: [FetchTarget]
    /// What the session's next request has to carry. It tells this request from newer ones.
    var nextEpoch: Int32 = 0
    /// The session has partitions beside `targets`.
    var hasQuiet = false
    /// Of the session, the quiet ones included.
    var partitionCount = 0
}

/// The broker's fetch sessions, which its loops share under one short lock. Followers have others
/// (`FollowerSession`).
final class FetchSessions: Sendable {
    /// The place at which a session wakes the fetch that waits in it.
    static let place = -1
    /// A fetch counts in the meters of quiet partitions at most this much later.
    private static let countingMilliseconds: Int64 = 1000

    private let table: Guarded<FetchSessionTable>
    /// Called where records may be damaged.
    let suspect: @Sendable (Partition, Offset) -> Void

    init(limit: Int, suspect: @escaping @Sendable (Partition, Offset) -> Void) {
        table = Guarded(FetchSessionTable(limit: limit))
        self.suspect = suspect
    }

    /// Changes the table under its lock, and carries out the effects without it.
    private func change<Value: Sendable>(_ body: (inout FetchSessionTable) -> Value) -> Value {
        let (value, effects) = table.withLock { table -> (Value, FetchSessionTable.Effects) in
            let value = body(&table)
            return (value, exchange(&table.effects, with: FetchSessionTable.Effects()))
        }
        for waiter in effects.woken { waiter.wake(at: Self.place) }
        for entry in effects.released { entry.partition.unpark(entry.watch) }
        return value
    }

    func begin(_ request: FetchRequest, world: World) throws(Refusal) -> FetchPlan {
        let changed = FetchTarget.distinct(request.named)
        // Most fetches that bring a whole list want no session: no lock for them.
        if request.sessionEpoch == -1, request.sessionId == 0 {
            return FetchPlan(session: 0, isIncremental: false, targets: changed)
        }
        let newID = FetchPlan.newSession(world.random)
        let now = world.clock.monotonic()
        let result = change { table -> Result<FetchPlan, Refusal> in
            Result { () throws(Refusal) in
                try table.begin(
                    session: request.sessionId, epoch: request.sessionEpoch, changed: changed,
                    forgotten: request.forgotten, newID: newID, now: now)
            }
        }
        return try result.get()
    }

    /// As `FetchSessionTable.openWoken`.
    func openWoken(for plan: FetchPlan, waiter: any PartitionWaiter) -> [QuietPartition]? {
        table.withLock { $0.openWoken(for: plan, waiter: waiter) }
    }

    /// For a request that will not be answered.
    func abandon(_ plan: FetchPlan) { table.withLock { $0.abandon(plan) } }

    /// Has the session remember what the response says, and sends it.
    func answer(
        _ call: Call<FetchResponse>, _ reading: FetchReading, _ outcome: inout FetchOutcome
    ) {
        let session = reading.plan.session
        outcome.noteSent(
            to: call.connection.id, isIncremental: reading.plan.isIncremental, suspect: suspect)
        if session != 0 { remember(outcome, of: reading, on: call.connection.loop) }
        call.answer(call.prepare(outcome, session: session), knowing: reading.view)
    }

    private func remember(_ outcome: FetchOutcome, of reading: FetchReading, on loop: any EventLoop)
    {
        let (plan, sent) = (reading.plan, outcome.targets)
        let hadData = sent.indices.map { outcome.byteCount(at: $0) > 0 }
        let watched = watchIdle(in: outcome, of: reading)
        guard change({ $0.finish(plan, sent: sent, hadData: hadData, watched: watched) })
        else { return }
        let id = plan.session
        loop.enter { [self] in
            _ = loop.schedule(at: loop.now.adding(milliseconds: Self.countingMilliseconds)) {
                [self] in table.withLock { $0.countFetches(of: id) }
            }
        }
    }

    /// Parks a watch with each partition that has nothing to tell until it wakes its waiters. These are not:
    ///
    /// - a follower's partitions, because each of its fetches reports progress.
    /// - those that the consumer may be sent elsewhere for, as soon as a replica in its rack catches up.
    /// - those that this broker follows, because their log start offset moves without a wake-up.
    private func watchIdle(
        in outcome: FetchOutcome, of reading: FetchReading
    ) -> [Int: QuietPartition] {
        if reading.follower != nil || reading.mayRedirect(in: reading.view.now) { return [:] }
        var watched: [Int: QuietPartition] = [:]
        for (index, target) in outcome.targets.enumerated() {
            guard outcome.data[index].errorCode == 0,
                target.fetchOffset == target.sentHighWatermark,
                outcome.byteCount(at: index) == 0, let partition = outcome.sources[index]
            else { continue }
            guard partition.isLeading else { continue }
            // Weak, or the sessions and their partitions would keep each other alive after the broker.
            let watch = QuietWatch(session: reading.plan.session, target.identity) {
                [weak self] watch in self?.change { $0.wake(watch) }
            }
            partition.park(watch)
            // A change between the reading and the parking woke nobody.
            let now = try? reading.read(target, of: partition, room: 0, minOneBatch: false)
            if let now, now.highWatermark == target.sentHighWatermark,
                now.slice.logStartOffset == target.sentLogStart, partition.isLeading
            {
                watched[index] = QuietPartition(target, of: partition, watch: watch)
            } else {
                partition.unpark(watch)
            }
        }
        return watched
    }
}
