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
    /// nil if turns and jobs run whole, unless the sabotage is a switch.
    let pauses: PausePlan?
    /// The log directories of each node.
    let directories: [String]
    private let overrides: [String]
    private let streaming: StreamingMix
    /// Brokers that were added later. Clients do not know them.
    private var addedBrokers: [SimulatedNode] = []
    private var metadata: MetadataTrace?
    private var metadataOffset = Offset.none
    /// The newest metadata as of the last step. Reading it takes no lock of a server, so a disk's observer may.
    private(set) var newestImage: MetadataImage?
    private var relocations = 0
    /// Called with the newest metadata when a node knows more than any did before.
    var whenMetadataChanges: (MetadataImage) -> Void = { _ in }
    var afterEachStep: () -> Void = {}

    static let clientHost = "client"
    static let allDirectories = ["/data", "/more"]

    /// - Parameters:
    ///   - overrides: settings of all nodes, `key=value`.
    ///   - isInterleaved: threads may stop at locks and disk calls. Half of such scenes have two log directories.
    ///   - sleepsInSyncs: threads stop for slow syncs, and nowhere else. Otherwise a job takes effect when it begins.
    ///   - trace: gets a line for each thing that happens, with its time.
    ///   - ownSettings: gives the settings that only the node with this id has.
    init(
        of count: Int, seed: UInt64, streaming: StreamingMix = .all, overrides: [String],
        sabotage: Sabotage = .none,
        isInterleaved: Bool = false, sleepsInSyncs: Bool = false,
        trace: (@Sendable (String) -> Void)? = nil, ownSettings: (Int) -> [String] = { _ in [] }
    ) throws(Violation) {
        var random = SeededRandom(seed: seed)
        // The server asks the scheduler of its thread for a sabotage.
        let hasScheduler = isInterleaved || sleepsInSyncs || sabotage.isSwitch
        let agenda = Agenda(seed: random.next(), isInterleaved: hasScheduler)
        let sink = trace.map { TraceLog(agenda.clock, $0) }
        let fabric = Fabric(agenda: agenda)
        let judge = Judge(clock: agenda.clock, trace: sink)
        let pauseSeed = isInterleaved || sleepsInSyncs ? random.next() : 0
        let pauses =
            hasScheduler
            ? PausePlan(seed: pauseSeed, sabotage: sabotage, judge: judge, trace: sink) : nil
        pauses?.isScripted = sleepsInSyncs || !isInterleaved
        if sleepsInSyncs { pauses?.longestLead = 100 }
        let directories = Array(Self.allDirectories.prefix(isInterleaved ? 1 + random.below(2) : 1))
        let overrides = ["log.dirs=" + directories.joined(separator: ",")] + overrides
        (self.pauses, self.directories, self.overrides) = (pauses, directories, overrides)
        self.streaming = sabotage.needsPairedFetches ? StreamingMix(.off) : streaming
        var nodes: [SimulatedNode] = []
        for id in 1...count {
            nodes.append(
                try SimulatedNode(
                    id, voters: (1...count).map { "node-\($0)" },
                    overrides: overrides + self.streaming.settings(of: id) + ownSettings(id),
                    sabotage: sabotage, pauses: pauses, fabric: fabric,
                    judge: judge, seed: random.next(), trace: sink))
        }
        (self.agenda, self.fabric, self.judge, self.trace) = (agenda, fabric, judge, sink)
        self.nodes = nodes
        metadata = sink.map { MetadataTrace($0) }
        clients = SimulatedNetwork(
            fabric: fabric, host: Self.clientHost, lifetime: Lifetime(), loops: 1,
            seed: random.next())
    }

    deinit {
        for node in nodes + addedBrokers { node.kill() }
        clients.die(isSilent: true)
        agenda.abandon()
        fabric.abandon()
    }

    func somethingHappened() {
        afterEachStep()
        guard nodes.contains(where: { $0.metadataOffset > metadataOffset }), let image = nodes.image
        else { return }
        noteChanges(in: image)
        (metadataOffset, newestImage) = (image.provenance.offset, image)
        metadata?.note(image)
        whenMetadataChanges(image)
    }

    private func noteChanges(in image: MetadataImage) {
        var (hasElection, hasChange) = (false, false)
        for topic in image.topics.values where !hasElection {
            guard let before = newestImage?.topic(topic.id) else { continue }
            for (old, new) in zip(before.partitions, topic.partitions) {
                if old.leaderEpoch != new.leaderEpoch { hasElection = true }
                if old.partitionEpoch != new.partitionEpoch { hasChange = true }
            }
        }
        if hasElection { judge.note(.election) }
        if hasChange { judge.note(.partitionChange) }
    }

    /// A machine with an empty disk for a node that is a broker only. It is down.
    ///
    /// - Parameter settings: those that the other nodes do not have.
    func addBroker(
        _ id: Int, host: String, settings: [String] = []
    ) throws(Violation) -> SimulatedNode {
        let node = try SimulatedNode(
            id, voters: nodes.map(\.host), brokerHost: host,
            overrides: overrides.filter { $0 != NodeSettings.controllerOnly }
                + streaming.settings(of: id) + settings,
            sabotage: pauses?.sabotage ?? .none, pauses: pauses, fabric: fabric, judge: judge,
            seed: UInt64(agenda.choose(below: .max)), trace: trace)
        addedBrokers.append(node)
        return node
    }

    /// The nodes of a second cluster with the same settings. They are down.
    func addSite(of count: Int, sabotage: Sabotage) throws(Violation) -> [SimulatedNode] {
        var site: [SimulatedNode] = []
        for id in 1...count {
            site.append(
                try SimulatedNode(
                    id, voters: (1...count).map { "west-\($0)" }, site: 1,
                    overrides: overrides + streaming.settings(of: id), sabotage: sabotage,
                    pauses: pauses, fabric: fabric, judge: judge,
                    seed: UInt64(agenda.choose(below: .max)), trace: trace))
        }
        addedBrokers += site
        return site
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

    /// The cluster is lost. Its nodes are down, each with a new disk.
    func replaceDisks(with disks: [DiskState]) {
        for (node, disk) in zip(nodes, disks) { node.replaceDisk(with: disk) }
        (metadataOffset, metadata) = (.none, trace.map { MetadataTrace($0) })
    }

    /// Cuts a node off from the others. After so many milliseconds all ways are open again.
    func isolate(_ node: SimulatedNode, milliseconds: Int64) {
        for other in nodes where other !== node {
            fabric.close(from: node.host, to: other.host)
            fabric.close(from: other.host, to: node.host)
        }
        agenda.after(milliseconds: milliseconds) { [fabric] in fabric.openAll() }
    }

    /// Ends the trouble of the network and all pauses, and waits until every node is up.
    func heal(within milliseconds: Int64) throws(Violation) {
        pauses?.isGentle = true
        fabric.weather = .calm
        fabric.openAll()
        for node in nodes { node.goOn() }
        trace?(.info, "everything is well again")
        try within(milliseconds, "the nodes are up") {
            for node in nodes where node.isDown { node.start() }
            return nodes.allSatisfy(\.isUp)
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
