internal import ApusConnections
internal import ApusHealing
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSettings
internal import ApusWireProtocol

/// Copies some of the partitions that one other broker leads. One loop owns it, and appends what arrives without a copy.
///
/// It offers the leader a stream (`ReplicaFetcher+Stream.swift`). Without one, the next two paragraphs apply.
///
/// One request is under way at a time, which the leader holds until it has news. It names what has changed since
/// the last one (`LeaderSession`). A second one follows if something cannot wait for the first response.
///
/// A partition with `acknowledge.after.flush` is fetched again only once its records are on disk. While all records
/// that arrive are of such partitions, the next request waits briefly for their sync. It then confirms them all, and
/// the session keeps them.
///
/// A late response does no harm: a partition takes records only in the generation that they were requested
/// in, and only at its log's end.
final class ReplicaFetcher {
    typealias Position = LeaderSession.Position
    typealias Copy = (partition: Partition, generation: ReplicaGeneration)

    enum Phase: Equatable {
        case fetching
        /// The log is being truncated or flushed, or the leader is being asked for its offsets.
        case busy
        /// After an error, or for a throttle.
        case delayed(until: MonotonicTime)
        /// A throttled copy that waits for a turn.
        case queued
        /// Until the next generation.
        case stale
    }

    /// One generation of a partition.
    final class Followed {
        let partition: Partition
        let generation: ReplicaGeneration
        /// Ends when the partition is no longer followed in this generation.
        let scope: Scope
        var phase = Phase.fetching
        /// Records may be unflushed, so the leader must not learn the log's end yet.
        var mustFlush = false
        var received: Received?
        /// According to the last response; nil before the first.
        var leaderHighWatermark: Offset?
        var turnEnd = MonotonicTime(nanoseconds: .min)
        /// An empty log tries once to start at the archive's end.
        var hasTriedInstall = false
        var doubts = HeaderDoubts()
        var backoff = Backoff(ReplicaFetcher.delays)

        var id: TopicPartition { partition.id }

        init(_ partition: Partition, in generation: ReplicaGeneration, scope: Scope) {
            self.partition = partition
            self.generation = generation
            self.scope = scope
        }
    }

    /// `replica.fetch.wait.max.ms`, `replica.fetch.response.max.bytes`
    private static let (maxWait, maxBytes): (Int32, Int32) = (500, 10 << 20)
    /// Kafka's followers wait a second after each error, which is most of the time that a failover takes.
    static let delays: ClosedRange<Int64> = 10...1000
    static let requestMilliseconds: Int64 = 30_000
    /// Between two requests for the leader's log start of a paused partition.
    private static let startCheckMilliseconds: Int64 = 5000
    /// The longest that a request waits for flushes.
    static let flushWaitMilliseconds: Int64 = 10
    /// No request waits for flushes for this long after records that need none.
    private static let unflushedMilliseconds: Int64 = 1000
    /// How long an empty log waits for the bucket before it fetches what the leader has.
    private static let installMilliseconds: Int64 = 5000
    private static let (latest, earliest): (Int64, Int64) = (-1, -2)
    private static let sessionErrors = [
        ErrorCode.fetchSessionIdNotFound, .invalidFetchSessionEpoch, .fetchSessionTopicIdError,
    ].map(\.rawValue)

    let leader: BrokerID
    let own: FetchingFollower
    let view: CurrentView
    let peers: PeerDirectory
    let world: World
    let scope: Scope
    private let nextFetch: Alarm
    let linkCheck: Alarm
    private let startCheck: Alarm
    let reach: LeaderReach
    /// Finds another fetcher for partitions that this one has left.
    let handOver: @Sendable ([Copy]) -> Void

    var followed = PlacedMap<TopicPartition, Followed>()
    var waiting = Waiting()
    /// Partitions whose log start offsets have yet to be written.
    var unstoredStarts: Set<TopicPartition> = []
    var isStoringStarts = false
    /// Not fetched, so that they do not rejoin the in-sync sets: their disk is full or hangs.
    private var paused: Set<TopicPartition> = []
    var session = LeaderSession()
    /// The address at which the session was started.
    private var sessionAddress: Endpoint?
    private(set) var requestsInFlight = 0
    /// News could not be sent, because too many requests were under way.
    private var isFetchOwed = false
    var isPostQueued = false
    /// Flushes that have not called back yet.
    private var flushCount = 0
    /// Until when the next request waits for them.
    private var flushWaitEnd = MonotonicTime(nanoseconds: .min)
    /// When records that need no flush last arrived.
    private var lastUnflushed: MonotonicTime?
    var responseCount = 0
    /// When the stream last brought a response.
    var lastStreamed: MonotonicTime?
    /// The number of the last request that a stream's leader is known to have.
    var lastApplied = 0
    private var linkBackoff = Backoff(delays)
    private(set) var isRetryDue = false

