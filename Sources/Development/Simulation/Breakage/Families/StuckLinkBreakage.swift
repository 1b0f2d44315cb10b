/// A link looks alive, but makes next to no progress.
enum StuckLinkBreakage: Breakage {
    /// The victim receives no long packet, as behind a wrong MTU. A bulk producer sends it some.
    case dropsLongPackets
    /// The victim responds to other nodes with one byte a second. If `isLongOnly`, a connection works until its first long response.
    case trickles(LinkBreakage.Listener, isLongOnly: Bool)

    static func all(like trial: BreakageTrial) -> [any Breakage] {
        let replica: [Self] = [
            .dropsLongPackets, .trickles(.broker, isLongOnly: false),
            .trickles(.broker, isLongOnly: true),
        ]
        return (trial.target.hasReplica ? replica : [])
            + (trial.target.role == .controller ? [.trickles(.controller, isLongOnly: false)] : [])
    }

    var name: String {
        switch self {
        case .dropsLongPackets:
            "stuck link, no packet above \(Impairment.longestPacket) bytes arrives"
        case .trickles(let listener, let isLongOnly):
            "stuck link, \(isLongOnly ? "long" : "all") responses of the \(listener) trickle"
        }
    }

    var terms: BreakageTerms {
        BreakageTerms(
            duration: 30_000, settling: .mostly, clearing: BreakageTerms.relapsingClearing,
            hasBulkProducer: true)
    }

    func inflict(in trial: BreakageTrial) {
        let (victim, fabric) = (trial.victim.host, trial.cluster.scene.fabric)
        trial.clients.keepLoading(bytesPerSecond: 100_000)
        switch self {
        case .dropsLongPackets: fabric.impairment = .dropsLongPackets(to: victim)
        case .trickles(let listener, let isLongOnly):
            fabric.impairment = .trickles(
                from: victim, port: listener.rawValue,
                to: trial.cluster.nodes.map(\.host).filter { $0 != victim },
                above: isLongOnly ? Impairment.longestPacket : 0)
        }
    }
}
