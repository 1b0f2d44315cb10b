internal import ApusMetadata
package import ApusPrimitives

/// A partition as its leader sees it. The lists leave out the leader, and brokers that could not join.
package struct LedPartitionFacts: Sendable {
    package var inSync: [BrokerID] = []
    package var outOfSync: [BrokerID] = []
    /// One of `outOfSync` is an eligible leader replica.
    package var hasEligible = false
    /// As many replicas must be in sync for acks=all.
    package var minimum = 1
    /// Records wait for a follower, or acks=all is refused.
    package var areCommitsHeldUp = false
    /// This broker has taken records while too few replicas were in sync, or may have before it was elected.
    package var hasGrownBelowMinimum = false

    package init() {}

    /// The followers whose silence shows that the fault is the leader's; nil unless a handover is due.
    fileprivate func witnesses(among silent: Set<BrokerID>) -> [BrokerID]? {
        let others = inSync + outOfSync
        let witnesses = others.filter(silent.contains)
        guard areCommitsHeldUp, witnesses.count > 1, others.count >= minimum else { return nil }
        // The leader itself is one of the minimum.
        let needsThem = inSync.acksAllNeeds(minimum: minimum - 1, silent.contains)
        guard needsThem || inSync.count > 1 && inSync.allSatisfy(silent.contains) else {
            return nil
        }
        // An eligible replica may have been away for hours, and acks=1 records of that time would be lost.
        return !inSync.isEmpty || hasEligible && !hasGrownBelowMinimum ? witnesses : nil
    }
}

/// What a leader does about one partition. It stays as it is if both are empty.
package struct LeaderAction: Sendable, Equatable {
    /// The leader offers the partition to the other replicas, and names these as witnesses.
    package var offer: [BrokerID] = []
    /// These leave the in-sync set, if a commit waits for them and acks=all can do without them.
    package var evict: Set<BrokerID> = []
}

/// Whether a leader with silent followers evicts them, or offers them the partition.
///
/// One silent follower says nothing about the leader, so it never gets the partition. Two or more are *witnesses* that the
/// fault is the leader's, however far apart they went silent. The leader offers the partition if all of this holds:
/// - There are two witnesses, and the other replicas are enough for acks=all.
/// - Several followers are in sync and all are silent, or the leader cannot commit with those that still fetch.
/// - A successor has every committed record: it is in sync, or eligible.
///
/// A trailing follower is no witness. It is evicted only if another in-sync follower keeps up, because otherwise the batch is
/// just large.
///
/// The controller may refuse. Offers are then repeated with a back-off, and after three ticks silent followers are evicted
/// as usual. The back-off outlasts the leadership, so that brokers without links do not pass a partition around quickly.
struct Handovers: Sendable {
    private var now = 0
    /// `due` has the first and the last of the ticks in a row in which a handover was due.
    private var offers: [TopicPartition: (due: ClosedRange<Int>, pause: Suspicion)] = [:]

    mutating func tick() {
        now += 1
        for id in offers.keys { offers[id]?.pause.relax() }
        offers = offers.filter { !$0.value.pause.isForgotten }
    }

    /// - Parameter canOffer: false while the controller has not responded to the last offers.
    mutating func action(
        for id: TopicPartition, _ facts: LedPartitionFacts, given followers: FollowerHistory,
        canOffer: Bool
    ) -> LeaderAction {
        let silent = followers.silent
        guard let witnesses = facts.witnesses(among: silent) else {
            // Followers that lose their links together are found silent a tick apart.
            let staying = facts.inSync.filter { !silent.contains($0) }
            let waits = !staying.isEmpty && staying.allSatisfy(followers.fading.contains)
            let keepsUp = staying.contains(where: followers.keepingUp.contains)
            return LeaderAction(evict: waits ? [] : keepsUp ? followers.overdue : silent)
        }
        var (due, pause) = offers[id] ?? (now...now, HealingLimits.offer)
        due = (due.upperBound < now - 1 ? now : due.lowerBound)...now
        var action = LeaderAction(evict: due.count > HealingLimits.offerTicks ? silent : [])
        if canOffer, !pause.isRaised {
            pause.raise()
            action.offer = witnesses
        }
        pause.prolong(by: 0)
        offers[id] = (due, pause)
        return action
    }
}
