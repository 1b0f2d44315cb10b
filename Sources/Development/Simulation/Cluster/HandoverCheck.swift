internal import ApusHealth
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// Changes a leader by plan in a healthy cluster, and requires that no acknowledged record is lost, and none is stored twice.
///
/// It has a topic of its own, with a producer that uses acks=all. Two producers without idempotence write with acks=1 and
/// acks=all, and without a pause, from just before the change until just after it. The cluster's other clients go on meanwhile.
final class HandoverCheck {
    enum Change: CaseIterable {
        /// The leader's node stops, and starts again.
        case stop
        /// A preferred election, of all partitions of the cluster.
        case election
        /// A reassignment replaces the leader's replica.
        case replacement
    }

    /// What ails one follower during the change.
    enum Handicap: CaseIterable {
        case nothing
        /// That of the follower which does not succeed the leader.
        case slowDisk
        /// It gets nothing from the leader for longer than a hold lasts. Not for a replacement, whose topic needs each replica.
        case lag
    }

    private let change: Change
    private let handicap: Handicap
    private let scene: ClusterScene
    private let topic: SimulatedTopic
    private let admin: ClusterLink
    private let steady: SimulatedProducer
    private let hurried: [SimulatedProducer]
    private let auditor: SimulatedConsumer
    /// The ids of three nodes. The first one leads before the change.
    private let order: [Int32]

    private static let patience: Int64 = 30_000

    /// - Parameters:
    ///   - change: in place of the one that the seed chooses.
    ///   - handicap: likewise. A seed chooses no lag, because the cluster's other clients expect a healthy network.
    init(
        _ change: Change? = nil, handicap: Handicap? = nil, isFlushed: Bool, in scene: ClusterScene,
        seed: UInt64
    ) {
        var random = SeededRandom(seed: seed)
        self.change = change ?? Change.allCases[random.below(Change.allCases.count)]
        self.scene = scene
        order = [1, 2, 3].shuffled(using: &random)
        topic = SimulatedTopic("handover", partitions: 1, isFlushed: isFlushed, judge: scene.judge)
        admin = ClusterLink("handover-admin", of: topic, in: scene, seed: random.next())
        steady = SimulatedProducer(
            0, of: topic, partition: 0, isIdempotent: true, in: scene, seed: random.next())
        hurried = [(1, 1), (2, -1)].map { [topic] number, acks in
            SimulatedProducer(
                number, of: topic, partition: 0, isIdempotent: false, handoverAcks: acks, in: scene,
                seed: random.next())
        }
        auditor = SimulatedConsumer(
            "handover-auditor", of: topic, partition: 0, in: scene, seed: random.next())
        self.handicap = handicap ?? (random.chance(2) ? .slowDisk : .nothing)
    }

    /// The cluster is healthy again when it returns.
    func run() throws(Violation) {
        defer {
            admin.stop()
            steady.stop()
            for producer in hurried { producer.stop() }
            auditor.stop()
        }
        try prepare()
        guard let old = scene.nodes.first(where: { Int32($0.id) == leader }) else { return }
        scene.onLoop { [hurried] in for producer in hurried { producer.start() } }
        try waitForWrites()
        let slow = try hinderFollower()
        scene.trace?(.info, "a planned change: \(change), away from node \(old.id)")
        try changeLeader(from: old)
        slow?.trouble(spare: nil, slowSyncs: nil)
        try waitForWrites()
        for producer in [steady] + hurried { producer.finish() }
        if change == .stop {
            try scene.within(Self.patience, "node \(old.id) stops") { old.isDown }
            try scene.heal(within: Self.patience)
        }
        try audit()
        try scene.waitUntilInSync(within: Self.patience)
    }

    private var partition: PartitionImage? { topic.partition(0, in: scene.newestImage) }
    private var leader: Int32 { partition?.leader.rawValue ?? -1 }