    var now: MonotonicTime { scope.loop.now }
    /// A large response is still arriving.
    var isReceiving: Bool { peers.link(to: leader)?.isReceiving == true }

    init(
        from leader: BrokerID, to own: FetchingFollower, at place: FetcherPlace = FetcherPlace(),
        view: CurrentView, network: PeerNetwork,
        loop: any EventLoop, world: World, handOver: @escaping @Sendable ([Copy]) -> Void
    ) {
        self.handOver = handOver
        self.leader = leader
        self.own = own
        self.view = view
        self.world = world
        func directory() -> PeerDirectory {
            PeerDirectory(
                view: view, listener: view.now.settings.interBrokerListenerName, network: network,
                loop: loop, clientID: "apus-replica-\(own.id)", resetsAtClose: false)
        }
        peers = directory()
        scope = Scope(on: loop)
        reach = LeaderReach(
            of: leader, from: place, view: view, probes: directory(), in: scope, log: world.log)
        nextFetch = Alarm(in: scope)
        linkCheck = Alarm(in: scope)
        startCheck = Alarm(in: scope)
    }

    // MARK: Inputs

    /// Follows partitions in their generations, and leaves others.
    func update(following new: [Copy], leaving old: [TopicPartition]) {
        for id in old + new.map(\.partition.id) {
            followed.removeValue(forKey: id)?.scope.end()
            session.note(id)
        }
        for (partition, generation) in new {
            let one = Followed(partition, in: generation, scope: scope.makeChild())
            followed.insert(one, forKey: partition.id)
            if partition.mustFlushCopies { flush(one) }
        }
        if new.isEmpty { return }
        watchLeader()
        linkBackoff.reset()
        if session.isStreaming { expectResponse(within: 2 * Int64(Self.maxWait)) }
        fetchSoon()
    }

    /// Stops fetching these partitions, and resumes all others.
    func pause(_ ids: Set<TopicPartition>) {
        for id in paused.symmetricDifference(ids) where followed[id] != nil { session.note(id) }
        paused = ids
        scheduleStartCheck()
        fetchSoon()
    }

    func stop() {
        scope.end()
        (followed, waiting) = (PlacedMap(), Waiting())
        peers.close()
        reach.stop()
    }

    // MARK: Requests

    /// Tells the leader what is new, even if it holds a request.
    func fetchSoon() {
        endWaits()
        if session.isStreaming { return postSoon() }
        if flushCount > 0, now < flushWaitEnd { return fetchSoon(at: flushWaitEnd) }
        if requestsInFlight == 0 { return fetch() }
        if !session.hasNews { return }
        if requestsInFlight == 1, session.isOpen { fetch() } else { isFetchOwed = true }
        // A cable that was cut gives no error, so the connection is closed if no response comes soon.
        let deadline = now.adding(milliseconds: 2 * Int64(Self.maxWait))
        linkCheck.set(noLaterThan: deadline) { [self, count = responseCount] in
            if responseCount == count, requestsInFlight > 0, !isReceiving { peers.close() }
        }
    }

    func nextRequest() -> (number: Int, request: FetchRequest)? {
        let isStreaming = session.isStreaming
        let next = session.nextRequest(all: followed.keys) { [self] in
            position(of: $0, isStreaming: isStreaming)
        }
        guard let number = next?.number, var request = next?.request else { return nil }
        sign(&request)
        (request.minBytes, request.maxBytes) = (1, Self.maxBytes)
        // The first response has the session's id, so the leader must not hold it.
        request.maxWaitMs = request.sessionEpoch == 0 ? 0 : Self.maxWait
        if request.sessionEpoch == 0 {
            request.streamWindowBytes = Int32(
                clamping: view.now.settings.replicas.streamWindowBytes)
        }
        return (number, request)
    }

    func sign(_ request: inout FetchRequest) {
        request.replicaId = own.id.rawValue
        request.replicaState.replicaId = own.id.rawValue
        request.replicaState.replicaEpoch = own.brokerEpoch.rawValue
        if reach.place.isAnotherStalled { request.hasStalledFetcher = true }
    }

