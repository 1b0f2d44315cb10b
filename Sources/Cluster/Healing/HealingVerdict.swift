package import ApusPrimitives

/// What a broker has concluded about itself and its links. Only `HealingMachine` changes it.
package struct HealingVerdict: Sendable {
    /// `broker.self.fencing.enable`
    let mayFenceItself: Bool
    package internal(set) var work = Fitness()
    package internal(set) var contact: ControllerContact
    package internal(set) var followers: FollowerHistory
    /// For each leader and each of its fetchers, the ticks since it responded.
    var leaderSilence: [BrokerID: [Int: Int]] = [:]

    // MARK: Self-fencing

    /// Other brokers may lead this one's partitions without its knowing, so it sends writers elsewhere.
    package var isSelfFenced: Bool { hasLostToStall || mayFenceItself && contact.loss != nil }

    /// It also sends readers elsewhere that have read everything, unless it is the last survivor.
    package var movesReaders: Bool { hasLostToStall || mayFenceItself && contact.loss == .cutOff }

    /// It is only stalled, and the controller has not fenced it. So it keeps the partitions that need it.
    package var isOnlyStalled: Bool {
        hasLostToStall && !work.standing.isFenced && contact.loss == nil
    }

    package var hasLostToStall: Bool {
        mayFenceItself && work.isStalled && (work.standing.isFenced || work.standing.isReplaceable)
    }

    /// It asks the controller to fence it.
    package var wantsFence: Bool { work.wantsFence || mayFenceItself && contact.wantsFence }

    package var needsContactSurvey: Bool { mayFenceItself && contact.needsSurvey }

    // MARK: Other brokers

    /// Whether a leader is to be probed, also when it no longer leads anything.
    package func doubts(_ leader: BrokerID, fetcher: Int) -> Bool {
        silence(of: leader, toward: fetcher) >= HealingLimits.doubtTicks
    }

    func silence(of leader: BrokerID, toward fetcher: Int) -> Int {
        leaderSilence[leader]?[fetcher] ?? 0
    }

    package func isUnreachable(_ leader: BrokerID) -> Bool {
        leaderSilence[leader]?.values.contains { $0 >= HealingLimits.unreachableTicks } == true
    }

    /// The brokers that the health check is told this one cannot reach, in order.
    package var brokenLinks: [BrokerID] {
        followers.unsteady.union(leaderSilence.keys.filter(isUnreachable)).sorted()
    }

    /// Whether a follower may join in-sync sets that can do without it. One that is on probation would hold up
    /// commits, and one that this broker cannot reach could not lead.
    package func welcomes(_ broker: BrokerID) -> Bool {
        !isUnreachable(broker) && !followers.isOnProbation(broker)
    }
}
