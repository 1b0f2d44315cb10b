/// The victim's disk has room for the clients' records and for some segments, but not for a second copy of its log.
/// Healing must not fill it.
struct NearlyFull: Breakage {
    let base: any Breakage

    private static let (segmentBytes, segmentCount, spareSegments) = (32 << 10, 16, 6)

    var name: String { "nearly full, \(base.name)" }

    var terms: BreakageTerms {
        base.terms.with {
            $0.duration = max($0.duration, WatchedCluster.promise)
            $0.topicSettings.append(("internal.segment.bytes", "\(Self.segmentBytes)"))
        }
    }

    static func all(like trial: BreakageTrial) -> [any Breakage] {
        guard trial.target.hasReplica else { return [] }
        var bases: [any Breakage] = [ProcessBreakage.killed, LinkBreakage.isolation]
        for name in ["oldest.*", "middle.log", "*"] {
            let running = RunningFileBreakage(name, .removed)
            let stopped = FileBreakage(
                ending: .stop, outage: .alone, kind: running.kind, harm: .removed)
            bases += [running, stopped]
        }
        return bases.map(Self.init)
    }

    func inflict(in trial: BreakageTrial) throws(Violation) {
        try trial.topic.write(Self.segmentCount, bytes: Self.segmentBytes * 3 / 4)
        try trial.cluster.scene.pass(milliseconds: 2000)
        trial.victim.trouble(spare: Self.spareSegments * Self.segmentBytes, slowSyncs: nil)
        try base.inflict(in: trial)
    }

    func conclude(in trial: BreakageTrial) throws(Violation) {
        try require(!trial.victim.hasRunOutOfRoom, "node \(trial.victim.id) has filled its disk")
        try base.conclude(in: trial)
    }
}