    private func fetch() {
        (isFetchOwed, isRetryDue) = (false, false)
        if followed.isEmpty { return session.reset() }
        guard let link = currentLink() else { return retryLink() }
        guard let (number, request) = nextRequest() else { return }
        requestsInFlight += 1
        link.call(
            request, within: Self.requestMilliseconds, in: 12...FetchRequest.versions.upperBound,
            scope.whileOpen { [self] result in
                requestsInFlight -= 1
                responseCount += 1
                guard case .success(let response) = result, handle(response, to: request, number)
                else {
                    session.reset()
                    return retryLink()
                }
                if session.isStreaming { startStream(on: link) }
                endWaits()
                // The leader may hold the other request, and records would wait for its end.
                if requestsInFlight == 0 || isFetchOwed { fetchSoon() }
            })
    }

    /// nil if the partition is not to be fetched now. It must not touch the session, which is calling.
    private func position(of id: TopicPartition, isStreaming: Bool) -> Position? {
        followed[id]?.received = nil
        guard let one = followed[id], one.phase == .fetching, !paused.contains(id) else {
            return nil
        }
        do throws(LogError) {
            switch try one.partition.fetchReadiness(in: one.generation) {
            case .mayInstall where !one.hasTriedInstall:
                (one.phase, one.hasTriedInstall) = (.busy, true)
                one.scope.schedule(after: 0) { [self] in install(one, isNeeded: false) }
            case .ready(let position), .mayInstall(let position):
                storeStartIfDue(position, of: id)
                guard one.mustFlush else { return !isStreaming || takeTurn(one) ? position : nil }
                flush(one)
            case .throttled(let end): setDelayed(one, until: end)
            case .truncating:
                setDelayed(one, until: now.adding(milliseconds: Self.delays.lowerBound))
            case .incomplete:
                one.partition.context.fillGaps(of: [id])
                setDelayed(one, until: now.adding(milliseconds: one.backoff.next()))
            case .generationEnded: one.phase = .stale
            }
        } catch {
            switch error {
            // A deleted topic's log is closed before its partition retires.
            case .closed: one.phase = .stale
            // Its files cannot be opened for now, as on a full disk. That has been logged.
            case .io: setDelayed(one, until: now.adding(milliseconds: Self.delays.upperBound))
            default:
                world.log(.error, "\(id) cannot follow its leader: \(error)")
                if one.partition.currentLog.isDamaged { one.partition.requestRefill() }
                one.phase = .stale
            }
        }
        return nil
    }

    func currentLink() -> PeerLink? {
        guard let link = peers.link(to: leader) else { return nil }
        if exchange(&sessionAddress, with: link.endpoint) != link.endpoint { session.reset() }
        return link
    }

    /// Asks for the leader's first or last offset. `completion` gets nil after an error.
    private func listOffset(
        at time: Int64, _ one: Followed, _ completion: @escaping (Offset?) -> Void
    ) {
        guard let link = currentLink() else { return completion(nil) }
        var partition = ListOffsetsRequest.ListOffsetsPartition()
        partition.partitionIndex = one.id.partition.rawValue
        partition.currentLeaderEpoch = one.generation.leaderEpoch.rawValue
        partition.timestamp = time
        var topic = ListOffsetsRequest.ListOffsetsTopic()
        (topic.name, topic.partitions) = (one.id.topic, [partition])
        var request = ListOffsetsRequest()
        (request.replicaId, request.topics) = (own.id.rawValue, [topic])
        link.call(
            request, within: Self.requestMilliseconds,
            one.scope.whileOpen { result in
                guard case .success(let response) = result,
                    let found = response.topics.first?.partitions.first, found.errorCode == 0
                else { return completion(nil) }
                completion(Offset(found.offset))
            })
    }

    // MARK: Responses

    /// Returns false if the leader refuses the whole request.
    private func handle(_ response: FetchResponse, to request: FetchRequest, _ number: Int) -> Bool
    {
        reach.noteResponse(isRefusal: response.errorCode != 0)
        guard accepts(response, inOpenSession: request.sessionEpoch > 0) else { return false }
        if response.errorCode != 0 { return true }
        session.answered(request, with: response)
        let wasFlushing = flushCount > 0
        forEachCurrent(in: response, to: number) { data, one, position in
            handle(data, one, position)
            session.note(one.id)
        }
        if !wasFlushing, flushCount > 0,
            lastUnflushed.map({ now.milliseconds(since: $0) > Self.unflushedMilliseconds }) ?? true
        {
            flushWaitEnd = now.adding(milliseconds: Self.flushWaitMilliseconds)
        }
        return true
    }

    /// Ends the session after an error of the whole response. Returns false if the next request has to wait.
    func accepts(_ response: FetchResponse, inOpenSession: Bool) -> Bool {
        linkBackoff.reset()
        if response.errorCode == 0 { return true }
        session.reset()
        // The leader has forgotten the session: the next request starts another.
        if inOpenSession, Self.sessionErrors.contains(response.errorCode) { return true }
        world.log(.warn, "broker \(leader) refuses a follower's fetch: \(response.errorCode)")
        return false
    }

