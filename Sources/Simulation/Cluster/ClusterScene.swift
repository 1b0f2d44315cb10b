internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives

/// The nodes of a cluster on their machines, the network between them and their clients, and the time
/// they share. Used by one thread.
final class ClusterScene: ClientScene {
    let agenda: Agenda
    let fabric: Fabric
    let judge: Judge
    let nodes: [SimulatedNode]
    let clients: SimulatedNetwork
    let trace: (any LogSink)?
    private var metadata: MetadataTrace?
    private var metadataOffset = Offset.none
    private var relocations = 0
    /// Called with the newest metadata when a node knows more than any did before.
    var whenMetadataChanges: (MetadataImage) -> Void = { _ in }

    /// - Parameters:
    ///   - overrides: settings of all nodes, `key=value`.
    ///   - trace: gets a line for each thing that happens, with its time.
    init(
        of count: Int, seed: UInt64, overrides: [String], sabotage: Sabotage = .none,
        trace: (@Sendable (String) -> Void)? = nil
    ) throws(Violation) {
        var random = SeededRandom(seed: seed)
        let agenda = Agenda(seed: random.next())
        let sink = trace.map { TraceLog(agenda.clock, $0) }
        let fabric = Fabric(agenda: agenda)
        let judge = Judge(clock: agenda.clock, trace: sink)
        var nodes: [SimulatedNode] = []
        for id in 1...count {
            nodes.append(
                try SimulatedNode(
                    id, of: count, overrides: overrides, sabotage: sabotage, fabric: fabric,
                    judge: judge, seed: random.next(), trace: sink))
        }
        (self.agenda, self.fabric, self.judge, self.trace) = (agenda, fabric, judge, sink)
        self.nodes = nodes
        metadata = sink.map { MetadataTrace($0) }
        clients = SimulatedNetwork(
            fabric: fabric, host: "client", lifetime: Lifetime(), loops: 1, seed: random.next())
    }

    deinit {
        for node in nodes { node.kill() }
        clients.die(isSilent: true)
        agenda.abandon()
        fabric.abandon()
    }

    func somethingHappened() {
        guard nodes.contains(where: { $0.metadataOffset > metadataOffset }), let image = nodes.image
        else { return }
        metadataOffset = image.provenance.offset
        metadata?.note(image)
        whenMetadataChanges(image)
    }

    /// Gives every node that is down a new address, and the new addresses in `controller.quorum.voters`.
    /// Clients connect to the new addresses.
    ///
    /// - Parameter leavesSilence: connections to the old addresses time out instead of being refused.
    func relocate(leavesSilence: Bool = false) throws(Violation) {
        relocations += 1
        let hosts = nodes.map { $0.isDown ? "node-\($0.id).site-\(relocations)" : $0.host }
        for node in nodes where node.isDown {
            fabric.setDark(node.host, leavesSilence)
            try node.relocate(among: hosts)
        }
    }

    /// As `within`, for what takes long to find out: it is looked at now and then.
    func eventually(
        within milliseconds: Int64, _ problem: () -> String?
    ) throws(Violation) {
        let limit = agenda.now.adding(milliseconds: milliseconds)
        while let found = problem() {
            if agenda.now >= limit { judge.accuse("not within \(milliseconds) ms: \(found)") }
            try pass(milliseconds: 200)
        }
    }
}
