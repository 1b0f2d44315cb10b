internal import ApusPrimitives
internal import ApusWireProtocol

/// A member of a share group. Performs no I/O and reads no clock.
///
/// Inputs: `ConsumerEvent`s, and the program's `start`, `finish`, `stop` and `close`. After each, the
/// driver calls `advance`, carries out `effects`, posts `events`, and sends a timer event at the time
/// that `advance` returned.
///
/// Its parts: a `GroupLink` talks to the coordinator, a `TopicCatalog` names the leaders, a
/// `ShareSession` for each leader fetches and acknowledges, and `HeldRecords` has the records between
/// the two. Responses are in `ShareMachine+Responses.swift`.
///
/// Invariant: a record is accepted or rejected only after the program has finished it in that way.
struct ShareMachine: Sendable {
    enum Phase: Sendable {
        case running
        /// Fetches and starts nothing. Running records are still renewed and acknowledged.
        case stopping
        /// Sends the last acknowledgements, ends the sessions and leaves the group.
        case closing
    }

    let settings: ConsumerSettings
    let topics: [String]
    var effects: [ConsumerEffect] = []
    var events: [KafkaEvent] = []
    private(set) var phase = Phase.running
    /// Once set, the machine stops and the program's loop throws it.
    private(set) var failure: ClientError?

    var group: GroupLink
    var catalog = TopicCatalog()
    var held: HeldRecords
    var sessions: [BrokerID: ShareSession] = [:]
    var assignment: [SharedPartition] = []
    /// The names of the topics in the catalog.
    var names: [TopicID: String] = [:]
    /// The assigned partitions whose leaders are known.
    var routes: [BrokerID: Set<SharedPartition>] = [:]
    /// Not nil while an assigned partition has no route.
    var lookups: RetryPauses?
    /// The partitions whose last fetch failed.
    var troubles: [SharedPartition: RetryPauses] = [:]
    var stallReporter: StallReporter

    init(
        group: String, memberID: String, topics: [String], concurrency: Int, limit: Int = .max,
        _ settings: ConsumerSettings
    ) {
        (self.settings, self.topics) = (settings, topics)
        stallReporter = StallReporter("the member of share group \"\(group)\"")
        let membership = ShareMembership(
            group: group, memberID: memberID, topics: topics, rack: settings.rack)
        self.group = GroupLink(group, membership, settings)
        held = HeldRecords(concurrency: concurrency, limit: limit, settings)
    }

    var isClosed: Bool {
        phase == .closing && sessions.isEmpty && !group.hasCall && !group.isLeaving
    }

    // MARK: The program's calls

    /// The records that handlers should begin now.
    mutating func start(now: MonotonicTime) -> [Loan] {
        var loans: [Loan] = []
        while let loan = held.start(now: now) { loans.append(loan) }
        return loans
    }

    mutating func finish(_ loans: [Loan], as type: AcknowledgeType, now: MonotonicTime) {
        var lost: [Acknowledgement] = []
        for loan in loans {
            if let lock = held.finish(loan, now: now), sessions[lock.broker] != nil {
                sessions[lock.broker]?.pending.append(Acknowledgement(loan.key, type, lock.expires))
            } else {
                lost.append(Acknowledgement(loan.key, type, now))
            }
        }
        report(lost, because: "the lock was lost")
    }

    /// Releases the records that no handler has begun.
    mutating func stop() {
        if phase == .running { phase = .stopping }
        for (key, lock) in held.removeWaiting() {
            sessions[lock.broker]?.pending.append(Acknowledgement(key, .release, lock.expires))
        }
    }

    mutating func close() {
        stop()
        phase = .closing
    }

    mutating func fail(_ error: ClientError) {
        failure = failure ?? error.explained(forShareGroup: group.id)
        stop()
    }

    // MARK: What is due

    /// Adds the effects that are due, and returns when it next has to be called.
    mutating func advance(now: MonotonicTime) -> MonotonicTime? {
        var wake = WakeUpTime(after: now)
        if phase == .running { advanceMetadata(&wake) }
        // Near the limit not every leader can be asked, so they take turns.
        let turns = sessions.map { ($0.value.fetchedAt, $0.key) }.sorted { $0 < $1 }
        for (_, broker) in turns { advanceSession(at: broker, &wake) }
        // Last, so that whoever sees the member gone also sees its acknowledgements.
        if isClosed { group.leave(now: now) }
        _ = group.advance(
            MemberContext(), mayJoin: phase != .closing && failure == nil, &wake, into: &effects)
        return wake.earliest
    }

    private mutating func advanceMetadata(_ wake: inout WakeUpTime) {
        if var pauses = lookups, wake.isDue(pauses.retryAt) {
            let error = ClientError.refused(.leaderNotAvailable, "share group \"\(group.id)\"")
            guard pauses.tolerates(error, from: .metadata, at: wake.now, settings) else {
                return fail(error)
            }
            wake.isDue(pauses.retryAt)
            (lookups, catalog.isStale) = (pauses, true)
        }
        if catalog.isDue(interval: max(settings.metadataInterval.milliseconds, 50), &wake) {
            catalog.sent(topics, now: wake.now)
            effects.append(.loadMetadata(topics))
        }
    }

