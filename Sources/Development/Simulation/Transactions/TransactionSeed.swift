internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// A run of a cluster of three nodes and of clients that write transactions, faults and all, from one
/// number.
///
/// Every fifth seed has one node instead. The seed's number also chooses the `TransactionDurability`.
///
/// Phases: as those of `ClusterSeed`. In place of an incident, a cluster may change a leader by plan, or go on with
/// two nodes after a power cut. In the end every transaction that was acknowledged is there, whole and
/// once; others are there whole or not at all; whatever was worked off has exactly one result; and no
/// transaction is open. `TransactionLedger` says what a loss of records excuses.
///
/// A run that opts out of syncs then goes on with power cuts just as a worker abandons a transaction, and has a second audit.
package final class TransactionSeed: NodesSeed {
    let scene: ClusterScene
    private let topic: SimulatedTopic
    private let ledger: TransactionLedger
    private let asker: ClusterLink
    private let readers: [CommittedReader]
    /// The present one of each role.
    private var workers: [TransactionWorker]
    /// Those that others have replaced.
    private var replaced: [TransactionWorker] = []
    let plan: FaultPlan<TransactionFault>
    var random: SeededRandom
    private let durability: TransactionDurability
    /// nil unless threads are interleaved.
    private let churn: Churn?
    private(set) var isHealed = false

    /// Partitions that are worked off.
    private static let sources = 2
    /// Milliseconds within which everyone has to get on when nothing goes wrong any more, and
    /// transactions that nobody ends have been ended.
    private static let healing: Int64 = 40_000

    /// - Parameters:
    ///   - isInterleaved: threads may stop at locks and disk calls, and a `Churn` runs.
    ///   - trace: gets a line for each thing that happens, with its time.
    package init(
        seed: UInt64, sabotage: Sabotage = .none, isInterleaved: Bool = false,
        trace: (@Sendable (String) -> Void)? = nil
    ) throws(Violation) {
        let isInterleaved = isInterleaved || sabotage.isRace
        var random = SeededRandom(seed: seed)
        let isAlone = seed % 5 == 0 && sabotage == .none
        durability = TransactionDurability(seed: seed, isAlone: isAlone)
        let session = [1000, 3000, 9000][random.below(durability.isUnclean ? 1 : 3)]
        scene = try ClusterScene(
            of: isAlone ? 1 : 3, seed: random.next(), streaming: StreamingMix(seed: seed),
            overrides: [
                "broker.session.timeout.ms=\(session)",
                "broker.heartbeat.interval.ms=\(session / 4)", "replica.lag.time.max.ms=5000",
                "offsets.topic.num.partitions=2", "transaction.state.log.num.partitions=2",
                "transaction.abort.timed.out.transaction.cleanup.interval.ms=1000",
                "transaction.partition.verification.enable=\(sabotage != .unverifiedTransactions)",
            ] + durability.brokerSettings, sabotage: sabotage, isInterleaved: isInterleaved,
            trace: trace)
        if !durability.isSynced { scene.judge.take(.unsyncedTopic) }
        if durability.isUnclean { scene.judge.take(.uncleanElection) }
        let count = Self.sources + 1 + random.below(3)
        let topic = SimulatedTopic("topic", partitions: count, judge: scene.judge)
        let ledger = TransactionLedger(partitions: count, judge: scene.judge)
        workers = []
        for index in 0..<Self.sources + 1 + random.below(3) {
            let source = index < Self.sources ? index : nil
            let role = TransactionWorker.Role(
                transactionalID: "\(WorkerID.prefix)\(index)",
                isSecondGeneration: random.chance(2),
                source: source, targets: (source == nil ? 0 : Self.sources)..<count,
                timeout: [2000, 5000, 15_000][random.below(3)])
            workers.append(
                TransactionWorker(
                    role, number: Int32(index), of: topic, ledger, in: scene, seed: random.next()))
        }
        readers = (0..<count).map { [scene] in
            CommittedReader(
                "reader", of: topic, partition: $0, ledger, in: scene, seed: random.next())
        }
        (self.topic, self.ledger) = (topic, ledger)
        asker = ClusterLink("asker", of: topic, in: scene, seed: random.next())
        plan = FaultPlan(
            pace: [50...1000, 500...5000, 3000...12_000][random.below(3)],
            duration: Int64(10_000 + random.below(20_000)), &random)
        let topics = [topic.name, "__transaction_state", "__consumer_offsets"]
        churn = isInterleaved ? Churn(of: topics, in: scene, seed: random.next()) : nil
        self.random = random
    }

    /// Throws the first thing that was illegal.
    package func run() throws(Violation) -> BrokerSeed.Outcome {
        let start = scene.agenda.now
        defer { stopClients() }
        try begin()
        try suffer()
        try heal()
        if scene.nodes.count > 1 { try operate() }
        try finish()
        try audit()
        if case .unsynced = durability { try loseAborts() }
        return BrokerSeed.Outcome(
            of: scene, since: start, batches: ledger.committedCount)
    }

    private func stopClients() {
        asker.stop()
        churn?.stop()
        for worker in workers + replaced { worker.stop() }
        for reader in readers { reader.stop() }
    }

    // MARK: Phases

    private func begin() throws(Violation) {
        scene.fabric.weather = .calm
        for node in scene.nodes { node.start() }
        try scene.within(Self.healing, "the nodes start") { scene.nodes.allSatisfy(\.isUp) }
        let isMade = Flag()
        let request = CreateTopicsRequest(
            topic.name, partitions: topic.histories.count,
            replicas: durability.isUnclean ? 2 : scene.nodes.count,
            configuration: durability.topicSettings)
        scene.onLoop { [asker] in
            asker.start()
            Self.makeTopic(request, by: asker, isMade)
        }
        if durability.isUnclean { ledger.noteKnownLoss() }
        try scene.within(Self.healing, "the topic is made") { isMade.isSet }
        scene.pauses?.isGentle = false
        scene.onLoop { [workers, readers, churn] in
            churn?.start()
            for worker in workers { worker.start() }
            for reader in readers { reader.start() }
        }
    }

    private static func makeTopic(
        _ request: CreateTopicsRequest, by asker: ClusterLink, _ isMade: Flag
    ) {
        asker.askAnyone(request, version: 5) { result in
            let code = try? result.get().topics.first?.errorCode
            if code == 0 || code == ErrorCode.topicAlreadyExists.rawValue { return isMade.set() }
            asker.later(100...100) { makeTopic(request, by: asker, isMade) }
        }
    }

    private func heal() throws(Violation) {
        isHealed = true
        churn?.stop()
        try scene.heal(within: Self.healing)
        if durability.isUnclean {
            // Any fault may have led to such an election.
            try scene.waitUntilInSync(within: Self.healing)
            ledger.noteKnownLoss()
        }
        try requireCommits("")
    }

    /// - Parameter circumstance: ends the sentence that reports a worker that is stuck.
    private func requireCommits(_ circumstance: String) throws(Violation) {
        let before = workers.map(\.committedCount)
        try scene.within(Self.healing, "every worker commits transactions\(circumstance)") {
            zip(workers, before).allSatisfy { $0.committedCount > $1 }
        }
    }

    private func operate() throws(Violation) {
        switch random.below(3) {
        case 0:
            try HandoverCheck(isFlushed: durability.isSynced, in: scene, seed: random.next()).run()
        case 1 where durability.isSynced:
            try scene.withoutOneAfterBlackout(seed: random.next(), within: Self.healing) {
                () throws(Violation) in
                // Responses from before the cut arrive meanwhile.
                try scene.pass(milliseconds: 100)
                try requireCommits(" with two nodes after a power cut")
            }
        default: break
        }
    }

    private func finish() throws(Violation) {
        for worker in replaced { worker.stop() }
        for worker in workers { worker.finish() }
        try scene.within(Self.healing, "every worker comes to an end") {
            workers.allSatisfy(\.end.isReached)
        }
    }

    private func audit() throws(Violation) {
        // A leader that has not heard of its successor tells an earlier end.
        try scene.waitUntilInSync(within: Self.healing)
        // The readers also have what was lost after they had read it.
        let auditors = (ledger.mayHaveLost ? readers.indices : 0..<0).map {
            CommittedReader(
                "auditor", of: topic, partition: $0, ledger, in: scene, seed: random.next())
        }
        scene.onLoop { for auditor in auditors { auditor.start() } }
        defer { for auditor in auditors { auditor.stop() } }
        for reader in readers + auditors { reader.lookForEnd() }
        try scene.eventually(within: Self.healing) {
            (readers + auditors).first { !$0.isAtEnd }?.standing
        }
        for (reader, auditor) in zip(readers, auditors) { reader.requireRecords(auditor.records) }
        let records = (ledger.mayHaveLost ? auditors : readers).map(\.records)
        ledger.audit(records)
        for worker in workers {
            guard let source = worker.role.source else { continue }
            ledger.audit(records, workedOff: source, upTo: worker.end.position ?? 0)
        }
        try scene.requireLegal()
        try scene.requireLegalGaps { name in
            switch durability {
            case .unclean(let withCoordinators): withCoordinators || name == topic.name
            case .synced, .unsynced: false
            }
        }
    }
}

