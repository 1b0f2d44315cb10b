internal import ApusNetworking
internal import ApusPeers
internal import ApusPrimitives
internal import ApusSettings
internal import ApusWireProtocol
internal import LogCore

/// Copies the partitions that one other broker leads.
///
/// States of a partition: *fetching*; *changing*, while its log is cut or flushed in the background, which it is before
/// each fetch where the topic acknowledges after the flush;
/// *resting* until a time, after an error; *stale*, until the metadata names a newer leader epoch. One request
/// is under way at a time, which the leader holds until there is news; it says what has changed since the last
/// one (`LeaderSession`). A second one follows where something cannot wait for the first one's answer.
/// What arrives is appended on this loop, as a produce is, without a copy.
///
/// A late answer does no harm: a partition takes records only in the leader epoch that they were asked
/// for in, and only at its log's end.
///
/// `@unchecked Sendable`: what changes is touched on `loop` only.
final class ReplicaFetcher: @unchecked Sendable {
    private typealias Position = LeaderSession.Position

    private enum Phase {
        case fetching
        case changing
        case resting(until: MonotonicTime)
        case stale
    }

    private struct Followed {
        let partition: Partition
        let epoch: LeaderEpoch
        var phase = Phase.fetching
        var doubts = HeaderDoubts()
        /// The next pause after an error, in milliseconds.
        var pause = ReplicaFetcher.pauses.lowerBound
    }

    /// How this broker finds others and their topics.
    struct Directory: Sendable {
        /// The leader's address at the moment; nil where it has none.
        let address: @Sendable () -> Endpoint?
        let ownEpoch: BrokerEpoch
        let topicName: @Sendable (TopicID) -> String?
    }

    /// `replica.fetch.wait.max.ms`, `replica.fetch.response.max.bytes`
    private static let (maxWait, maxBytes): (Int32, Int32) = (500, 10 << 20)
    /// Kafka's followers rest a second after each error, which is most of the time that a failover takes.
    private static let pauses: ClosedRange<Int64> = 10...1000
    private static let requestMilliseconds: Int64 = 30_000

    private let leader: BrokerID
    private let own: BrokerID
    private let directory: Directory
    private let network: PeerNetwork
    private let loop: any EventLoop
    private let world: World

    private var followed: [TopicPartition: Followed] = [:]
    private var resting: Set<TopicPartition> = []
    /// Not fetched, so that they do not rejoin the in-sync sets: their disk is full or hangs.
    private var paused: Set<TopicPartition> = []
    private var isStartCheckScheduled = false
    private var session = LeaderSession()
    private var link: PeerLink?
    private var requestsUnderWay = 0
    private var answerCount = 0
    private var isWatching = false
    private var timer: (token: TimerToken, due: MonotonicTime)?
    private var linkPause = pauses.lowerBound

    init(
        from leader: BrokerID, to own: BrokerID, _ directory: Directory, network: PeerNetwork,
        loop: any EventLoop, world: World
    ) {
        self.leader = leader
        self.own = own
        self.directory = directory
        self.network = network
        self.loop = loop
        self.world = world
    }

    // MARK: What is followed

    /// Follows partitions in their leader epochs, and leaves others. From any thread.
    func update(following new: [(Partition, LeaderEpoch)], leaving old: [TopicPartition]) {
        loop.execute { [self] in
            for id in old {
                followed[id] = nil
                session.note(id)
            }
            for (partition, epoch) in new {
                let one = Followed(partition: partition, epoch: epoch)
                followed[partition.id] = one
                session.note(partition.id)
                if partition.mustFlushCopies { flush(one) }
            }
            if new.isEmpty { return }
            linkPause = Self.pauses.lowerBound
            fetchSoon()
        }
    }

    func stop() {
        loop.execute { [self] in
            followed = [:]
            link?.close()
            link = nil
        }
    }

    // MARK: Fetching

    /// Tells the leader what is new, though it holds a request.
    private func fetchSoon() {
        endRests()
        if requestsUnderWay == 0 { return fetch() }
        if !session.hasNews { return }
        if requestsUnderWay == 1, session.isOpen { fetch() }
        watchLink()
    }

    /// Ends the connection if no answer comes soon: there is something to tell the leader, and a cable that
    /// was cut says nothing.
    private func watchLink() {
        if isWatching { return }
        isWatching = true
        let count = answerCount
        let time = loop.now.adding(milliseconds: 2 * Int64(Self.maxWait))
        _ = loop.schedule(at: time) { [weak self] in
            guard let self else { return }
            isWatching = false
            if answerCount == count, requestsUnderWay > 0 { link?.close() }
        }
    }

