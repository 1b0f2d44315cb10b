internal import ApusPrimitives

/// A consumer, with or without a group. Performs no I/O and reads no clock.
///
/// Inputs: `ConsumerEvent`s and the program's calls. After each, the driver calls `advance`, carries
/// out `effects` in order, and sends a timer event at the time that `advance` returned.
///
/// Its parts: a `Fetcher` reads partitions, a `TopicCatalog` holds metadata, and a `GroupLink` talks
/// to the coordinator. The machine itself hands partitions over (`ConsumerMachine+Rebalance.swift`),
/// commits on a schedule, and closes.
struct ConsumerMachine: Sendable {
    enum Phase: Sendable {
        case running
        /// Revokes and commits all partitions.
        case finishing
        /// Leaves the group and ends fetch sessions.
        case leaving(sessions: Int)
        case closed
    }

    let settings: ConsumerSettings
    var effects: [ConsumerEffect] = []
    var phase = Phase.running
    var fetcher: Fetcher
    var group: GroupLink?
    var catalog = TopicCatalog()
    /// Once set, the loop throws it and nothing more is read.
    var failure: ConsumerFailure?

    var subscription: TopicSubscription?
    /// The subscription's topics, sorted; nil until a pattern has been matched.
    var topics: [String]?
    /// Without a group: the topics whose new partitions are read, too.
    private var followed: [String] = []

    var handover = Handover.idle
    var runningHooks = 0
    /// Whether the partitions are those of a completed assignment.
    var hasAssignment = false
    /// Counts completed handovers.
    var rebalances = 0
    private var nextCommit: MonotonicTime?
    /// Whether the loop is waiting for records.
    var isLoopWaiting = false
    /// When the loop was last seen to move.
    var lastProgress: (asks: Int, time: MonotonicTime)?

    /// A member of a group.
    init(
        group: String, memberID: String, _ subscription: TopicSubscription, until: ReadEnd,
        _ settings: ConsumerSettings
    ) {
        self.settings = settings
        fetcher = Fetcher(settings, until: until)
        self.group = GroupLink(group, memberID: memberID, settings)
        self.subscription = subscription
        topics = subscription.topics(in: catalog)
    }

    /// A reader of given partitions.
    init(
        _ starts: [TopicPartition: ReadStart], following topics: [String] = [], until: ReadEnd,
        _ settings: ConsumerSettings
    ) {
        self.settings = settings
        fetcher = Fetcher(settings, until: until)
        fetcher.add(starts.sorted { $0.key < $1.key }.map { ($0, .lookingUp($1.kind)) })
        fetcher.activate()
        hasAssignment = true
        followed = fetcher.isBounded ? [] : topics
    }

    var isRunning: Bool { if case .running = phase { true } else { false } }
    var isClosed: Bool { if case .closed = phase { true } else { false } }

    // MARK: Events

    mutating func handle(_ event: ConsumerEvent, now: MonotonicTime) {
        do throws(ClientError) {
            switch event {
            case .timer: break
            case .hookReturned: runningHooks -= 1
            case .metadata(let result):
                try catalog.received(result, now: now, settings)
                if case .success = result { try metadataChanged(now: now) }
            case .coordinator(let result): try group?.found(result, now: now)
            case .response(.partitions(let broker), let outcome):
                fetcher.received(outcome, from: broker, now: now, into: &effects)
            case .response(.endSession, _):
                if case .leaving(let sessions) = phase { phase = .leaving(sessions: sessions - 1) }
            case .response(.membership(let serial), let outcome):
                let context = memberContext
                apply(try group?.received(outcome, serial: serial, context, now: now), now: now)
            case .response(.commit, let outcome):
                let isClosing = !isRunning
                let wanted = group?.committed(
                    outcome, &fetcher, isClosing: isClosing, now: now, into: &effects)
                apply(wanted, now: now)
            case .response(.committedOffsets, let outcome):
                try group?.receivedOffsets(outcome, &fetcher, now: now)
            case .response(.leave, let outcome): group?.left(outcome, now: now)
            }
        } catch {
            failure = failure ?? .other(error)
            switch event {
            case .coordinator, .response(.membership, _):
                group?.abandon()
                lose()
            default: break
            }
        }
    }

