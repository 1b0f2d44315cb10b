/// The syncs of the watched partition's newest segment hang, while other files can be synced.
///
/// No client waits for that sync, so only the health check can show the fault.
struct HungSegmentBreakage: Breakage {
    let name = "hung sync, one segment"

    var terms: BreakageTerms {
        BreakageTerms(duration: 22_000, naming: .always, hasSlowSyncs: true)
    }

    static func all(like trial: BreakageTrial) -> [any Breakage] {
        trial.target.hasReplica ? [Self()] : []
    }

    func inflict(in trial: BreakageTrial) throws(Violation) {
        let victim = trial.victim
        guard let segment = victim.content.segments(in: WatchedTopic.directory).last else {
            throw Violation("node \(victim.id) has no segment")
        }
        let hang = victim.hangSyncs(of: segment)
        // A segment is synced once the next one has begun.
        trial.clients.startWriting()
        try trial.cluster.scene.within(WatchedCluster.patience, "\(segment) is synced") {
            hang.hasCaught.isSet
        }
    }
}
