package import ApusPrimitives

/// Decides whether a leader with silent followers removes them, or offers them the partition. Performs no I/O.
///
/// Input: at least once a tick, the situation of each partition that has a silent replica. Output: a `Verdict`.
///
/// One silent follower says nothing about the leader, so it never gets the partition. Two or more are *witnesses* that the
/// fault is the leader's, however far apart they went silent. The leader offers the partition if all of this holds:
/// - There are two witnesses, and the other replicas are enough for acks=all.
/// - Several followers are in sync and all are silent, or the leader cannot commit with those that still fetch.
/// - A successor has every committed record: it is in sync, or eligible.
///
/// The controller may refuse. Offers are then repeated with a back-off, and after three ticks silent followers leave
/// as usual. The back-off outlasts the leadership, so that brokers without links do not pass a partition around quickly.
package struct Handovers: Sendable {
    /// A partition as its leader sees it. The lists leave out the leader, and brokers that could not join.
    package struct Situation: Sendable {
        package var inSync: [BrokerID]
        package var outOfSync: [BrokerID]
        /// Whether one of `outOfSync` is an eligible leader replica.
        package var hasEligible: Bool
        package var commits: LeaderRole.Commits

        package init(
            inSync: [BrokerID], outOfSync: [BrokerID], hasEligible: Bool,
            commits: LeaderRole.Commits
        ) {
            (self.inSync, self.outOfSync) = (inSync, outOfSync)
            (self.hasEligible, self.commits) = (hasEligible, commits)
        }
    }

    package struct Verdict: Sendable, Equatable {
        /// Not empty if the partition is to be offered now.
        package var witnesses: [BrokerID] = []
        /// Whether silent followers are to leave, if acks=all can do without them.
        package var removesSilent = true
    }

    private struct Offer {
        /// The first and the last of the ticks in a row in which a handover was due.
        var due: ClosedRange<Int64>
        var next: Int64 = 0
        var backoff = Backoff(1...32)
    }

    /// Ticks for which the controller may take up an offer before followers leave.
    private static let patienceTicks: Int64 = 3
    private static let memoryTicks: Int64 = 120

    private var now: Int64 = 0
    private var offers: [TopicPartition: Offer] = [:]

    package init() {}

    package mutating func tick() {
        now += 1
        if offers.isEmpty { return }
        offers = offers.filter { [now] in now - $0.value.due.upperBound < Self.memoryTicks }
    }

    /// - Parameters:
    ///   - fading: followers that will be silent at the next tick.
    ///   - canOffer: false while the controller has not responded to the last offers.
    package mutating func judge(
        _ id: TopicPartition, _ situation: Situation, silent: Set<BrokerID>,
        fading: Set<BrokerID> = [], canOffer: Bool = true
    ) -> Verdict {
        guard let witnesses = situation.witnesses(among: silent) else {
            // Followers that lose their links together are found silent a tick apart.
            let staying = situation.inSync.filter { !silent.contains($0) }
            return Verdict(removesSilent: staying.isEmpty || !staying.allSatisfy(fading.contains))
        }
        var offer = offers[id] ?? Offer(due: now...now)
        offer.due = (offer.due.upperBound < now - 1 ? now : offer.due.lowerBound)...now
        var verdict = Verdict(removesSilent: now - offer.due.lowerBound >= Self.patienceTicks)
        if canOffer, now >= offer.next {
            offer.next = now + offer.backoff.next()
            verdict.witnesses = witnesses
        }
        offers[id] = offer
        return verdict
    }
}

extension Handovers.Situation {
    /// nil unless a handover is due.
    fileprivate func witnesses(among silent: Set<BrokerID>) -> [BrokerID]? {
        let others = inSync + outOfSync
        let witnesses = others.filter(silent.contains)
        guard commits.areHeldUp, witnesses.count > 1, others.count >= commits.minimum else {
            return nil
        }
        let fetching = inSync.count { !silent.contains($0) }
        guard 1 + fetching < commits.minimum || fetching == 0 && inSync.count > 1 else {
            return nil
        }
        // An eligible replica may have been away for hours, and acks=1 records of that time would be lost.
        return !inSync.isEmpty || hasEligible && !commits.hasGrownBelowMinimum ? witnesses : nil
    }
}
