internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// A run of two clusters, of which one is the standby of the other, faults and all, from one number.
///
/// A *term* has programs on the source, while both sites and the link between them break. At a random moment the standby is promoted,
/// by plan or without its source, and the faults go on. The programs then move, and have to finish all work exactly once. In the second
/// term the old site comes back as the standby.
package final class StandbySeed {
    private enum Fault: CaseIterable {
        case kill, stop, pause, isolate, cutPower, disconnect, cutLink, cutOneLink, slowLink
    }

    /// Milliseconds within which everything has to get on when nothing goes wrong any more.
    private static let healing: Int64 = 90_000

    let scene: ClusterScene
    let ledger: StandbyLedger
    private(set) var source: StandbySite
    private(set) var standby: StandbySite
    private var random: SeededRandom
    private var programs: [ClientProcess] = []
    private var processCount = 0
    /// The link stays cut.
    private var isSourceLost = false
    private var wasPlanned = false
    private var checkedPoint: Int64?
    private var milestones: [Milestone: Int] = [:]

    /// - Parameter trace: gets a line for each thing that happens, with its time.
    package init(
        seed: UInt64, sabotage: Sabotage = .none, trace: (@Sendable (String) -> Void)? = nil
    ) throws(Violation) {
        var random = SeededRandom(seed: seed)
        let overrides = [
            "broker.session.timeout.ms=2000", "broker.heartbeat.interval.ms=500",
            "replica.lag.time.max.ms=3000", "offsets.topic.num.partitions=2",
            "transaction.state.log.num.partitions=2",
            "transaction.abort.timed.out.transaction.cleanup.interval.ms=1000",
            "group.consumer.min.session.timeout.ms=4000", "group.consumer.session.timeout.ms=4000",
            "group.consumer.min.heartbeat.interval.ms=500",
            "group.consumer.heartbeat.interval.ms=500", "audit.topic.enable=true",
        ]
        let counts = (0..<2).map { _ in sabotage == .none && random.chance(5) ? 1 : 3 }
        scene = try ClusterScene(
            of: counts[0], seed: random.next(), streaming: StreamingMix(seed: seed),
            overrides: overrides + ShrinkingTopics.settings,
            sabotage: sabotage, trace: trace)
        source = StandbySite(name: "east", nodes: scene.nodes)
        standby = StandbySite(
            name: "west", nodes: try scene.addSite(of: counts[1], sabotage: sabotage))
        ledger = StandbyLedger(partitions: 1 + random.below(3), judge: scene.judge)
        self.random = random
    }

    /// Throws the first thing that was illegal.
    package func run() throws(Violation) -> BrokerSeed.Outcome {
        let start = scene.agenda.now
        defer { endPrograms() }
        try begin()
        // The source has a backlog, and leader epochs above those of a new cluster.
        for _ in 0..<random.below(3) { try suffer(on: source) }
        for term in 0..<1 + random.below(2) {
            try startStandby(isWayBack: term > 0)
            for _ in 0..<random.below(8) { try suffer(on: random.chance(2) ? source : standby) }
            try promote(isPlanned: random.chance(3))
        }
        for site in [source, standby] { try requireAudit(on: site) }
        var outcome = BrokerSeed.Outcome(of: scene, since: start, batches: ledger.handled.count)
        outcome.milestones = milestones
        return outcome
    }

    // MARK: Phases

    /// Starts both sites, and the programs on the first.
    func begin() throws(Violation) {
        try heal()
        scene.afterEachStep = { [weak self] in self?.checkPoint() }
        if random.chance(2) {
            let update = UpdateFeaturesRequest.with { request in
                request.featureUpdates = [
                    .with {
                        ($0.feature, $0.maxVersionLevel, $0.upgradeType) = (
                            "transaction.version", 1, 2
                        )
                    }
                ]
            }
            for site in [source, standby] {
                try send(update, version: 1, to: site) { $0.errorCode == 0 }
            }
        }
        let creations = [(StandbyLedger.orders, ledger.partitions), (StandbyLedger.results, 2)].map
        {
            CreateTopicsRequest($0, partitions: $1, replicas: -1)
        }
        for request in creations + ShrinkingTopics.creations {
            try send(request, version: 5, to: source) {
                [0, ErrorCode.topicAlreadyExists.rawValue].contains($0.topics.first?.errorCode)
            }
        }
        startPrograms()
        try scene.pass(milliseconds: Int64(random.below(3000)))
    }

    func startStandby(isWayBack: Bool = false) throws(Violation) {
        try heal()
        let before = ledger.allPartitions.map { standby.log($0.topic, $0.index).batches }
        let link = StandbyRecord.with { $0.servers = source.servers }
        try command(.start, .with { $0.link = link.encoded(version: 0) })
        if isWayBack, random.chance(2) { try suffer(on: standby) }
        try heal()
        try scene.eventually(within: Self.healing) {
            standby.nodes.image?.standby?.point.timeMs ?? -1 >= 0 && isJoined
                ? nil : "the standby has a point"
        }
        start(.observer, on: standby)
        guard isWayBack else { return }
        milestones[.waysBack, default: 0] += 1
        for ((topic, index), batches) in zip(ledger.allPartitions, before) {
            let tail = Set(batches).subtracting(source.log(topic, index).batches)
            scene.judge.require(
                tail.isSubset(of: standby.setAside(topic, index)),
                "what only \(standby.name) had of \(topic)-\(index) is not set aside")
            scene.judge.require(
                tail.isEmpty || !wasPlanned,
                "a planned switch has left batches of \(topic)-\(index) behind")
            if !tail.isEmpty { milestones[.setAsideTails, default: 0] += 1 }
        }
    }

    private var isJoined: Bool {
        let topics = standby.nodes.image?.standby?.topics.values.map(\.marks) ?? []
        return topics.count == 2 + ShrinkingTopics.creations.count
            && topics.joined().allSatisfy { $0.phase == .following }
    }

    /// Afterwards the sites have changed places, and the programs have finished their work on the new source.
    func promote(isPlanned: Bool) throws(Violation) {
        milestones[isPlanned ? .plannedSwitches : .lostSites, default: 0] += 1
        wasPlanned = isPlanned
        if isPlanned {
            try heal()
        } else {
            isSourceLost = true
            cutLink()
            try scene.pass(milliseconds: Int64(random.below(1500)))
        }
        try command(.promote, .with { $0.isWithoutSource = !isPlanned })
        for _ in 0..<random.below(3) {
            try scene.pass(milliseconds: Int64(random.below(isPlanned ? 400 : 60)))
            try suffer(on: isPlanned && random.chance(2) ? source : standby)
        }
        try heal()
        try scene.within(Self.healing, "the promotion ends") { standby.state == .promoted }
        try scene.pass(milliseconds: Int64(random.below(500)))
        endPrograms()
        if !isPlanned { ledger.acknowledged = [] }
        try heal()
        if isPlanned { ShrinkingTopics.requireSame(on: source, and: standby, scene.judge) }
        let epochs = source.nodes.image?.topicsByName.filter { !$0.isInternal }.flatMap(
            \.partitions)
        let highest = epochs?.map(\.leaderEpoch.rawValue).max() ?? 0
        swap(&source, &standby)
        startPrograms()
        try scene.pass(milliseconds: Int64(random.below(2000)))
        ledger.isWriting = false
        try scene.pass(milliseconds: 500)
        try scene.eventually(within: Self.healing) { ledger.unfinishedWork(on: source) }
        ledger.requirePrefix(source, of: standby, epochs: 0...highest)
        try scene.requireLegal()
        (ledger.isWriting, isSourceLost) = (true, false)
    }

    /// After all the faults, the event of a change still reaches the site's audit topic.
    private func requireAudit(on site: StandbySite) throws(Violation) {
        let name = "last-of-\(site.name)"
        try heal()
        try send(CreateTopicsRequest(name, partitions: 1), version: 5, to: site) {
            [0, ErrorCode.topicAlreadyExists.rawValue].contains($0.topics.first?.errorCode)
        }
        try scene.eventually(within: Self.healing) {
            let isThere = site.log(TopicName.audit, 0).committedValues.contains {
                $0.value.split(separator: "\"").contains(name[...])
            }
            return isThere ? nil : "\(site.name) has the audit event of \(name)"
        }
    }

    private func checkPoint() {
        let number = standby.nodes.image?.standby?.point.number
        if exchange(&checkedPoint, with: number) != number {
            ledger.requireRecordsOfOffsets(on: standby)
            let marks = standby.nodes.image?.standby?.topics.values.flatMap(\.marks) ?? []
            scene.judge.require(
                marks.allSatisfy { $0.phase != .diverged },
                "\(standby.name) has found a loss that its source has not had")
        }
    }

    // MARK: The operator and the programs

    /// Repeats the command until the standby takes it.
    private func command(_ command: StandbyCommand, _ options: ManageStandbyRequest)
        throws(Violation)
    {
        var request = options
        request.command = command.rawValue
        scene.trace?(.info, "the operator: \(command) on \(standby.name)")
        try send(request, version: 0, to: standby) { response in
            if let reason = response.errorMessage {
                scene.trace?(.info, "the operator is told: \(reason)")
            }
            return response.errorCode == 0
        }
    }

    /// Repeats the request until its response is accepted.
    func send<Request: RequestMessage>(
        _ request: Request, version: Int16, to site: StandbySite,
        accepts: (Request.Response) -> Bool
    ) throws(Violation) {
        let deadline = scene.agenda.now.adding(milliseconds: Self.healing)
        while scene.agenda.now < deadline {
            for node in site.nodes where node.isDown { node.start() }
            let caller = Caller(scene, to: site.nodes[random.below(site.nodes.count)])
            caller.start()
            defer { caller.stop() }
            if try caller.probe(request, version: version).map(accepts) == true { return }
            try scene.pass(milliseconds: 500)
        }
        throw Violation("\(site.name) does not take \(Request.apiKey)")
    }

    private func startPrograms() {
        for program in [StandbyProgram.writer, .job("one"), .job("two"), .reader, .shrinkingWriter]
        {
            start(program, on: source)
        }
    }

    private func start(_ program: StandbyProgram, on site: StandbySite) {
        processCount += 1
        let process = ClientProcess(
            "program-\(processCount)", on: scene.fabric, judge: scene.judge, trace: scene.trace,
            seed: random.next())
        program.start(in: process, on: site, ledger)
        programs.append(process)
    }

    func endPrograms() {
        for process in exchange(&programs, with: []) { process.discard(isSilent: false) }
    }

    // MARK: Faults

    func heal() throws(Violation) {
        let nodes = source.nodes + standby.nodes
        scene.fabric.weather = .calm
        scene.fabric.liftLimits()
        scene.fabric.openAll()
        if isSourceLost { cutLink() }
        for node in nodes { node.goOn() }
        try scene.eventually(within: Self.healing) {
            for node in nodes where node.isDown { node.start() }
            return source.problem ?? standby.problem
        }
    }

    private func cutLink(of only: SimulatedNode? = nil) {
        for ours in standby.nodes {
            for theirs in source.nodes where only == nil || only === ours || only === theirs {
                scene.fabric.close(from: ours.host, to: theirs.host)
                scene.fabric.close(from: theirs.host, to: ours.host)
            }
        }
    }

    private func mendLater(_ milliseconds: Int64) {
        scene.agenda.after(milliseconds: milliseconds) { [reference = SeedReference(self)] in
            guard let seed = reference.seed else { return }
            seed.scene.fabric.openAll()
            seed.scene.fabric.liftLimits()
            if seed.isSourceLost { seed.cutLink() }
        }
    }

    /// Makes something go wrong, and lets some time pass.
    private func suffer(on site: StandbySite) throws(Violation) {
        let fault = Fault.allCases[random.below(Fault.allCases.count)]
        let node = site.nodes[random.below(site.nodes.count)]
        let time = Int64(random.below(random.chance(2) ? 500 : 6000))
        scene.trace?(.info, "fault: \(fault) (\(node.host), \(time) ms)")
        scene.judge.note(.disruption)
        milestones[fault == .cutPower ? .powerCuts : .outages, default: 0] += 1
        switch fault {
        case .kill: node.kill()
        case .stop: node.stop()
        case .pause: node.pause(milliseconds: time)
        case .isolate:
            for other in site.nodes where other !== node {
                scene.fabric.close(from: node.host, to: other.host)
                scene.fabric.close(from: other.host, to: node.host)
            }
        case .cutPower:
            for node in site.nodes {
                node.losePower(random.chance(2) ? .nothing : .random(seed: random.next()))
            }
        case .disconnect: for _ in 0..<5 { scene.fabric.cutOne(notices: .both) }
        case .cutLink: cutLink()
        case .cutOneLink: cutLink(of: node)
        case .slowLink:
            scene.fabric.weather = Weather()
            for ours in standby.nodes {
                for theirs in source.nodes {
                    scene.fabric.limit(from: theirs.host, to: ours.host, bitsPerSecond: 100_000)
                }
            }
        }
        mendLater(time)
        scene.agenda.after(milliseconds: time) { [nodes = site.nodes] in
            for node in nodes { node.start() }
        }
        try scene.pass(milliseconds: Int64(random.below(random.chance(3) ? 4000 : 800)))
    }
}