    private static let deletedTopicLimit = 1000
    /// Between two requests for a subscribed topic that is missing. Each response renews the `stalled` event.
    private static let missingTopicMilliseconds: Int64 = 30_000

    private mutating func metadataChanged(now: MonotonicTime) throws(ClientError) {
        let partitions = followed.flatMap { catalog.topics[$0]?.partitionIDs ?? [] }
        if !partitions.isEmpty {
            fetcher.add(partitions.map { ($0, .lookingUp(.earliest)) })
            fetcher.activate()
        }
        fetcher.isOfGroup = group != nil
        fetcher.apply(catalog, isFresh: true, now: now)
        topics = subscription?.topics(in: catalog)
        // A pattern does not name a deleted topic, which may be created again.
        let spare = if case .pattern? = subscription?.kind { Self.deletedTopicLimit } else { 0 }
        fetcher.history.keep(
            ((topics ?? []) + fetcher.partitions.map(\.topic)).exactSet, spare: spare)
        for name in topics ?? [] {
            if let refusal = catalog.refusal(of: name), refusal.isPermanentForTopic {
                throw refusal
            }
        }
    }

    // MARK: What is due

    /// Adds the effects that are due, and returns when it next has to be called.
    mutating func advance(now: MonotonicTime) -> MonotonicTime? {
        var wake = WakeUpTime(after: now)
        if isClosed { return nil }
        if group != nil { advanceGroup(&wake) }
        if isRunning, failure == nil {
            fetcher.advance(&wake, into: &effects)
            advanceMetadata(&wake)
        }
        if case .finishing = phase, isReadyToLeave {
            group?.leave(now: now)
            let calls = fetcher.endSessions()
            effects += calls.map(ConsumerEffect.call)
            phase = .leaving(sessions: calls.count)
            if group != nil { advanceGroup(&wake) }
        }
        if case .leaving(0) = phase, group?.isLeaving != true { phase = .closed }
        return wake.earliest
    }

    private var isReadyToLeave: Bool {
        guard let group else { return true }
        return handover.isIdle && fetcher.readers.isEmpty && group.commits.isEmpty
            && !group.awaitsResponse
    }

    private mutating func advanceGroup(_ wake: inout WakeUpTime) {
        watchLoop(&wake)
        repeat { advanceHandover(now: wake.now) } while advanceMembership(&wake)
        if settings.commitMode != .manual, isRunning, !fetcher.readers.isEmpty {
            if nextCommit != nil, wake.isDue(nextCommit), group?.commits.isEmpty == true {
                commitDone(fetcher.partitions, now: wake.now)
            }
            if wake.isDue(nextCommit) {
                nextCommit = wake.now.adding(settings.commitInterval)
                wake.isDue(nextCommit)
            }
        }
        let wasWaiting = group?.commits.isEmpty == false
        group?.advanceOffsets(fetcher, &wake, into: &effects)
        // A commit that has just timed out may have held up a handover.
        if wasWaiting, group?.commits.isEmpty == true { advanceGroup(&wake) }
    }

    private mutating func advanceMetadata(_ wake: inout WakeUpTime) {
        if fetcher.needsMetadata { (catalog.isStale, fetcher.needsMetadata) = (true, false) }
        let watched = group?.membership.watchedTopics ?? []
        var interval = settings.metadataInterval.milliseconds
        if topics?.contains(where: catalog.awaits) == true {
            interval = min(interval, Self.missingTopicMilliseconds)
        }
        // Only metadata tells the leader of a classic group that a topic has been created.
        if watched.contains(where: catalog.awaits) {
            interval = min(interval, settings.retryDelays.upperBound)
        }
        guard catalog.isDue(interval: max(interval, 50), &wake) else { return }
        var names: [String]?
        if case .pattern? = subscription?.kind {
            names = nil
        } else {
            names =
                ((topics ?? []) + watched + fetcher.partitions.map(\.topic)).exactSet.sortedTexts
        }
        catalog.sent(names, now: wake.now)
        effects.append(.loadMetadata(names))
    }
}
