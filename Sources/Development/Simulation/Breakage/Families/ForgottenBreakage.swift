/// A firewall forgets connections between the victim and other nodes. Nobody is told, and new connections work at once.
struct ForgottenBreakage: Breakage {
    /// The connections lead to these listeners, whichever of the two nodes has made them.
    let listeners: [LinkBreakage.Listener]
    /// The node at the other end; nil for all.
    let peer: Int?
    /// `min.insync.replicas` is 3, so no follower can be left out.
    var needsAllReplicas = false

    /// Every connection between the victim and another node is forgotten.
    static let everything = Self(listeners: LinkBreakage.Listener.allCases, peer: nil)

    static func all(like trial: BreakageTrial) -> [any Breakage] {
        let others = trial.cluster.nodes.filter { $0 !== trial.victim }
        let sets = LinkBreakage.Listener.allCases.map { [$0] } + [LinkBreakage.Listener.allCases]
        // Each distinct set of connections is tried once.
        var known: Set<[UInt64]> = [[]]
        let distinct = ([nil] + others.map { Optional($0.id) })
            .flatMap { peer in sets.map { Self(listeners: $0, peer: peer) } }
            .filter { known.insert($0.links(in: trial).map(\.client.id)).inserted }
        let needed = distinct.filter { $0.listeners.contains(.broker) }.map {
            Self(listeners: $0.listeners, peer: $0.peer, needsAllReplicas: true)
        }
        return distinct + needed
    }

    var name: String {
        let names = listeners.count > 1 ? "all" : "\(listeners[0])"
        let others = peer.map { "node \($0)" } ?? "all nodes"
        return "forgotten\(needsAllReplicas ? " with a minimum of 3" : ""), "
            + "\(names) connections with \(others)"
    }

    var terms: BreakageTerms {
        BreakageTerms(
            otherSuspects: peer.map { [$0] } ?? [],
            topicSettings: needsAllReplicas ? [("min.insync.replicas", "3")] : [])
    }

    func inflict(in trial: BreakageTrial) { for link in links(in: trial) { link.forget() } }

    private func links(in trial: BreakageTrial) -> [Link] {
        let victim = trial.victim
        let others = trial.cluster.nodes.filter { $0 !== victim && $0.id == peer ?? $0.id }
        return trial.cluster.scene.fabric.links.filter { link in
            listeners.contains { $0.rawValue == link.port }
                && others.contains { link.joins(victim.host, $0.host) }
        }
    }
}