    private func prepare() throws(Violation) {
        try scene.waitUntilInSync(within: Self.patience)
        scene.onLoop { [admin] in admin.start() }
        try scene.within(Self.patience, "the admin connects") { order.allSatisfy(admin.isOpen) }
        var creation = CreateTopicsRequest(
            topic.name, partitions: -1, replicas: -1,
            configuration: [
                ("min.insync.replicas", "2"), ("acknowledge.after.flush", "\(topic.isFlushed)"),
            ])
        let replicas = change == .replacement ? order.dropLast() : order
        creation.topics[0].assignments = [.with { $0.brokerIds = replicas }]
        try ask(creation, version: 5, until: "the topic exists") { partition != nil }
        // An acknowledgement by all replicas shows that their connections are alive.
        scene.onLoop { [steady] in steady.start() }
        try scene.within(Self.patience, "\(topic.name) acknowledges") { steady.settledCount > 0 }
        if change == .election {
            let others = order.filter { $0 != leader }
            let request = AlterPartitionReassignmentsRequest(
                topic.name, [0], replicas: others + [leader])
            try ask(request, version: 0, until: "another leader is preferred") {
                partition?.replicas.first?.rawValue == others[0]
            }
        }
        try scene.waitUntilInSync(within: Self.patience)
    }

    /// Returns the node whose disk is slow now.
    private func hinderFollower() throws(Violation) -> SimulatedNode? {
        let followers = order.filter { $0 != leader }.map { scene.nodes[Int($0) - 1] }
        switch handicap {
        case .nothing: return nil
        case .slowDisk:
            let slow = followers[change == .replacement ? 0 : 1]
            slow.slowDisk(syncMilliseconds: 40)
            try waitForWrites()
            return slow
        case .lag:
            // The controller has to reach the leader.
            let controller = try activeController()
            let lagging = followers[followers[0].id == controller ? 1 : 0]
            let fabric = scene.fabric
            fabric.close(from: lagging.host, to: scene.nodes[Int(leader) - 1].host, port: 9092)
            scene.agenda.after(milliseconds: 3000) { fabric.openAll() }
            try scene.pass(milliseconds: 100)
            return nil
        }
    }

    private func activeController() throws(Violation) -> Int {
        let caller = Caller(scene, to: scene.nodes[0])
        caller.start()
        defer { caller.stop() }
        let question = HealthSurvey.quorum
        let response = try caller.call(question.request, version: question.version)
        return Int(response?.topics.first?.partitions.first?.leaderId ?? -1)
    }

    private func changeLeader(from old: SimulatedNode) throws(Violation) {
        let id = Int32(old.id)
        let what = "\(topic.name) gets another leader by \(change)"
        let isChanged = { [self] in leader >= 0 && leader != id }
        switch change {
        case .stop:
            old.stop()
            try scene.within(Self.patience, what, isChanged)
        case .election:
            try ask(
                ElectLeadersRequest.with { $0.topicPartitions = nil }, version: 2, until: what,
                isChanged)
        case .replacement:
            let request = AlterPartitionReassignmentsRequest(
                topic.name, [0], replicas: order.reversed().filter { $0 != id })
            try ask(request, version: 0, until: what, isChanged)
        }
    }

    /// Sends the request once a second.
    private func ask<Request: RequestMessage>(
        _ request: Request, version: Int16, until what: String, _ isDone: () -> Bool
    ) throws(Violation) {
        let limit = scene.agenda.now.adding(milliseconds: Self.patience)
        while !isDone() {
            scene.judge.require(scene.agenda.now < limit, "not within \(Self.patience) ms: \(what)")
            scene.onLoop { [admin] in admin.askAnyone(request, version: version) { _ in } }
            try scene.drive(until: scene.agenda.now.adding(milliseconds: 1000), or: isDone)
        }
    }

    private func waitForWrites() throws(Violation) {
        let count = hurried[0].settledCount + 10
        try scene.within(Self.patience, "\(topic.name) takes writes with acks=1") {
            hurried[0].settledCount >= count
        }
    }

    private func audit() throws(Violation) {
        try scene.within(Self.patience, "the producers of \(topic.name) settle") {
            steady.isSettled && hurried.allSatisfy(\.isSettled)
        }
        scene.onLoop { [auditor] in auditor.start() }
        try scene.drive(until: scene.agenda.now.adding(milliseconds: 4 * Self.patience)) {
            auditor.isAtEnd
        }
        auditor.history.audit(auditor.log)
        try scene.requireLegal()
    }
}