    private func fetch() {
        if followed.isEmpty { return session.reset() }
        guard let link = currentLink() else { return restAll() }
        let next = session.nextRequest(all: followed.keys) { [self] in position(of: $0) }
        guard let number = next?.number, var request = next?.request else { return }
        request.replicaId = own.rawValue
        (request.replicaState.replicaId, request.replicaState.replicaEpoch) =
            (own.rawValue, directory.ownEpoch.rawValue)
        (request.minBytes, request.maxBytes) = (1, Self.maxBytes)
        // The first answer says what the session is called: it is not to be waited for.
        request.maxWaitMs = request.sessionEpoch == 0 ? 0 : Self.maxWait
        requestsUnderWay += 1
        link.call(
            request, within: Self.requestMilliseconds, in: 12...FetchRequest.versions.upperBound
        ) { [self, request] result in
            requestsUnderWay -= 1
            answerCount += 1
            guard case .success(let response) = result, take(response, to: request, number) else {
                session.reset()
                return restAll()
            }
            endRests()
            if requestsUnderWay == 0 { fetch() }
        }
    }

    /// nil where the partition is not to be fetched now.
    private func position(of id: TopicPartition) -> Position? {
        guard let one = followed[id], case .fetching = one.phase, !paused.contains(id) else {
            return nil
        }
        // What others have copied holds up this one, too.
        if let end = one.partition.receivingDebtEnd {
            putToRest(id, until: end)
            return nil
        }
        // The leader would commit records that are about to go here.
        if one.partition.isBeingCut {
            putToRest(id, until: loop.now.adding(milliseconds: Self.pauses.lowerBound))
            return nil
        }
        let log = one.partition.log
        do throws(LogError) {
            return Position(
                topicID: one.partition.topicID, epoch: one.epoch, end: try log.logEndOffset,
                start: try log.logStartOffset, lastEpoch: try log.latestEpoch ?? .none)
        } catch {
            switch error {
            // A deleted topic's log is closed before the partition is no longer followed.
            case .closed: followed[id]?.phase = .stale
            // Its files cannot be opened for now, as on a full disk. That has been said.
            case .io: putToRest(id, until: loop.now.adding(milliseconds: Self.pauses.upperBound))
            default:
                world.log(.error, "\(id) cannot follow its leader: \(error)")
                followed[id]?.phase = .stale
            }
            return nil
        }
    }

    private func currentLink() -> PeerLink? {
        guard let address = directory.address() else { return nil }
        if let link, link.endpoint == address { return link }
        link?.close()
        session.reset()
        link = PeerLink(to: address, network: network, loop: loop, clientID: "apus-replica-\(own)")
        return link
    }

    // MARK: Answers

    /// Returns false where the leader refuses the whole request.
    private func take(
        _ response: FetchResponse, to request: FetchRequest, _ number: Int
    ) -> Bool {
        linkPause = Self.pauses.lowerBound
        if response.errorCode != 0 {
            session.reset()
            // The leader has forgotten the session: the next request begins another.
            if request.sessionEpoch > 0, Self.sessionErrors.contains(response.errorCode) {
                return true
            }
            world.log(.warn, "broker \(leader) refuses a follower's fetch: \(response.errorCode)")
            return false
        }
        session.answered(request, with: response)
        for topic in response.responses {
            let name =
                topic.topic.isEmpty ? directory.topicName(topic.topicId) ?? "" : topic.topic
            for data in topic.partitions {
                let id = TopicPartition(topic: name, partition: PartitionIndex(data.partitionIndex))
                guard let one = followed[id], case .fetching = one.phase else { continue }
                switch session.relevance(of: id, inAnswerTo: number) {
                case .full(let position) where position.epoch == one.epoch:
                    take(data, one, position)
                    session.note(id)
                case .late(let position) where position.epoch == one.epoch:
                    if data.errorCode == 0, data.divergingEpoch.epoch < 0 { takeMark(data, one) }
                case .full, .late, .none: continue
                }
            }
        }
        return true
    }

    private static let sessionErrors = [
        ErrorCode.fetchSessionIdNotFound, .invalidFetchSessionEpoch, .fetchSessionTopicIdError,
    ].map(\.rawValue)

    /// Takes over how far the partition is committed, and no records.
    private func takeMark(_ data: FetchResponse.PartitionData, _ one: Followed) {
        // Whatever is in the way is told with the next records.
        _ = try? one.partition.copy(
            .empty, in: one.epoch, at: .none, highWatermark: Offset(data.highWatermark),
            logStart: Offset(data.logStartOffset))
    }

