/// Every machine loses power while the watched topic is synced. All but the victim return at once.
enum PowerBreakage: String, Breakage, CaseIterable {
    case victimReturns = "returns too"
    case victimStaysDown = "stays down"
    /// The others are the whole in-sync set.
    case victimHasLeft = "was stopped before"

    static func all(like _: BreakageTrial) -> [any Breakage] { allCases }

    var name: String { "synced, a power cut, and the node \(rawValue)" }

    /// A machine that stays dark does not close its clients' connections.
    var terms: BreakageTerms {
        BreakageTerms(
            writes: self == .victimStaysDown ? .goOnAfterTimeout : .goOn,
            topicSettings: [BreakageTerms.syncedTopic])
    }

    func inflict(in trial: BreakageTrial) throws(Violation) {
        let (cluster, victim) = (trial.cluster, trial.victim)
        if self == .victimHasLeft { try cluster.stop([victim]) }
        try trial.topic.write(3)
        for node in cluster.nodes { node.losePower(.nothing) }
        trial.isVictimHalted = self != .victimReturns
        try cluster.scene.pass(milliseconds: 1000)
        for node in cluster.nodes where node !== victim || !trial.isVictimHalted { node.start() }
    }
}
