/// A consumer in the victim's rack reads from it, and the victim, which is a follower, falls out of sync.
struct ReadNearby: Breakage {
    let base: any Breakage

    /// Milliseconds for which the fault outlasts the consumer's deadline.
    private static let margin: Int64 = 5000

    var name: String { "read nearby, \(base.name)" }

    var terms: BreakageTerms {
        base.terms.with {
            $0.hasRacks = true
            $0.duration = WatchedCluster.promise + Self.margin
            if $0.writes == .goOnAfterTimeout { $0.duration += ClientTimings.java.socket }
        }
    }

    static func all(like trial: BreakageTrial) -> [any Breakage] {
        guard trial.target.hasReplica, trial.target.role != .leader else { return [] }
        let fromLeader = LinkBreakage(cut: LinkBreakage.isolation.cut, peer: trial.topic.leader?.id)
        let processes: [ProcessBreakage] = [.space, .disk, .killed]
        let bases: [any Breakage] = processes + [fromLeader, LinkBreakage.isolation]
        return bases.map(Self.init)
    }

    func inflict(in trial: BreakageTrial) throws(Violation) {
        let consumer = NearbyConsumer(of: trial.topic, near: trial.victim, in: trial.cluster)
        try trial.cluster.until { () throws(Violation) in
            try trial.clients.writeOnce()
            return consumer.source === trial.victim ? nil : "the consumer does not read nearby"
        }
        try base.inflict(in: trial)
        watch(consumer, in: trial)
    }

    /// The consumer lives until the repair. Without self-healing it has no deadline.
    private func watch(_ consumer: NearbyConsumer, in trial: BreakageTrial) {
        trial.after(milliseconds: 500) { trial throws(Violation) in
            if trial.heals { try consumer.requireProgress() }
            watch(consumer, in: trial)
        }
    }

    func conclude(in trial: BreakageTrial) throws(Violation) { try base.conclude(in: trial) }
}