    private func take(
        _ data: FetchResponse.PartitionData, _ one: Followed, _ position: Position
    ) {
        let id = one.partition.id
        switch ErrorCode(rawValue: data.errorCode) ?? .unknownServerError {
        case .noError where data.divergingEpoch.epoch >= 0:
            let leaders = LeaderEpochEnd(
                epoch: LeaderEpoch(data.divergingEpoch.epoch),
                end: Offset(data.divergingEpoch.endOffset))
            cut(one) { log throws(LogError) in
                let own = try log.endOffset(forEpoch: leaders.epoch)
                return EpochReconciliation.cut(
                    leaders: leaders,
                    own: own.map { LeaderEpochEnd(epoch: $0.epoch, end: $0.endOffset) },
                    ownEnd: try log.logEndOffset, highWatermark: log.highWatermark ?? .zero)
            }
        case .noError:
            guard case .bytes(let records)? = data.records ?? .bytes(.empty) else { return }
            if followed[id]?.doubts.refuses(
                records, at: position, isCompacted: one.partition.configuration.compacts) == true
            {
                return rest(id)
            }
            if position.start == position.end, records.count >= 8 {
                // Records before it were deleted, up to one in the middle of a batch.
                let base = Offset(records.load(at: 0, as: Int64.self))
                if base >= .zero, base < position.end {
                    return work(on: one) { () throws(Refusal) in
                        try one.partition.restart(in: one.epoch, at: base)
                        try one.partition.copy(
                            records, in: one.epoch, at: base,
                            highWatermark: Offset(data.highWatermark),
                            logStart: Offset(data.logStartOffset))
                        if one.partition.mustFlushCopies { try one.partition.flush() }
                    }
                }
            }
            do throws(Refusal) {
                let isTaken = try one.partition.copy(
                    records, in: one.epoch, at: position.end,
                    highWatermark: Offset(data.highWatermark), logStart: Offset(data.logStartOffset)
                )
                followed[id]?.pause = Self.pauses.lowerBound
                let end =
                    records.isEmpty ? nil : one.partition.noteReceived(bytes: records.count)
                // The records are asked for again. First, as nobody else flushes the log for them.
                if !isTaken {
                    return work(on: one) { () throws(Refusal) in try one.partition.flush() }
                }
                if !records.isEmpty, one.partition.mustFlushCopies {
                    flush(one, thenRestingUntil: end)
                } else if let end {
                    rest(id, until: end)
                }
            } catch {
                world.log(.warn, "\(id) does not take what broker \(leader) sent: \(error.message)")
                rest(id)
            }
        case .offsetOutOfRange: findRange(one, position)
        // A newer epoch comes with the metadata.
        case .fencedLeaderEpoch: followed[id]?.phase = .stale
        default: rest(id)
        }
    }

    /// Cuts a log where `target` says.
    private func cut(
        _ one: Followed, at target: @escaping @Sendable (Log) throws(LogError) -> Offset
    ) {
        work(on: one) { () throws(Refusal) in try one.partition.cut(in: one.epoch, at: target) }
    }

    /// Changes a log in the background, and goes on fetching.
    private func work(
        on one: Followed, _ change: @escaping @Sendable () throws(Refusal) -> Void
    ) {
        let id = one.partition.id
        // The leader may have answered late: what is followed in a newer epoch goes on.
        guard followed[id]?.epoch == one.epoch else { return }
        followed[id]?.phase = .changing
        let isTaken = world.background.submit(to: .loading) { [self] in
            do throws(Refusal) {
                try change()
                changed(one, nil)
            } catch {
                changed(one, error)
            }
        }
        if !isTaken { rest(id) }
    }

    /// Fetches again when all that the log has is on disk: by where it asks from, the leader takes it to be.
    private func flush(_ one: Followed, thenRestingUntil end: MonotonicTime? = nil) {
        followed[one.partition.id]?.phase = .changing
        one.partition.whenFlushed { [self] in changed(one, $0, restingUntil: end) }
    }

    /// The log's change has ended: it fetches again. From any thread.
    private func changed(
        _ one: Followed, _ refusal: Refusal?, restingUntil end: MonotonicTime? = nil
    ) {
        let id = one.partition.id
        loop.execute { [self] in
            guard followed[id]?.epoch == one.epoch else { return }
            followed[id]?.phase = .fetching
            session.note(id)
            if let refusal {
                world.log(.warn, "log \(id) cannot follow its leader: \(refusal.message)")
                rest(id)
            } else if let end {
                rest(id, until: end)
            }
            fetchSoon()
        }
    }

    /// The leader's log does not reach where this one ends: it was cut, or begins later.
    private func findRange(_ one: Followed, _ position: Position) {
        let id = one.partition.id
        followed[id]?.phase = .changing
        ask(for: -1, one) { [self] latest in
            guard let latest else { return rest(id) }
            if latest < position.end { return cut(one) { _ throws(LogError) in latest } }
            ask(for: -2, one) { [self] earliest in
                guard let earliest, earliest > position.end else { return rest(id) }
                work(on: one) { () throws(Refusal) in
                    try one.partition.restart(in: one.epoch, at: earliest)
                }
            }
        }
    }

