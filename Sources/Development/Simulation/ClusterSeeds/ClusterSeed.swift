internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol
internal import Synchronization

/// A run of a cluster of three nodes and its clients, faults and all, from one number.
///
/// Phases: the nodes start, and a topic is made; clients work while things go wrong; things go well
/// again, and everyone has to get on; in half of the runs a leader changes by plan (`HandoverCheck`);
/// one `ClusterIncident` happens; the clients end,
/// and an audit compares what there is with what was
/// promised, and the replicas with each other. The first thing that is illegal ends the run.
///
/// An interleaved run also has a `SideLoad`, and the phases in `ClusterSeed+Races.swift`.
package final class ClusterSeed: NodesSeed {
    let scene: ClusterScene
    let topic: SimulatedTopic
    private let producers: [SimulatedProducer]
    private let consumers: [SimulatedConsumer]
    let committers: [ClusterCommitter]
    let passing: PassingTopic
    let asker: ClusterLink
    /// nil unless threads are interleaved.
    let sideLoad: SideLoad?
    let plan: FaultPlan<ClusterFault>
    var random: SeededRandom
    /// No more faults.
    private(set) var isHealed = false
    /// Counts how often the network was disturbed: the end of an earlier trouble does not end a later one.
    var networkTroubles = 0
    var powerLosses = PowerLosses()
    let committedBatches: CommittedBatchCheck
    private let leaderAppends: LeaderAppendCheck
    var incidentRandom: SeededRandom
    let incident: ClusterIncident
    /// The node that the incident breaks or restores.
    let victim: SimulatedNode
    /// Of the victim's disk, from some moment of the random faults.
    var backup: DiskState?

    /// The brokers sync every topic that does not opt out.
    let hasDefault: Bool

    /// See `ClusterSeed+Balance.swift`.
    let isBalanced: Bool
    var hasHadOfflineMove = false

    static let replicationFactor = 3
    static let offsetsPartitions = 2
    static let day: Int64 = 86_400_000
    /// Milliseconds within which everyone has to get on when nothing goes wrong any more.
    static let healing: Int64 = 30_000

    /// - Parameters:
    ///   - incident: in place of the one that the seed chooses.
    ///   - isInterleaved: threads may stop at locks and disk calls. A sabotage that is a race implies it.
    ///   - isBalanced: there is a fourth node, and the balancer is on. That takes the place of the incident.
    ///   - trace: gets a line for each thing that happens, with its time.
    package init(
        seed: UInt64, sabotage: Sabotage = .none, incident: ClusterIncident? = nil,
        isInterleaved: Bool = false, isBalanced: Bool = false,
        trace: (@Sendable (String) -> Void)? = nil
    ) throws(Violation) {
        let isInterleaved = isInterleaved || sabotage.isRace
        self.isBalanced = isBalanced
        incidentRandom = SeededRandom(seed: ~seed)
        let drawn = ClusterIncident.allCases[incidentRandom.below(ClusterIncident.allCases.count)]
        self.incident = incident ?? drawn
        let retention =
            self.incident == .wrongClock && !isBalanced
            ? [
                "log.retention.ms=\(7 * Self.day)", "log.retention.check.interval.ms=1000",
                "offsets.retention.check.interval.ms=1000",
            ] : []
        var random = SeededRandom(seed: seed)
        let lag = [1000, 5000, 30_000][random.below(3)]
        let session = [1000, 3000, 9000][random.below(3)]
        // The longest is the default. Left unset, it lets the controller act on silence.
        let liveness =
            session == 9000
            ? []
            : [
                "broker.session.timeout.ms=\(session)",
                "broker.heartbeat.interval.ms=\(session / 4)",
            ]
        let sceneSeed = random.next()
        let partitions = (isBalanced ? 2 : 1) + random.below(4)
        // Half of the seeds have the default. In the others the brokers opt out, and the topic may opt in.
        let hasDefault = seed % 2 == 0 && sabotage == .none
        let isFlushed = random.chance(3) || self.incident == .lastingBlackout || hasDefault
        scene = try ClusterScene(
            of: Self.replicationFactor + (isBalanced ? 1 : 0), seed: sceneSeed,
            streaming: StreamingMix(seed: seed),
            overrides: [
                "replica.lag.time.max.ms=\(lag)", SimulatedDisk.writeBehindSetting(for: seed),
                "offsets.topic.num.partitions=\(Self.offsetsPartitions)",
                "default.replication.factor=\(Self.replicationFactor)", "min.insync.replicas=2",
                NodeSettings.syncing(hasDefault),
            ] + liveness + retention + (isInterleaved ? SideLoad.settings : [])
                + (isBalanced ? Self.balanceSettings : []), sabotage: sabotage,
            isInterleaved: isInterleaved, trace: trace)
        self.hasDefault = hasDefault
        if !hasDefault { scene.judge.take(.unsyncedTopic) }
        let topic = SimulatedTopic(
            "topic", partitions: partitions, isFlushed: isFlushed, judge: scene.judge)
        var producers: [SimulatedProducer] = []
        var consumers: [SimulatedConsumer] = []
        for partition in topic.histories.indices {
            // The last one expects nothing.
            for kind in 0..<2 + random.below(2) {
                producers.append(
                    SimulatedProducer(
                        Int32(producers.count), of: topic, partition: partition,
                        isIdempotent: kind != 1, in: scene, seed: random.next()))
            }
            consumers.append(
                SimulatedConsumer(
                    "consumer-\(partition)", of: topic, partition: partition, in: scene,
                    seed: random.next()))
        }
        (self.producers, self.consumers) = (producers, consumers)
        committers = [1, 2].map { [scene] number in
            ClusterCommitter(
                "group-\(number)", of: topic, for: number == 1 ? consumers[0] : nil, in: scene,
                seed: random.next())
        }
        self.topic = topic
        passing = PassingTopic(in: scene, seed: random.next())
        asker = ClusterLink("asker", of: topic, in: scene, seed: random.next())
        plan = FaultPlan(
            pace: [50...1000, 500...5000, 3000...12_000][random.below(3)],
            duration: Int64(10_000 + random.below(30_000)), &random)
        sideLoad =
            isInterleaved && !isBalanced
            ? SideLoad(beside: topic.name, in: scene, seed: random.next()) : nil
        self.random = random
        committedBatches = CommittedBatchCheck(topic, in: scene)
        leaderAppends = LeaderAppendCheck(of: topic.name, in: scene)
        victim = scene.nodes[incidentRandom.below(scene.nodes.count)]
    }

    /// Throws the first thing that was illegal.
    package func run() throws(Violation) -> BrokerSeed.Outcome {
        let start = scene.agenda.now
        defer { stopClients() }
        scene.whenMetadataChanges = { [unowned self] in
            excuseLosses($0)
            if isBalanced { checkMoves($0) }
        }
        try begin()
        scheduleMachineEvents()
        if let sideLoad { beginRaces(sideLoad) }
        try suffer()
        if let sideLoad { try endRaces(sideLoad) }
        try heal()
        if isBalanced { try undergoBalancing() } else { try undergoIncident() }
        if sideLoad?.random.chance(4) == true { try replaceBroker() }
        try audit()
        try stopAll()
        return BrokerSeed.Outcome(
            of: scene, since: start, batches: producers.reduce(0) { $0 + $1.settledCount })
    }

    private func stopClients() {
        asker.stop()
        for producer in producers { producer.stop() }
        for consumer in consumers { consumer.stop() }
        for committer in committers { committer.stop() }
        passing.stop()
        sideLoad?.stop()
    }

    // MARK: Phases

    private func begin() throws(Violation) {
        scene.fabric.weather = .calm
        // Nodes that found the cluster themselves keep the voters and their addresses in the metadata log.
        if !isBalanced, incidentRandom.chance(2) {
            for node in scene.nodes { node.change { $0 = DiskState() } }
        }
        let founders = scene.nodes.prefix(Self.replicationFactor)
        for node in founders { node.start() }
        try scene.within(Self.healing, "the nodes start") { founders.allSatisfy(\.isUp) }
        scene.onLoop { [asker] in asker.start() }
        try makeTopic()
        if sideLoad != nil { for request in SideLoad.topics { try create(request) } }
        for node in scene.nodes {
            let reference = SeedReference(self)
            node.whenGivenUp = { [weak node] in
                if let node, let seed = reference.seed { seed.restart(node) }
            }
        }
        scene.onLoop { [producers, consumers, committers, passing] in
            passing.start()
            for committer in committers { committer.start() }
            for producer in producers { producer.start() }
            for consumer in consumers { consumer.start() }
        }
        try waitForReplicas()
        for node in scene.nodes.dropFirst(founders.count) { startLater(node) }
    }

    private func makeTopic() throws(Violation) {
        let request = CreateTopicsRequest(
            topic.name, partitions: topic.histories.count, replicas: Self.replicationFactor,
            configuration: [
                ("min.insync.replicas", "\(topic.minimumInSync)"),
                ("unclean.leader.election.enable", "false"),
                ("acknowledge.after.flush", "\(topic.isFlushed)"),
                ("internal.segment.bytes", "\([2000, 20_000, 1 << 20][random.below(3)])"),
            ])
        try create(request)
    }

    private func create(_ request: CreateTopicsRequest) throws(Violation) {
        let limit = scene.agenda.now.adding(milliseconds: Self.healing)
        while scene.agenda.now < limit {
            let code = Mutex<Int16?>(nil)
            scene.onLoop { [asker] in
                asker.askAnyone(request, version: 5) { result in
                    let found = try? result.get().topics.first?.errorCode
                    code.withLock { $0 = found ?? -1 }
                }
            }
            try scene.within(Self.healing, "making a topic is answered") {
                code.withLock { $0 != nil }
            }
            let answer = code.withLock { $0 }.flatMap { ErrorCode(rawValue: $0) }
            if answer == .noError || answer == .topicAlreadyExists { return }
            try scene.pass(milliseconds: 100)
        }
        scene.judge.accuse("the topic is not made within \(Self.healing) ms")
        try scene.requireLegal()
    }

    /// Until every partition has a leader, and all replicas are in sync.
    private func waitForReplicas() throws(Violation) {
        try scene.eventually(within: Self.healing) {
            let known = asker.known
            scene.onLoop { [asker] in asker.refresh {} }
            for (index, partition) in known.enumerated() {
                let inSync = partition?.inSync ?? []
                if inSync.count < replicas(of: index).count || partition?.leader ?? -1 < 0 {
                    return "in sync with \(topic.name)-\(index) are all: \(inSync), leader "
                        + "\(partition?.leader ?? -1)"
                }
            }
            return nil
        }
    }

    /// A reassignment that a broker still forwards may take one away after the healing.
    private func replicas(of partition: Int) -> [SimulatedNode] {
        let ids = scene.nodes.image?.topic(named: topic.name)?.partitions[partition].replicas
        return scene.nodes.filter { ids?.contains(BrokerID(Int32($0.id))) ?? true }
    }

    /// Until the partition has a replica on every node.
    func restoreReplicas(of partition: Int) throws(Violation) {
        let asked = TopicPartition(
            topic: topic.name, partition: PartitionIndex(Int32(partition)))
        try scene.eventually(within: Self.healing) {
            let standing = scene.nodes.image?.partition(asked)
            if let standing, standing.replicas.count == Self.replicationFactor,
                !standing.isBeingReassigned
            {
                return nil
            }
            reassign(partition, to: scene.nodes.map { Int32($0.id) })
            return "\(asked) has the replicas \(standing?.replicas ?? [])"
        }
    }

    /// Ends all faults, and waits until all nodes are up.
    func repairMachines() throws(Violation) {
        scene.fabric.weather = .calm
        scene.fabric.openAll()
        for node in scene.nodes {
            node.goOn()
            node.repair()
            if node.needsRestart { node.kill() }
        }
        scene.trace?(.info, "everything is well again")
        // Who recovers or stops on a slow disk gets to the end of that first.
        if let end = scene.nodes.compactMap(\.busyUntil).max(), end > scene.agenda.now {
            try scene.drive(until: end)
        }
        // One that was stopping has to end first.
        try scene.within(2 * Self.healing, "the nodes are up") {
            for node in scene.nodes where node.isDown { node.start() }
            return scene.nodes.allSatisfy(\.isUp)
        }
    }

    /// Of the consumers and the committers.
    var answerCounts: [Int] { consumers.map(\.answerCount) + committers.map(\.answerCount) }

    private func heal() throws(Violation) {
        isHealed = true
        try repairMachines()
        let (before, topics) = (producers.map(\.settledCount), passing.number)
        let answers = answerCounts
        // A client may have a dead connection to each node, and finds that out by waiting.
        let patience = Int64(scene.nodes.count + 1) * ClusterLink.patience
        try scene.within(patience, "every client gets on") {
            passing.number > topics && zip(producers, before).allSatisfy { $0.settledCount > $1 }
                && zip(answerCounts, answers).allSatisfy(>)
        }
        passing.stop()
        try sideLoad?.finish(within: patience)
        for partition in topic.histories.indices where !isBalanced {
            try restoreReplicas(of: partition)
        }
        try waitForReplicas()
        if !isBalanced, random.chance(2) {
            try HandoverCheck(isFlushed: topic.isFlushed, in: scene, seed: random.next()).run()
        }
        for producer in producers { producer.finish() }
        try scene.within(Self.healing, "producers settle what they made") {
            producers.allSatisfy(\.isSettled)
        }
    }

    private func audit() throws(Violation) {
        let auditors = topic.histories.indices.map {
            SimulatedConsumer(
                "auditor-\($0)", of: topic, partition: $0, in: scene, seed: random.next())
        }
        scene.onLoop { for auditor in auditors { auditor.start() } }
        defer { for auditor in auditors { auditor.stop() } }
        // Otherwise a consumer may start over at any time.
        for committer in committers { committer.stop() }
        let readers = consumers + auditors
        // Some read everything, a few records at a time.
        let longest = topic.histories.map { 2 * Int64($0.acknowledgedCount) }.max() ?? 0
        let limit = scene.agenda.now.adding(milliseconds: 10 * (Self.healing + longest))
        try scene.drive(until: limit) {
            // A last batch of acks=1 may be committed between two readers' fetches.
            readers.allSatisfy(\.isAtEnd)
                && zip(auditors, consumers).allSatisfy { $0.log.end >= $1.log.end }
        }
        for reader in readers { scene.judge.require(reader.isAtEnd, reader.standing) }
        for (auditor, consumer) in zip(auditors, consumers) {
            auditor.history.audit(auditor.log)
            consumer.requireRecords(of: auditor.log)
        }
        try scene.requireLegal()
        try scene.eventually(within: Self.healing) {
            let logs = topic.histories.indices.map { ("\(topic.name)-\($0)", replicas(of: $0)) }
            for (log, nodes) in logs + [("__cluster_metadata-0", scene.nodes)] {
                let check = ReplicaCheck(log: log)
                if let difference = check.difference(among: nodes) { return difference }
            }
            return nil
        }
        try scene.requireLegalGaps { $0 == topic.name && topic.histories[0].losses.allowsGap }
    }

    private func stopAll() throws(Violation) {
        for node in scene.nodes { node.stop() }
        try scene.within(Self.healing, "all nodes stop") { scene.nodes.allSatisfy(\.isDown) }
    }
}
