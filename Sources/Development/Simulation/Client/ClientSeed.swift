internal import ApusClient
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives

/// What goes wrong in a `ClientSeed`.
enum ClientFault: PlannedFault {
    case killNode
    case stopNode
    case pauseNode
    /// A node reaches no other node. Clients still reach it.
    case isolateNode
    /// A connection ends.
    case disconnect
    /// A program is cancelled, and another takes its place.
    case stopProgram
    /// The same, but it reaches no node any more. What it had sent may arrive much later.
    case loseProgram
    case pauseProgram
    /// A program and a node do not reach each other for a while.
    case separateProgram
    /// The `RenewedTopic` is deleted and created again.
    case renewTopic
    /// A program's logins are refused for a while, if the cluster has logins.
    case refuseLogins

    var usualWeight: Int {
        switch self {
        case .killNode, .disconnect, .loseProgram, .renewTopic: 3
        case .stopNode, .pauseNode, .stopProgram, .pauseProgram, .refuseLogins: 2
        case .isolateNode, .separateProgram: 1
        }
    }
}

/// A run of three nodes and of programs that use ApusClient, faults and all, from one number.
///
/// Phases: the programs start; things go wrong; all is well; in some seeds one broker is cut off
/// until every program has got on; the programs finish. In the end `ClientLedger` lacks nothing, and
/// every program has closed its client.
package final class ClientSeed: NodesSeed {
    let scene: ClusterScene
    let plan: FaultPlan<ClientFault>
    var random: SeededRandom
    private(set) var isHealed = false
    private let ledger: ClientLedger
    private let partitions: Int
    /// How the members of each group join: nil for KIP-848.
    private let assignors: (copiers: PartitionAssignor?, readers: PartitionAssignor?)
    private let usesVersion2: Bool
    /// Whether clients log in, for a few seconds at a time.
    private let hasLogins: Bool
    /// The present process of each role. The observer is the first, and the renewer the second.
    private var programs: [(role: ClientRole, process: ClientProcess)] = []
    private var all: [ClientProcess] = []

    /// Milliseconds within which everything has to get on when nothing goes wrong any more.
    private static let healing: Int64 = 90_000
    private static let closeMilliseconds: Int64 = 5000

    /// - Parameter trace: gets a line for each thing that happens, with its time.
    package init(
        seed: UInt64, sabotage: Sabotage = .none, trace: (@Sendable (String) -> Void)? = nil
    ) throws(Violation) {
        var random = SeededRandom(seed: seed)
        let session = [1000, 3000, 9000][random.below(3)]
        hasLogins = random.chance(2)
        let logins = hasLogins ? Self.loginSettings(lasting: 4000 + random.below(8000)) : []
        scene = try ClusterScene(
            of: 3, seed: random.next(),
            overrides: [
                "broker.session.timeout.ms=\(session)",
                "broker.heartbeat.interval.ms=\(session / 4)", "replica.lag.time.max.ms=5000",
                "offsets.topic.num.partitions=2", "transaction.state.log.num.partitions=2",
                "transaction.abort.timed.out.transaction.cleanup.interval.ms=1000",
                "group.initial.rebalance.delay.ms=200",
                "group.consumer.min.session.timeout.ms=6000",
                "group.consumer.session.timeout.ms=6000",
                "group.consumer.min.heartbeat.interval.ms=500",
                "group.consumer.heartbeat.interval.ms=500", NodeSettings.syncing(seed % 2 == 1),
            ] + logins, sabotage: sabotage, trace: trace)
        partitions = 1 + random.below(4)
        ledger = ClientLedger(partitions: partitions, judge: scene.judge)
        let kinds: [PartitionAssignor?] = [nil, nil, .range, .roundRobin, .cooperativeSticky]
        assignors = (kinds[random.below(5)], kinds[random.below(5)])
        usesVersion2 = !random.chance(3)
        plan = FaultPlan(
            pace: [50...1000, 500...5000, 3000...12_000][random.below(3)],
            duration: Int64(10_000 + random.below(20_000)), &random)
        self.random = random
    }

    private static func loginSettings(lasting milliseconds: Int) -> [String] {
        [
            "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
            "sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.inter.broker.protocol=PLAIN",
            "sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required "
                + #"username="user" password="secret" user_user="secret";"#,
            "connections.max.reauth.ms=\(milliseconds)",
        ]
    }

    /// Throws the first thing that was illegal.
    package func run() throws(Violation) -> BrokerSeed.Outcome {
        let start = scene.agenda.now
        defer { for process in all where process.hasEnded { process.discard() } }
        try begin()
        try suffer()
        try heal()
        if random.chance(2) { try cutOffBroker() }
        try finish()
        return BrokerSeed.Outcome(
            of: scene, since: start, batches: ledger.acknowledgedCount)
    }

    // MARK: Phases

    private func begin() throws(Violation) {
        scene.fabric.weather = .calm
        for node in scene.nodes { node.start() }
        try scene.within(Self.healing, "the nodes start") { scene.nodes.allSatisfy(\.isUp) }
        if !usesVersion2 { try lowerTransactionVersion() }
        programs = [(.observer, start(.observer))]
        try scene.eventually(within: Self.healing) {
            let isKnown = scene.nodes.allSatisfy { $0.image?.topic(named: "target") != nil }
            return isKnown ? nil : "the topics are created"
        }
        let roles: [ClientRole] =
            [.renewer, .renewedService, .writer, .copier("one"), .copier("two"), .reader, .service]
            + [.writer, .copier("three"), .reader, .renewedReader].filter { _ in random.chance(3) }
        programs += roles.map { ($0, start($0)) }
    }

    private func lowerTransactionVersion() throws(Violation) {
        let process = makeProcess("operator")
        process.start(access(through: nil)) { _ in
            false
        } program: { _, kafka in
            try await Admin(kafka.cluster).update(
                FeatureUpdate([("transaction.version", 1)], .downgrade, isTrial: false))
        }
        try scene.within(Self.healing, "transaction.version is 1") { process.hasEnded }
    }

    private func heal() throws(Violation) {
        isHealed = true
        scene.fabric.openAll()
        for node in scene.nodes { node.goOn() }
        scene.trace?(.info, "everything is well again")
        try scene.within(Self.healing, "the nodes are up") {
            for node in scene.nodes where node.isDown { node.start() }
            return scene.nodes.allSatisfy(\.isUp)
        }
        let before = ledger.acknowledgedCount
        try scene.within(Self.healing, "records are acknowledged") {
            ledger.acknowledgedCount > before
        }
    }

    /// Clients still reach the broker, and new ones ask it first. It responds from what it last knew.
    private func cutOffBroker() throws(Violation) {
        try scene.eventually(within: Self.healing) {
            let topics = ["source", "target", "__consumer_offsets", "__transaction_state"]
            let all = topics.flatMap { scene.nodes.image?.topic(named: $0)?.partitions ?? [] }
            return all.allSatisfy { $0.isr.count == $0.replicas.count } ? nil : "all are in sync"
        }
        let node = scene.nodes[random.below(scene.nodes.count)]
        scene.trace?(.info, "node \(node.id) is cut off")
        close(node.host, from: scene.nodes.filter { $0 !== node })
        for index in programs.indices.dropFirst(2) where random.chance(2) {
            programs[index].process.stop()
            programs[index].process = start(programs[index].role, through: node)
        }
        // Beyond all that had been written before.
        let goal = ledger.acknowledgedCount + ledger.pending + 10
        try scene.eventually(within: Self.healing) {
            ledger.progress.allSatisfy { $0 >= goal }
                ? nil : "without node \(node.id), \(goal) records get through: \(ledger.progress)"
        }
        scene.fabric.openAll()
    }

    private func finish() throws(Violation) {
        ledger.isWriting = false
        // Also those that were replaced: they deliver their last records while they close.
        try scene.within(Self.healing, "the writers flush and end") {
            all.allSatisfy { !$0.name.hasPrefix(ClientRole.writer.name) || $0.hasEnded }
        }
        try scene.eventually(within: Self.healing) { ledger.shortfall ?? ledger.renewed.shortfall }
        // The observer stays, to see whatever the others write twice.
        for (_, process) in programs.dropFirst() { process.stop() }
        try scene.within(Self.healing, "the programs close") {
            all.count { !$0.hasEnded } == 1
        }
        try scene.pass(milliseconds: 2000)
        scene.judge.require(ledger.pending == 0, "\(ledger.pending) records got no result")
        if let shortfall = ledger.shortfall { scene.judge.accuse(shortfall) }
        programs[0].process.stop()
        try scene.within(2 * Self.closeMilliseconds, "the observer closes") {
            programs[0].process.hasEnded
        }
    }

    // MARK: Programs

    /// - Parameter first: the first of the bootstrap servers; nil for any.
    private func access(through first: SimulatedNode?) -> KafkaSettings {
        let nodes = scene.nodes.shuffled(using: &random)
        let ordered = nodes.filter { $0 === first } + nodes.filter { $0 !== first }
        var settings = KafkaSettings(ordered.map(\.endpoint.description).joined(separator: ","))
        if hasLogins { settings.security = .init(login: .plain("user", password: "secret")) }
        return settings
    }

    private func makeProcess(_ name: String) -> ClientProcess {
        all.append(
            ClientProcess(
                "\(name)-\(all.count)", on: scene.fabric, judge: scene.judge, trace: scene.trace,
                seed: random.next()))
        return all[all.count - 1]
    }

    private func start(_ role: ClientRole, through first: SimulatedNode? = nil) -> ClientProcess {
        let process = makeProcess(role.name)
        process.start(settings(of: role, through: first)) {
            role.expects($0)
        } program: { [ledger, partitions] in
            try await role.run(in: $0, with: $1, ledger, partitions: partitions)
        }
        return process
    }

    private func settings(of role: ClientRole, through first: SimulatedNode?) -> KafkaSettings {
        func pick<Value>(_ values: Value...) -> Value { values[random.below(values.count)] }
        var settings = access(through: first)
        settings.requestTimeout = .seconds(pick(2, 10))
        settings.connectTimeout = .seconds(2)
        settings.closeTimeout = .milliseconds(Self.closeMilliseconds)
        settings.producer.batchSize = pick(1, 1000, 100_000)
        settings.producer.linger = .milliseconds(pick(0, 5, 100))
        settings.producer.compression = pick(.none, .none, .lz4)
        settings.producer.deliveryTimeout = .seconds(pick(3, 15, 60))
        settings.producer.bufferMemory = pick(5000, 1 << 20)
        settings.producer.transactionTimeout = .seconds(pick(5, 15))
        settings.consumer.maxPollRecords = pick(1, 10, 500) * 5
        settings.consumer.readAheadBytes = pick(2000, 1 << 20)
        settings.consumer.commitInterval = .milliseconds(pick(200, 5000))
        settings.consumer.sessionTimeout = .seconds(6)
        settings.consumer.heartbeatInterval = .milliseconds(500)
        settings.consumer.maxPollInterval = .seconds(20)
        let assignor = if case .copier = role { assignors.copiers } else { assignors.readers }
        settings.consumer.groupProtocol = assignor == nil ? .consumer : .classic
        settings.consumer.assignors = [assignor ?? .range]
        return settings
    }
}