    /// The leader's first or last offset. No answer comes once the leader epoch is over.
    private func ask(
        for time: Int64, _ one: Followed, _ answer: @escaping (Offset?) -> Void
    ) {
        guard let link = currentLink() else { return answer(nil) }
        var partition = ListOffsetsRequest.ListOffsetsPartition()
        partition.partitionIndex = one.partition.id.partition.rawValue
        partition.currentLeaderEpoch = one.epoch.rawValue
        partition.timestamp = time
        var topic = ListOffsetsRequest.ListOffsetsTopic()
        (topic.name, topic.partitions) = (one.partition.id.topic, [partition])
        var request = ListOffsetsRequest()
        (request.replicaId, request.topics) = (own.rawValue, [topic])
        link.call(request, within: Self.requestMilliseconds) { [self] result in
            guard followed[one.partition.id]?.epoch == one.epoch else { return }
            guard case .success(let response) = result,
                let found = response.topics.first?.partitions.first, found.errorCode == 0
            else { return answer(nil) }
            answer(Offset(found.offset))
        }
    }

    // MARK: Pausing

    /// Between two requests for the leader's log start of a paused partition.
    private static let startCheckMilliseconds: Int64 = 5000

    /// Stops fetching these partitions, and resumes all others. From any thread.
    func pause(_ ids: Set<TopicPartition>) {
        loop.execute { [self] in
            for id in paused.symmetricDifference(ids) where followed[id] != nil { session.note(id) }
            paused = ids
            scheduleStartCheck()
            fetchSoon()
        }
    }

    private func scheduleStartCheck() {
        if paused.isEmpty || isStartCheckScheduled { return }
        isStartCheckScheduled = true
        let time = loop.now.adding(milliseconds: Self.startCheckMilliseconds)
        _ = loop.schedule(at: time) { [weak self] in
            guard let self else { return }
            isStartCheckScheduled = false
            for id in paused.sorted() { if let one = followed[id] { followStart(of: one) } }
            scheduleStartCheck()
        }
    }

    /// Deletes what the leader has deleted, which may be how a full disk gets room.
    private func followStart(of one: Followed) {
        let (partition, id) = (one.partition, one.partition.id)
        ask(for: -2, one) { [self] start in
            guard let start, start > .zero, paused.contains(id),
                case .fetching? = followed[id]?.phase
            else { return }
            work(on: one) { () throws(Refusal) in
                let log = partition.log
                if let end = try? log.logEndOffset, start > end {
                    return try partition.restart(in: one.epoch, at: start)
                }
                // Records above the high watermark may differ from the leader's.
                guard let mark = log.highWatermark else { return }
                try partition.copy(
                    .empty, in: one.epoch, at: .none, highWatermark: mark,
                    logStart: min(start, mark))
            }
        }
    }

    // MARK: Resting

    private func rest(_ id: TopicPartition) {
        guard let pause = followed[id]?.pause else { return }
        followed[id]?.pause = min(2 * pause, Self.pauses.upperBound)
        rest(id, until: loop.now.adding(milliseconds: pause))
    }

    private func rest(_ id: TopicPartition, until end: MonotonicTime) {
        putToRest(id, until: end)
        session.note(id)
    }

    /// Without a word to the session, which may be asking.
    private func putToRest(_ id: TopicPartition, until end: MonotonicTime) {
        // Another rate ends a long rest: it is looked at again.
        let time = min(end, loop.now.adding(milliseconds: Self.pauses.upperBound))
        followed[id]?.phase = .resting(until: time)
        resting.insert(id)
        schedule(at: time)
    }

    private func endRests() {
        if resting.isEmpty { return }
        let now = loop.now
        var next: MonotonicTime?
        for id in resting.sorted() {
            if case .resting(var time)? = followed[id]?.phase {
                if time <= now, let end = followed[id]?.partition.receivingDebtEnd {
                    time = min(end, now.adding(milliseconds: Self.pauses.upperBound))
                    followed[id]?.phase = .resting(until: time)
                }
                if time > now {
                    next = min(next ?? time, time)
                    continue
                }
                followed[id]?.phase = .fetching
                session.note(id)
            }
            resting.remove(id)
        }
        if let next { schedule(at: next) }
    }

    private func restAll() {
        let time = loop.now.adding(milliseconds: linkPause)
        linkPause = min(2 * linkPause, Self.pauses.upperBound)
        schedule(at: time)
    }

    private func schedule(at time: MonotonicTime) {
        if let timer {
            if timer.due <= time { return }
            loop.cancel(timer.token)
        }
        let token = loop.schedule(at: time) { [weak self] in
            self?.timer = nil
            self?.fetchSoon()
        }
        timer = (token, time)
    }
}
