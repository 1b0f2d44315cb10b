/// The watched topic has `acknowledge.after.flush`, so every write waits for the disks of all in-sync replicas.
///
/// `PowerBreakage` has the power cuts of such a topic.
struct Synced: Breakage {
    let base: any Breakage

    var name: String { "synced, \(base.name)" }

    var terms: BreakageTerms {
        base.terms.with { $0.topicSettings.append(BreakageTerms.syncedTopic) }
    }

    static func all(like trial: BreakageTrial) -> [any Breakage] {
        guard trial.target.hasReplica else { return [] }
        let processes: [ProcessBreakage] = [.disk, .space, .descriptors(bySockets: true), .killed]
        let files: [any Breakage] = ["newest.log", "*"].map { RunningFileBreakage($0, .removed) }
        let others = SlowBreakage.all(like: trial) + LinkBreakage.withAllNodes(in: trial)
        return (processes + files + others).map(Self.init)
    }

    func inflict(in trial: BreakageTrial) throws(Violation) { try base.inflict(in: trial) }

    func conclude(in trial: BreakageTrial) throws(Violation) { try base.conclude(in: trial) }
}