    /// Visits the partitions for which the response is not out of date, with what the leader was told of them.
    func forEachCurrent(
        in response: FetchResponse, to number: Int,
        _ visit: (FetchResponse.PartitionData, Followed, Position) -> Void
    ) {
        for topic in response.responses {
            let name =
                topic.topic.isEmpty ? (try? view.now.topicName(topic.topicId)) ?? "" : topic.topic
            for data in topic.partitions {
                let id = TopicPartition(topic: name, partition: PartitionIndex(data.partitionIndex))
                guard let one = followed[id], one.phase == .fetching else { continue }
                switch session.relevance(of: id, inAnswerTo: number) {
                case .full(let position) where position.epoch == one.generation.leaderEpoch:
                    visit(data, one, position)
                case .late(let position) where position.epoch == one.generation.leaderEpoch:
                    guard data.errorCode == 0, data.divergingEpoch.epoch < 0 else { continue }
                    // Only the high watermark counts. An error will be logged with the next records.
                    _ = try? one.partition.copy(.empty, from: data, in: one.generation, at: .none)
                case .full, .late, .none: continue
                }
            }
        }
    }

    func handle(_ data: FetchResponse.PartitionData, _ one: Followed, _ position: Position) {
        switch ErrorCode(rawValue: data.errorCode) ?? .unknownServerError {
        case .noError where data.divergingEpoch.epoch >= 0:
            let leaders = LeaderEpochEnd(
                epoch: LeaderEpoch(data.divergingEpoch.epoch),
                end: Offset(data.divergingEpoch.endOffset))
            truncate(one) { log throws(LogError) in
                let own = try log.endOffset(forEpoch: leaders.epoch)
                return EpochReconciliation.cut(
                    leaders: leaders,
                    own: own.map { LeaderEpochEnd(epoch: $0.epoch, end: $0.endOffset) },
                    ownEnd: try log.logEndOffset, highWatermark: log.highWatermark ?? .zero)
            }
        case .noError:
            one.leaderHighWatermark = Offset(data.highWatermark)
            guard case .bytes(let records)? = data.records ?? .bytes(.empty) else { return }
            append(records, from: data, to: one, at: position)
        case Partition.noteRefusal.code where position.lacksNote: noteEpoch(one)
        case .offsetOutOfRange: findRange(one, position)
        case .offsetMovedToTieredStorage: install(one, isNeeded: true)
        // A newer epoch comes with the metadata.
        case .fencedLeaderEpoch: one.phase = .stale
        default: backOff(one)
        }
    }

    private func append(
        _ records: Bytes, from data: FetchResponse.PartitionData, to one: Followed,
        at position: Position
    ) {
        let (partition, generation) = (one.partition, one.generation)
        if one.doubts.refuses(records, at: position, isCompacted: partition.compacts) {
            return backOff(one)
        }
        if position.start == position.end, records.count >= 8 {
            // The leader's log starts in the middle of this batch.
            let base = Offset(records.load(at: 0, as: Int64.self))
            if base >= .zero, base < position.end {
                return inBackground(one) { () throws(Refusal) in
                    try partition.restart(in: generation, at: base)
                    _ = try partition.copy(records, from: data, in: generation, at: base)
                    if partition.mustFlushCopies { try partition.flushCopies() }
                }
            }
        }
        do throws(Refusal) {
            let isTaken = try partition.copy(records, from: data, in: generation, at: position.end)
            one.backoff.reset()
            if records.isEmpty { return }
            let throttleEnd = partition.noteReceived(bytes: records.count)
            if !isTaken {
                // Nobody else flushes the log for these records. They are fetched again afterwards.
                inBackground(one) { () throws(Refusal) in try partition.flushCopies() }
            } else if partition.mustFlushCopies {
                one.mustFlush = true
                if session.isStreaming, throttleEnd == nil { return }
                flush(one, thenDelayUntil: throttleEnd)
            } else {
                lastUnflushed = now
                if let throttleEnd { delay(one, until: throttleEnd) }
            }
        } catch {
            // Some of the records may have been appended before the error.
            one.mustFlush = partition.mustFlushCopies
            log(error, "\(one.id) does not take what broker \(leader) sent")
            backOff(one)
        }
    }

