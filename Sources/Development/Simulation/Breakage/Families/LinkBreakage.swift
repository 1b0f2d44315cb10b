/// Links between a node and others drop everything. Clients still reach every node.
struct LinkBreakage: Breakage {
    /// The links that are cut.
    enum Cut: Sendable {
        /// Connections to these listeners, as a firewall drops them: those that the node accepts, or makes, or both.
        case connections([Listener], inbound: Bool, outbound: Bool)
        /// Every packet in one direction, whoever has made the connection.
        case packets(inbound: Bool)
    }

    enum Listener: UInt16, CaseIterable, Sendable {
        case broker = 9092
        case controller = 9093
    }

    let cut: Cut
    /// The node at the other end; nil for all.
    let peer: Int?

    var name: String {
        let others = peer.map { "node \($0)" } ?? "all nodes"
        switch cut {
        case .packets(let inbound): return "link, packets \(inbound ? "from" : "to") \(others)"
        case .connections(let listeners, let inbound, let outbound):
            let direction = inbound && outbound ? "with" : inbound ? "from" : "to"
            let names = listeners.count > 1 ? "all" : "\(listeners[0])"
            return "link, \(names) connections \(direction) \(others)"
        }
    }

    var terms: BreakageTerms { BreakageTerms(otherSuspects: peer.map { [$0] } ?? []) }

    /// The victim is cut off from all nodes.
    static let isolation = LinkBreakage(
        cut: .connections(Listener.allCases, inbound: true, outbound: true), peer: nil)

    static func all(like trial: BreakageTrial) -> [any Breakage] { distinct(in: trial) }

    /// Those that cut the links to all nodes.
    static func withAllNodes(in trial: BreakageTrial) -> [any Breakage] {
        distinct(in: trial).filter { $0.peer == nil }
    }

    func cutsAnything(in trial: BreakageTrial) -> Bool { !ways(in: trial).isEmpty }

    /// One for each distinct set of ways that can be closed.
    private static func distinct(in trial: BreakageTrial) -> [LinkBreakage] {
        var cuts: [Cut] = []
        for listeners in Listener.allCases.map({ [$0] }) + [Listener.allCases] {
            for (inbound, outbound) in [(true, false), (false, true), (true, true)] {
                cuts.append(.connections(listeners, inbound: inbound, outbound: outbound))
            }
        }
        cuts += [.packets(inbound: true), .packets(inbound: false)]
        let peers =
            [nil] + trial.cluster.nodes.filter { $0 !== trial.victim }.map { Optional($0.id) }
        var known: Set<[Way]> = [[]]
        return peers.flatMap { peer in cuts.map { LinkBreakage(cut: $0, peer: peer) } }
            .filter { known.insert($0.ways(in: trial)).inserted }
    }

    func inflict(in trial: BreakageTrial) {
        for way in ways(in: trial) {
            trial.cluster.scene.fabric.close(from: way.from, to: way.to, port: way.port)
        }
    }

    private struct Way: Hashable {
        let from: String
        let to: String
        var port: UInt16?
    }

    private func ways(in trial: BreakageTrial) -> [Way] {
        let (cluster, victim) = (trial.cluster, trial.victim)
        return cluster.nodes.filter { $0 !== victim && $0.id == peer ?? $0.id }.flatMap { other in
            switch cut {
            case .packets(let inbound):
                let (from, to) = inbound ? (other, victim) : (victim, other)
                return [Way(from: from.host, to: to.host)]
            case .connections(let listeners, let inbound, let outbound):
                let pairs = (inbound ? [(other, victim)] : []) + (outbound ? [(victim, other)] : [])
                return pairs.flatMap { from, to in
                    listeners.filter {
                        ($0 == .broker ? cluster.brokers : cluster.controllers).contains {
                            $0 === to
                        }
                    }
                    .map { Way(from: from.host, to: to.host, port: $0.rawValue) }
                }
            }
        }
    }
}