// MARK: Faults

extension TransactionSeed {
    func commit(_ fault: TransactionFault) {
        scene.trace?(.info, "fault: \(fault)")
        let node = scene.nodes[random.below(scene.nodes.count)]
        switch fault {
        case .replace: replace(random.below(workers.count))
        case .kill:
            node.kill()
            startLater(node)
        case .stop:
            node.stop()
            startLater(node)
        case .pause:
            node.pause(milliseconds: Int64(random.below([300, 3000, 15_000][random.below(3)])))
        case .isolate where scene.nodes.count == 1, .blackout:
            let taken = scene.blackOut(seed: random.next(), watching: topic.name)
            if !durability.isSynced { ledger.notePowerCut(taking: taken) }
            for node in scene.nodes { startLater(node) }
        case .uncleanElection: if durability.isUnclean { provokeUncleanElection(node) }
        case .isolate:
            scene.isolate(
                node, milliseconds: Int64(random.below([300, 3000, 15_000][random.below(3)])))
        case .disconnect: scene.fabric.cutOne(notices: .both)
        }
    }

    /// Random power cuts seldom leave a partition with an open transaction that its coordinator is not going to end.
    private func loseAborts() throws(Violation) {
        for index in workers.indices { replace(index) }
        for _ in 0..<4 {
            try cutPowerDuringAbort()
            try scene.heal(within: Self.healing)
            // A commit that adopts the records comes before the leaders look for hanging transactions.
            try scene.pass(milliseconds: 1500)
        }
        try requireCommits(" after a lost abort")
        try finish()
        try audit()
    }

    /// The partitions keep the records of an abandoned transaction, and the coordinator's log is from before it began.
    private func cutPowerDuringAbort() throws(Violation) {
        scene.writeBack(topics: [CoordinatorTopic.transactions])
        let before = ledger.abandonedCount
        try scene.within(Self.healing, "a worker abandons a transaction") {
            ledger.abandonedCount > before
        }
        scene.writeBack(topics: [topic.name, CoordinatorTopic.offsets])
        // Or else the abort is under way.
        if random.chance(4) { try scene.pass(milliseconds: Int64(random.below(20))) }
        scene.trace?(.info, "fault: a power cut during an abort")
        let taken = scene.offsetsAtRisk(in: topic.name) {
            for node in scene.nodes { node.losePower(.nothing) }
        }
        ledger.notePowerCut(taking: taken)
    }

    /// Another process takes over what a worker does, who does not know.
    private func replace(_ index: Int) {
        let old = workers[index]
        old.isReplaced = true
        let worker = TransactionWorker(
            old.role, number: Int32(workers.count + replaced.count), of: topic, ledger, in: scene,
            seed: random.next())
        replaced.append(old)
        workers[index] = worker
        scene.onLoop { worker.start() }
    }
}