    /// The leader's log does not contain this one's end: it ends earlier, or starts later.
    private func findRange(_ one: Followed, _ position: Position) {
        let (partition, generation) = (one.partition, one.generation)
        one.phase = .busy
        listOffset(at: Self.latest, one) { [self] end in
            guard let end else { return backOff(one) }
            if end < position.end { return truncate(one) { _ throws(LogError) in end } }
            listOffset(at: Self.earliest, one) { [self] start in
                guard let start, start > position.end else { return backOff(one) }
                inBackground(one) { () throws(Refusal) in
                    try partition.restart(in: generation, at: start)
                }
            }
        }
    }

    /// Restarts the log at the archive's end. If the head has not arrived yet, the leader refuses again.
    ///
    /// A log that has moved on is fetched at once: during a delay the leader may evict its new end too.
    private func install(_ one: Followed, isNeeded: Bool) {
        one.phase = .busy
        let attempt = one.scope.makeChild()
        let before = try? one.partition.currentLog.logEndOffset
        let end = { [self] in
            attempt.end()
            let hasMoved = (try? one.partition.currentLog.logEndOffset) != before
            if hasMoved { one.backoff.reset() }
            if isNeeded, !hasMoved { backOff(one) } else { resume(one, after: nil) }
        }
        if !isNeeded { attempt.schedule(after: Self.installMilliseconds, end) }
        one.partition.meetArchive(in: one.generation, attempt) { _ in end() }
    }

    /// Has paused partitions delete what the leader has deleted, which may be how a full disk gets room.
    private func scheduleStartCheck() {
        if paused.isEmpty || startCheck.isSet { return }
        startCheck.set(after: Self.startCheckMilliseconds) { [self] in
            for one in paused.sorted().compactMap({ followed[$0] }) {
                let (partition, generation) = (one.partition, one.generation)
                listOffset(at: Self.earliest, one) { [self] start in
                    guard let start, start > .zero, paused.contains(one.id), one.phase == .fetching
                    else { return }
                    inBackground(one) { () throws(Refusal) in
                        try partition.adoptLogStart(start, in: generation)
                    }
                }
            }
            scheduleStartCheck()
        }
    }

    // MARK: Waiting for the disk

    private func truncate(
        _ one: Followed, to target: @escaping @Sendable (Log) throws(LogError) -> Offset
    ) {
        let (partition, generation) = (one.partition, one.generation)
        inBackground(one) { () throws(Refusal) in try partition.truncate(in: generation, to: target)
        }
    }

    /// Changes a log in the background, then fetches it again.
    private func inBackground(
        _ one: Followed, _ change: @escaping @Sendable () throws(Refusal) -> Void
    ) {
        one.phase = .busy
        let job = { @Sendable () -> Refusal? in
            do throws(Refusal) { try change() } catch { return error }
            return nil
        }
        let isTaken = one.scope.submit(to: .loading, of: world.background, job) { [self] in
            resume(one, after: $0)
        }
        if !isTaken { backOff(one) }
    }

    /// Fetches again once the log is on disk: the leader takes everything below the fetch offset to be.
    private func flush(_ one: Followed, thenDelayUntil end: MonotonicTime? = nil) {
        (one.phase, one.mustFlush) = (.busy, false)
        flushCount += 1
        one.partition.whenFlushed(
            scope.callback { [self] error in
                flushCount -= 1
                guard followed[one.id] === one else { return fetchSoon() }
                resume(one, after: error, delayUntil: end)
            })
    }

    /// The leader has found that the log matches its own up to the start of its epoch.
    private func noteEpoch(_ one: Followed) {
        one.phase = .busy
        one.partition.noteEpoch(
            of: one.generation, one.scope.callback { [self] error in resume(one, after: error) })
    }

    func resume(
        _ one: Followed, after error: Refusal?, delayUntil end: MonotonicTime? = nil
    ) {
        one.phase = .fetching
        session.note(one.id)
        if let error {
            one.mustFlush = one.partition.mustFlushCopies
            log(error, "log \(one.id) cannot follow its leader")
            backOff(one)
        } else if let end {
            delay(one, until: end)
        }
        fetchSoon()
    }

    /// Any election can end the epoch while records are on their way, so a fenced epoch is logged at the debug level.
    private func log(_ error: Refusal, _ what: String) {
        world.log(error.code == .fencedLeaderEpoch ? .debug : .warn, "\(what): \(error.message)")
    }

    // MARK: Timers

    func retryLink() {
        isRetryDue = true
        fetchSoon(at: now.adding(milliseconds: linkBackoff.next()))
    }

    func fetchSoon(at time: MonotonicTime) {
        if let due = nextFetch.deadline, due <= time { return }
        nextFetch.set(at: time) { [self] in fetchSoon() }
    }
}