    private mutating func advanceSession(at broker: BrokerID, _ wake: inout WakeUpTime) {
        guard sessions[broker]?.flight == nil,
            var session = sessions.removeValue(forKey: broker)
        else { return }
        // The session is about to end. That releases these too, and without the backoff of a failure.
        if phase == .closing || phase == .stopping && !held.hasAny(from: broker), session.isOpen {
            let fetched = session.partitions
            session.pending.removeAll { $0.type == .release && fetched.contains($0.partition) }
        }
        let isNeeded =
            phase == .running && routes[broker] != nil || !session.pending.isEmpty
            || phase != .closing && held.hasAny(from: broker)
        if !isNeeded, !session.isOpen { return }
        let request =
            isNeeded
            ? nextRequest(of: &session, at: broker, &wake)
            : session.acknowledge([], isLast: true, now: wake.now)
        if let request {
            let patience = Int64((request as? ShareFetchRequest)?.maxWaitMs ?? 0)
            let call = BrokerCall(
                purpose: .partitions(broker), broker: broker, request: request, patience: patience)
            effects.append(.call(call))
        }
        sessions[broker] = session
        // Its last acknowledgements may just have expired.
        if request == nil, phase == .closing, session.pending.isEmpty {
            advanceSession(at: broker, &wake)
        }
    }

    /// Renewals travel alone: a group may forbid them, and a partition's acknowledgements fail
    /// together.
    private mutating func nextRequest(
        of session: inout ShareSession, at broker: BrokerID, _ wake: inout WakeUpTime
    ) -> (any RequestMessage)? {
        let now = wake.now
        guard wake.isDue(session.backoff.retryAt) else { return nil }
        if session.renewAt != nil, wake.isDue(session.renewAt) {
            session.renewAt = nil
            let renewals = held.renewable(at: broker, now: now).map {
                Acknowledgement($0.key, .renew, $0.lock.expires)
            }
            if !renewals.isEmpty {
                session.scheduleRenewal(now: now)
                return session.acknowledge(renewals, now: now)
            }
        }
        report(session.pending.filter { $0.expires <= now }, because: "the lock has expired")
        session.pending.removeAll { $0.expires <= now }
        var wanted: Set<SharedPartition> = []
        let demand = phase == .running ? held.demand : 0
        // A record beyond the limit would be released, and lose one of its deliveries unread.
        let room = sessions.values.reduce(held.room) { $0 - ($1.flight?.maxRecords ?? 0) }
        if demand > 0, room > 0, wake.isDue(session.quietUntil) {
            wanted = routes[broker] ?? []
            for (partition, pauses) in troubles where !wake.isDue(pauses.retryAt) {
                wanted.remove(partition)
            }
        }
        // A ShareFetch would fetch from each partition that it acknowledges.
        if !wanted.isEmpty, session.pending.allSatisfy({ wanted.contains($0.partition) }) {
            // Every leader is asked at once, because any of them may have nothing.
            let share = min((demand - 1) / routes.count + 1, settings.maxPollRecords, room)
            var settings = settings
            // A leader without records must not keep the others waiting for the last of the room.
            if routes.count > 1, held.room <= demand {
                settings.fetchMaxWait = min(settings.fetchMaxWait, .milliseconds(50))
            }
            return session.fetch(wanted, maxRecords: share, now: now, settings)
        }
        if session.pending.isEmpty { return nil }
        defer { session.pending = [] }
        return session.acknowledge(session.pending, now: now)
    }

    // MARK: Events

    func name(of partition: SharedPartition) -> TopicPartition {
        TopicPartition(names[partition.topicID] ?? "\(partition.topicID)", partition.index)
    }

    /// Reports those of the dropped acknowledgements that would have finished a record.
    mutating func report(_ dropped: [Acknowledgement], because reason: @autoclosure () -> String) {
        let final = dropped.filter { $0.type == .accept || $0.type == .reject }
        for (partition, some) in final.byPartition {
            let records = some.count == 1 ? "1 finished record" : "\(some.count) finished records"
            let message = "\(records) of \(name(of: partition)) may be delivered again: \(reason())"
            events.append(
                KafkaEvent(kind: .acknowledgementFailed, level: .warning, message: message))
        }
    }

    /// The time for closing is over.
    mutating func abort() {
        for (_, session) in sessions.sorted(by: { $0.key < $1.key }) {
            report(
                session.pending + (session.flight?.acknowledgements ?? []),
                because: "the leader did not respond in time")
        }
        (sessions, phase) = ([:], .closing)
        group.abandon()
    }
}