// MARK: Faults

extension ClientSeed {
    func commit(_ fault: ClientFault) {
        let node = scene.nodes[random.below(scene.nodes.count)]
        let index = 2 + random.below(programs.count - 2)
        let (role, process) = programs[index]
        let time = Int64(random.below([300, 3000, 15_000][random.below(3)]))
        scene.trace?(.info, "fault: \(fault) (node \(node.id), \(process.name), \(time) ms)")
        switch fault {
        case .killNode:
            node.kill()
            startLater(node)
        case .stopNode:
            node.stop()
            startLater(node)
        case .pauseNode: node.pause(milliseconds: time)
        case .isolateNode: separate(node.host, from: scene.nodes.filter { $0 !== node }, for: time)
        case .disconnect: scene.fabric.cutOne(notices: [.both, .client, .server][random.below(3)])
        case .stopProgram, .loseProgram:
            if fault == .loseProgram { separate(process.name, from: scene.nodes, for: 30_000) }
            process.stop()
            programs[index].process = start(role)
        case .pauseProgram: process.pause(until: scene.agenda.now.adding(milliseconds: time))
        case .separateProgram: separate(process.name, from: [node], for: time)
        case .renewTopic: ledger.renewed.isDoomed = true
        case .refuseLogins: process.spoilLogins(until: scene.agenda.now.adding(milliseconds: time))
        }
    }

    /// The end of one separation ends all others too.
    private func separate(_ host: String, from nodes: [SimulatedNode], for milliseconds: Int64) {
        close(host, from: nodes)
        later(milliseconds) { if !$0.isHealed { $0.scene.fabric.openAll() } }
    }

    private func close(_ host: String, from nodes: [SimulatedNode]) {
        for node in nodes {
            scene.fabric.close(from: host, to: node.host)
            scene.fabric.close(from: node.host, to: host)
        }
    }
}
