internal import ApusMetadata
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusWireProtocol

/// A run of a cluster with a tiered topic and a faulty bucket, from one number. Pieces, pages and segments are tiny.
///
/// Phases: the nodes start, and the topic is created; clients work while things go wrong; one `Event` happens,
/// and things go wrong again; the faults end, and `ArchiveSeed+Audit.swift` requires that all comes to rest;
/// an operator meets the accident of one `OperatorStory`.
///
/// Every fifth seed has a single node. Half of the seeds are *lossy*: they add unclean elections, wiped replicas
/// and power cuts without flushes, so that only what is archived is safe.
package final class ArchiveSeed: NodesSeed {
    package enum Event: CaseIterable, Sendable {
        case nothing
        /// The topic is deleted, and created again.
        case renewal
        /// All disks are lost, and the cluster is restored from the bucket.
        case restore
        /// A second cluster writes a catalog, so this one halts until it is resumed.
        case rival
    }

    let scene: ClusterScene
    let plan: FaultPlan<ArchiveFault>
    var random: SeededRandom
    var isHealed = false
    let weather = BucketWeather()
    let check: BucketLedger
    let isLossy: Bool
    let flushes: Bool
    /// How many of a hundred calls to the bucket have a mishap outside of a storm.
    let usualPercent: Int
    let replicationFactor: Int
    let segmentBytes: Int
    let event: Event
    /// nil if the run ends with the audit.
    private let story: OperatorStory?
    let asker: ClusterLink
    /// The disks before the first start.
    let formatted: [DiskState]
    let retention: ArchiveLedger.Retention
    private let deletes: Bool
    var clients: ArchiveClients?
    var dropped: [(archive: UUID128, time: Timestamp)] = []

    static let topic = "topic"
    /// Milliseconds within which everyone has to get on when nothing goes wrong any more.
    static let healing: Int64 = 60_000

    /// - Parameters:
    ///   - event: in place of the one that the seed chooses.
    ///   - hasOperator: false ends the run with the audit.
    ///   - trace: gets a line for each thing that happens, with its time.
    package init(
        seed: UInt64, sabotage: Sabotage = .none, event: Event? = nil, hasOperator: Bool = true,
        trace: (@Sendable (String) -> Void)? = nil
    ) throws(Violation) {
        var random = SeededRandom(seed: seed)
        func pick<Value>(_ values: Value...) -> Value { values[random.below(values.count)] }
        let (count, delay, session) = (seed % 5 == 0 ? 1 : 3, pick(1000, 2000), pick(1000, 2000))
        let drawn = pick(Event.nothing, .nothing, .renewal, .restore, .restore, .rival)
        self.event = event ?? drawn
        story = hasOperator ? OperatorStory(seed: seed) : nil
        (isLossy, flushes, deletes) = (pick(true, false), pick(true, false), pick(true, false))
        (usualPercent, segmentBytes) = (pick(0, 2, 10), pick(1000, 2500))
        replicationFactor = min(pick(2, 3), count)
        retention = pick(
            .unlimited, .unlimited, .bytes(pick(3000, 12_000)), .milliseconds(pick(4000, 9000)))
        let sizes = [
            "piece.bytes=\(pick(600, 2500))", "small.piece.bytes=\(pick(2, 500))",
            "page.entries=\(pick(2, 3, 8))",
            "range.bytes=\(pick(512, 4096))",
            "append.interval.ms=\(pick(10, 300))",
            "catalog.interval.ms=\(pick(400, 1000))", "sweep.interval.ms=1000",
        ]
        let overrides = [
            "remote.storage.url=file:///bucket", "remote.storage.interval.ms=\(pick(200, 1000))",
            "remote.storage.delete.delay.ms=\(delay)", "log.retention.check.interval.ms=1000",
            "broker.session.timeout.ms=\(session)", "broker.heartbeat.interval.ms=\(session / 4)",
            "replica.lag.time.max.ms=\(pick(1000, 3000))", NodeSettings.syncing(flushes),
            "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1",
            "transaction.abort.timed.out.transaction.cleanup.interval.ms=1000",
        ]
        scene = try ClusterScene(
            of: count, seed: random.next(), streaming: StreamingMix(seed: seed),
            overrides: overrides + sizes.map { "internal.remote.storage.\($0)" },
            sabotage: sabotage, trace: trace)
        if isLossy {
            for risk in [Risk.uncleanElection, .destroyedCopies] { scene.judge.take(risk) }
        }
        if !flushes { scene.judge.take(.unsyncedTopic) }
        let bucket = SimulatedBucket(clock: scene.agenda.clock)
        check = BucketLedger(bucket, weather, deleteDelay: Int64(delay), in: scene)
        for node in scene.nodes {
            node.makeObjectStore = {
                [weather, agenda = scene.agenda, host = node.host] lifetime, trace in
                let link = BucketLink(
                    to: bucket, weather, from: host, agenda: agenda, lifetime: lifetime,
                    trace: trace)
                return sabotage.isOfArchive ? SabotagedStore(link, sabotage, bucket) : link
            }
        }
        formatted = scene.nodes.map(\.content)
        let nothing = SimulatedTopic(Self.topic, partitions: 0, judge: scene.judge)
        asker = ClusterLink("asker", of: nothing, in: scene, seed: random.next())
        plan = FaultPlan(
            pace: pick(100...800, 500...2500), duration: Int64(4000 + random.below(5000)), &random)
        self.random = random
    }

    /// Throws the first thing that was illegal.
    package func run() throws(Violation) -> BrokerSeed.Outcome {
        let start = scene.agenda.now
        defer { stopClients() }
        weather.percent = usualPercent
        try begin()
        try suffer()
        if event != .nothing {
            try undergoEvent()
            try suffer()
        }
        let batches = try audit()
        if let story {
            do throws(Violation) { try playStory(story) } catch { throw error.during("\(story)") }
        }
        return BrokerSeed.Outcome(of: scene, since: start, batches: batches)
    }

    func stopClients() {
        asker.stop()
        clients?.stop()
    }

    /// Starts the nodes, and the clients of a new topic.
    func begin() throws(Violation) {
        try startCluster()
        try createTopic()
        watchDisks()
    }

    func startCluster() throws(Violation) {
        scene.whenMetadataChanges = { [unowned self] in clients?.ledger.note($0) }
        // A head may change while all nodes that are left are stopping.
        scene.afterEachStep = { [unowned self] in
            for node in scene.nodes {
                if let image = node.stoppingImage { clients?.ledger.note(image) }
            }
        }
        scene.fabric.weather = .calm
        for node in scene.nodes {
            node.whenGivenUp = { [reference = SeedReference(self), weak node] in
                node?.stop()
                if let node { reference.seed?.startLater(node) }
            }
        }
        scene.onLoop { [asker] in asker.start() }
        try startNodes()
    }

    func startNodes() throws(Violation) {
        try scene.within(Self.healing, "the nodes are up") {
            for node in scene.nodes where node.isDown { node.start() }
            return scene.nodes.allSatisfy(\.isUp)
        }
    }

    private func watchDisks() {
        guard let clients else { return }
        clients.ledger.checkLocalStarts()
        later(100) { $0.watchDisks() }
    }

    // MARK: The topic

    func createTopic() throws(Violation) {
        var settings = [
            ("min.insync.replicas", "\(isLossy ? 1 : max(replicationFactor - 1, 1))"),
            ("unclean.leader.election.enable", "\(isLossy)"),
            ("internal.segment.bytes", "\(segmentBytes)"),
            random.chance(2) ? ("local.retention.bytes", "1") : ("local.retention.ms", "500"),
            // Explicit, so that the topic waits for controllers that have not registered yet.
            ("remote.storage.enable", "true"),
        ]
        if case .bytes(let limit) = retention { settings.append(("retention.bytes", "\(limit)")) }
        if case .milliseconds(let age) = retention { settings.append(("retention.ms", "\(age)")) }
        let request = CreateTopicsRequest(
            Self.topic, partitions: 1 + random.below(2), replicas: replicationFactor,
            configuration: settings)
        try insist(on: request, version: 5) { [scene] _ in
            scene.nodes.image?.topic(named: Self.topic) != nil
        }
        guard let image = scene.nodes.image, let topic = image.topic(named: Self.topic) else {
            return
        }
        // Requests name the topic, and a broker that lags would serve the one before.
        try scene.eventually(within: Self.healing) {
            scene.nodes.allSatisfy { $0.isUp && $0.image?.topic(topic.id) != nil }
                ? nil : "all nodes know the topic"
        }
        let ledger = ArchiveLedger(topic, retention: retention, isLossy: isLossy, check, in: scene)
        // An old request may still arrive.
        let limit = clients?.ledger.partitions.map(\.deletionLimit).max() ?? 0
        for index in ledger.partitions.indices { ledger.partitions[index].deletionLimit = limit }
        startClients(ledger)
    }

    func startClients(_ ledger: ArchiveLedger) {
        clients = ArchiveClients(ledger, deletes: deletes, in: scene, seed: random.next())
        if let image = scene.nodes.image { ledger.note(image) }
    }

    // MARK: Requests

    /// Asks a node once, or any node. nil if there is no response.
    func ask<Request: RequestMessage>(
        _ request: Request, version: Int16, of node: BrokerID? = nil
    ) throws(Violation) -> Request.Response? {
        let outcome = Locked<Request.Response??>(nil)
        scene.onLoop { [asker] in
            let done = { (result: Result<Request.Response, LinkLost>) in
                outcome.withLock { $0 = .some(try? result.get()) }
            }
            guard let node else { return asker.askAnyone(request, version: version, answer: done) }
            asker.ask(node.rawValue, request, version: version, answer: done)
        }
        try scene.within(Self.healing, "\(Request.apiKey) ends") { outcome.withLock { $0 != nil } }
        return outcome.withLock { $0 ?? nil }
    }

    /// Repeats a request until `isDone`.
    @discardableResult
    func insist<Request: RequestMessage>(
        on request: Request, version: Int16, of node: () -> BrokerID? = { nil },
        until isDone: (Request.Response) -> Bool
    ) throws(Violation) -> Request.Response {
        let limit = scene.agenda.now.adding(milliseconds: 2 * Self.healing)
        while true {
            let response = try ask(request, version: version, of: node())
            if let response, isDone(response) { return response }
            if scene.agenda.now > limit {
                scene.judge.accuse(
                    "\(Request.apiKey) does not succeed: \(response.map { "\($0)" } ?? "no response")"
                )
            }
            try scene.pass(milliseconds: 100)
        }
    }
}
