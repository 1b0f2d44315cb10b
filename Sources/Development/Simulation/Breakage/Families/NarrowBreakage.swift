/// A link carries a quarter of what the bulk producer writes. Clients share it with the other nodes.
enum NarrowBreakage: Breakage {
    case victim(inbound: Bool, outbound: Bool)
    /// Every broker has such a link, so no change of leader helps.
    case everyBroker([Int])

    static let bitsPerSecond = 1_000_000
    private static let loadBytesPerSecond = 500_000

    static func all(like trial: BreakageTrial) -> [any Breakage] {
        guard trial.target.hasReplica else { return [] }
        let own = [(true, true), (true, false), (false, true)].map(Self.victim)
        let brokers = trial.cluster.brokers.map(\.id)
        return own + (trial.target.role == .leader ? [Self.everyBroker(brokers)] : [])
    }

    var name: String {
        switch self {
        case .victim(true, true): "narrow, both ways"
        case .victim(let inbound, _): "narrow, \(inbound ? "inbound" : "outbound")"
        case .everyBroker: "narrow, the links of all brokers"
        }
    }

    var terms: BreakageTerms {
        var terms = BreakageTerms(
            duration: 30_000, settling: .mostly, clearing: BreakageTerms.relapsingClearing,
            hasBulkProducer: true)
        if case .everyBroker(let brokers) = self {
            terms.writes = .mayStop
            terms.otherSuspects = brokers
            terms.naming = .optional
        }
        return terms
    }

    func inflict(in trial: BreakageTrial) {
        trial.clients.keepLoading(bytesPerSecond: Self.loadBytesPerSecond)
        switch self {
        case .victim(let inbound, let outbound):
            narrow(trial.victim, inbound: inbound, outbound: outbound, in: trial)
        case .everyBroker:
            for broker in trial.cluster.brokers {
                narrow(broker, inbound: true, outbound: true, in: trial)
            }
        }
    }

    private func narrow(
        _ node: SimulatedNode, inbound: Bool, outbound: Bool, in trial: BreakageTrial
    ) {
        let fabric = trial.cluster.scene.fabric
        if inbound { fabric.limit(to: node.host, bitsPerSecond: Self.bitsPerSecond) }
        if outbound { fabric.limit(from: node.host, bitsPerSecond: Self.bitsPerSecond) }
    }
}
