internal import ApusPrimitives

/// The victim's disk has room for the clients' records, but not for a second copy of its log. Healing must not fill it.
struct NearlyFull: Breakage {
    let base: any Breakage
    /// There is room for a few segments beside the 5 % that repairs leave alone, so the replica must become whole.
    let hasRoomToHeal: Bool

    private static let (segmentBytes, segmentCount) = (32 << 10, 24)

    var name: String { "\(hasRoomToHeal ? "nearly" : "very nearly") full, \(base.name)" }

    var terms: BreakageTerms {
        base.terms.with {
            $0.duration = max($0.duration, WatchedCluster.promise)
            $0.topicSettings.append(("internal.segment.bytes", "\(Self.segmentBytes)"))
        }
    }

    static func all(like trial: BreakageTrial) -> [any Breakage] {
        guard trial.target.hasReplica else { return [] }
        // The oldest segment has far smaller records than the rest, so a refill overestimates its size.
        let files = ["middle.*", "middle.log", "*"].flatMap { name -> [any Breakage] in
            let running = RunningFileBreakage(name, .removed)
            return [
                running,
                FileBreakage(ending: .stop, outage: .alone, kind: running.kind, harm: .removed),
            ]
        }
        let others: [any Breakage] = [ProcessBreakage.killed, LinkBreakage.isolation]
        return files.map { Self(base: $0, hasRoomToHeal: true) }
            + (files + others).map { Self(base: $0, hasRoomToHeal: false) }
    }

    func inflict(in trial: BreakageTrial) throws(Violation) {
        try trial.topic.write(Self.segmentCount, bytes: Self.segmentBytes * 3 / 4)
        try trial.cluster.scene.pass(milliseconds: 2000)
        trial.victim.trouble(spare: (hasRoomToHeal ? 14 : 6) * Self.segmentBytes, slowSyncs: nil)
        try base.inflict(in: trial)
        guard hasRoomToHeal, trial.heals else { return }
        let start = trial.cluster.scene.agenda.now
        trial.after(milliseconds: terms.duration - 1) { trial throws(Violation) in
            let missing = trial.topic.offsets(missingOn: trial.victim, acknowledgedBefore: start)
            try require(missing.isEmpty, "the node still lacks \(missing.count) records")
        }
    }

    func conclude(in trial: BreakageTrial) throws(Violation) {
        try require(!trial.victim.hasRunOutOfRoom, "node \(trial.victim.id) has filled its disk")
        try base.conclude(in: trial)
    }
}
