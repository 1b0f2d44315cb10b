package import ApusPrimitives

/// Makes every decision of a broker's self-healing. Performs no I/O, and reads no clock: time is its ticks.
///
/// Input: a `HealingObservation`. Outputs: the `HealingVerdict`, and the action for each partition that the broker leads.
/// docs/internals/self-healing.md has the states.
package struct HealingMachine: Sendable {
    package private(set) var verdict: HealingVerdict
    private var signs: [BrokerID: FollowerHistory.Signs] = [:]
    private var handovers = Handovers()
    /// Ticks in a row at which a wait of this broker was long enough to explain a follower's silence.
    private var ownWaitTicks = 0

    /// - Parameters:
    ///   - silenceTicks: for which commits wait for a follower that does not fetch.
    ///   - cutOffTicks: without a controller, after which the broker may have been replaced.
    package init(silenceTicks: Int = 6, cutOffTicks: Int = 2, mayFenceItself: Bool = true) {
        verdict = HealingVerdict(
            mayFenceItself: mayFenceItself, contact: ControllerContact(patienceTicks: cutOffTicks),
            followers: FollowerHistory(silenceTicks: silenceTicks))
    }

    package mutating func step(_ observation: HealingObservation) {
        switch observation {
        case .directories(let facts): verdict.work.note(facts)
        case .workTick(let waits): verdict.work.tick(waits)
        case .workSurvey(let reports, let quorum, let ticks):
            verdict.work.note(reports, quorum, askedAtTicks: ticks)
        case .standing(let isFenced, let hasLeft, let isReplaceable):
            verdict.work.standing = (isFenced, hasLeft, isReplaceable)
        case .onlyBroker: verdict.work = Fitness()
        case .controller(let isKnown, let isHeard, let isAcknowledged):
            verdict.contact.hasController = isHeard
            // A broker that misses its controller only because of its own waits is not cut off.
            verdict.contact.wasInTouch = isKnown || isAcknowledged && verdict.work.hasWaitedLately
        case .contactTick(let hasPeers): verdict.contact.tick(hasPeers: hasPeers)
        case .contactSurvey(let reports):
            verdict.contact.note(reports, isSelfFenced: verdict.isSelfFenced)
        case .followerTick(let expected, let inSync):
            signs = signs.filter { expected.contains($0.key) }
            for id in expected {
                signs[id, default: .init()].ticksSinceAny += 1
                signs[id]?.ticksSinceFetch += 1
            }
            verdict.followers.tick(signs, inSync: inSync)
            handovers.tick()
            let isWaiting = verdict.work.waitSeconds >= HealingLimits.undecidedSeconds
            ownWaitTicks = isWaiting ? ownWaitTicks + 1 : 0
        case .fetch(let follower): signs[follower]? = .init()
        case .receiving(let follower):
            // It comes only once a second, so it may miss a tick.
            signs[follower]?.ticksSinceAny = -1
            verdict.work.link.hasSlowFollower = true
        case .echoWanted: verdict.work.link.isAsked = true
        case .leaderTick(let leader, let fetcher, let hasResponded):
            let before = hasResponded ? 0 : verdict.silence(of: leader, toward: fetcher)
            verdict.leaderSilence[leader, default: [:]][fetcher] = before + 1
        case .leaderFound(let leader, let fetcher): verdict.leaderSilence[leader]?[fetcher] = nil
        }
    }

    /// Whether a silent follower has fetched since the last tick. The other links may then be about to return too.
    package var isSilenceEnding: Bool {
        verdict.followers.silent.contains { signs[$0]?.ticksSinceAny ?? 1 <= 0 }
    }

    /// A stalled leader evicts nobody, because that could leave too few replicas to replace it. Nor does one that is
    /// still finding out whether it is stalled.
    package mutating func action(
        for id: TopicPartition, _ facts: LedPartitionFacts, canOffer: Bool
    ) -> LeaderAction {
        var action = handovers.action(for: id, facts, given: verdict.followers, canOffer: canOffer)
        if verdict.isOnlyStalled || HealingLimits.undecidedTicks.contains(ownWaitTicks) {
            action.evict = []
        }
        return action
    }
}
