internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// A run of a cluster of three nodes and of a share group, faults and all, from one number.
///
/// Every fifth seed has one node instead. The topics of seeds 0 and 1 of every four are synced, and then a power cut
/// excuses nothing. Seeds 5 and 7 of every eight also have unclean elections.
///
/// Phases: as those of `TransactionSeed`. `ShareHistory` and `StoredShareState` check what happens meanwhile. In the end the
/// lag is 0, and `ShareLedger` accounts for every record. Every second seed has `JobRounds` beside it, and loses power
/// only if it is synced. Every third has a `FollowerMover`.
package final class ShareSeed: NodesSeed {
    let scene: ClusterScene
    let plan: FaultPlan<ShareFault>
    var random: SeededRandom
    private(set) var isHealed = false
    private let ledger: ShareLedger
    private let admin: ShareAdmin
    private let producer: ShareProducer
    private let members: [ShareMember]
    private let readers: [ShareStateReader]
    /// nil unless the topic has transactions.
    private let transactions: TransactionWorker?
    private let churn: Churn?
    private let mover: FollowerMover?
    private let rounds: JobRounds?

    /// In milliseconds.
    static let longestPause: Int64 = 4000
    /// Milliseconds within which everything has to be done once nothing goes wrong any more. A share partition whose
    /// initialization was lost waits for 30 s.
    private static let healing: Int64 = 60_000
    private static let statePartitions = 2

    /// - Parameters:
    ///   - isInterleaved: threads may stop at locks and disk calls.
    ///   - trace: gets a line for each thing that happens, with its time.
    package init(
        seed: UInt64, sabotage: Sabotage = .none, isInterleaved: Bool = false,
        trace: (@Sendable (String) -> Void)? = nil
    ) throws(Violation) {
        let isInterleaved = isInterleaved || sabotage.isRace
        var random = SeededRandom(seed: seed)
        let isAlone = seed % 5 == 0 && sabotage == .none
        let hasRounds = seed % 2 == 0 && sabotage == .none
        let isUnclean = [5, 7].contains(seed % 8) && !isAlone
        let scene = try ClusterScene(
            of: isAlone ? 1 : 3, seed: random.next(),
            overrides: Self.settings(&random, isUnclean: isUnclean) + [
                NodeSettings.syncing(seed % 8 < 2 && sabotage == .none)
            ] + (hasRounds ? JobRounds.settings : []),
            sabotage: sabotage, isInterleaved: isInterleaved, trace: trace)
        let rules = ShareRules(
            &random, isSynced: seed % 4 < 2, isUnclean: isUnclean, sabotage: sabotage)
        scene.trace?(.info, "\(rules)")
        if !rules.isSynced { scene.judge.take(.unsyncedTopic) }
        if rules.isUnclean { scene.judge.take(.uncleanElection) }
        let ledger = ShareLedger(rules, in: scene)
        admin = ShareAdmin(ledger, in: scene, seed: random.next())
        producer = ShareProducer(ledger, in: scene, seed: random.next())
        members = (0..<2 + random.below(3)).map {
            ShareMember("member-\($0)", ledger, in: scene, seed: random.next())
        }
        readers = (0..<Self.statePartitions).map {
            ShareStateReader(partition: $0, ledger, in: scene, seed: random.next())
        }
        let role = TransactionWorker.Role(
            transactionalID: "writer", isSecondGeneration: true, source: nil,
            targets: 0..<rules.partitions, timeout: 3000)
        transactions =
            rules.hasTransactions
            ? TransactionWorker(
                role, number: 0,
                of: SimulatedTopic(
                    ShareRules.topic, partitions: rules.partitions, judge: scene.judge),
                ledger.transactions, in: scene, seed: random.next()) : nil
        let topics = [
            ShareRules.topic, ShareRules.stateTopic, ShareRules.topic, "__consumer_offsets",
        ]
        churn =
            isInterleaved || random.chance(4)
            ? Churn(of: topics, in: scene, seed: random.next()) : nil
        plan = FaultPlan(
            pace: [300...1500, 1000...4000, 3000...8000][random.below(3)],
            duration: Int64(6000 + random.below(8000)), &random)
        mover =
            seed % 3 == 0 && !isAlone && !isUnclean && sabotage == .none
            ? FollowerMover(partitions: rules.partitions, in: scene, seed: random.next()) : nil
        rounds =
            hasRounds
            ? JobRounds(topicSettings: rules.topicSettings, in: scene, seed: random.next()) : nil
        (self.scene, self.ledger, self.random) = (scene, ledger, random)
    }

    private static func settings(_ random: inout SeededRandom, isUnclean: Bool) -> [String] {
        let session = [1000, 3000][random.below(isUnclean ? 1 : 2)]
        let often = [500, 2000, 300_000]
        return [
            "broker.session.timeout.ms=\(session)", "broker.heartbeat.interval.ms=\(session / 4)",
            "replica.lag.time.max.ms=3000", "offsets.topic.num.partitions=1",
            "transaction.state.log.num.partitions=1",
            "transaction.abort.timed.out.transaction.cleanup.interval.ms=1000",
            "group.share.min.record.lock.duration.ms=1000",
            "group.share.min.session.timeout.ms=\(ShareMember.sessionMilliseconds)",
            "group.share.session.timeout.ms=\(ShareMember.sessionMilliseconds)",
            "group.share.min.heartbeat.interval.ms=500", "group.share.heartbeat.interval.ms=500",
            "share.coordinator.state.topic.num.partitions=\(statePartitions)",
            "share.coordinator.write.timeout.ms=\([500, 5000][random.below(2)])",
            "share.coordinator.snapshot.update.records.per.snapshot=\([2, 10, 500][random.below(3)])",
            "share.coordinator.state.topic.prune.interval.ms=\(often[random.below(3)])",
            "share.coordinator.cold.partition.snapshot.interval.ms=\(often[random.below(3)])",
        ]
    }

    /// Throws the first thing that was illegal.
    package func run() throws(Violation) -> BrokerSeed.Outcome {
        let start = scene.agenda.now
        defer {
            for client in clients + [admin] { client.stop() }
            transactions?.stop()
        }
        try begin()
        try suffer()
        try heal()
        if scene.nodes.count > 1 { try operate() }
        try finish()
        try audit()
        return BrokerSeed.Outcome(
            of: scene, since: start, batches: confirmedCount)
    }

    private var confirmedCount: Int { ledger.histories.reduce(0) { $0 + $1.confirmedCount } }

    private var clients: [SideClient] {
        let optional: [SideClient?] = [churn, mover, rounds]
        return [producer] + members + readers + optional.compactMap { $0 }
    }

    // MARK: Phases

    private func begin() throws(Violation) {
        scene.fabric.weather = .calm
        for node in scene.nodes { node.start() }
        try scene.within(Self.healing, "the nodes start") { scene.nodes.allSatisfy(\.isUp) }
        scene.onLoop { [admin] in admin.start() }
        try scene.within(Self.healing, "the topic and the group's settings exist") { admin.isReady }
        // The settings are in some node's metadata by now.
        try scene.pass(milliseconds: 100)
        try scene.within(Self.healing, "the nodes know them") { scene.nodes.agree }
        scene.pauses?.isGentle = false
        if ledger.rules.isUnclean { ledger.noteKnownLoss() }
        if random.chance(3) { scene.fabric.weather.delayedPercent = 2 }
        scene.onLoop { [clients, transactions] in
            for client in clients { client.start() }
            transactions?.start()
        }
    }

    private func heal() throws(Violation) {
        isHealed = true
        churn?.stop()
        mover?.stop()
        rounds?.finish()
        for member in members { member.isSteady = true }
        try scene.heal(within: Self.healing)
        if ledger.rules.isUnclean {
            // Any fault may have led to such an election.
            try scene.waitUntilInSync(within: Self.healing)
            ledger.noteKnownLoss()
        }
        let before = producer.progress
        try scene.within(Self.healing, "records are produced") { producer.progress > before }
    }

    private func operate() throws(Violation) {
        let rules = ledger.rules
        switch random.below(3) {
        case 0: try HandoverCheck(isFlushed: rules.isSynced, in: scene, seed: random.next()).run()
        // In the other runs, some partitions may have fewer than three replicas.
        case 1 where rules.isSynced && mover == nil && !rules.hasDeadLetters && !rules.isUnclean:
            try scene.withoutOneAfterBlackout(seed: random.next(), within: Self.healing) {
                () throws(Violation) in
                // Responses from before the cut arrive meanwhile.
                try scene.pass(milliseconds: 100)
                let before = (producer.progress, confirmedCount)
                try scene.within(Self.healing, "the group works with two nodes after a power cut") {
                    producer.progress > before.0 && confirmedCount > before.1
                }
            }
        default: break
        }
    }

    private func finish() throws(Violation) {
        producer.finish()
        transactions?.finish()
        try scene.within(Self.healing, "the producers come to an end") {
            producer.isFinished && transactions?.end.isReached != false
        }
        try scene.eventually(within: Self.healing) {
            guard let rounds, !rounds.isFinished else { return nil }
            return
                "the jobs of \(rounds.jobs.topic) are finished: the group is at \(rounds.startOffset) "
                + "of \(rounds.jobs.end)"
        }
    }

    private func audit() throws(Violation) {
        admin.watchLag()
        try scene.eventually(within: Self.healing) {
            guard scene.nodes.agree else { return "the nodes have the same metadata" }
            for (index, stored) in ledger.stored.enumerated() {
                let end = log(of: ShareRules.topic, index)?.batches.last?.end
                let told = admin.offsets[index]
                if told?.lag == 0, told?.startOffset == stored.start,
                    ledger.isAtEnd(index, logEnd: end ?? stored.start)
                {
                    continue
                }
                return
                    "the lag of partition \(index) returns to 0: it is \(told?.lag ?? -1), from offset "
                    + "\(told?.startOffset ?? -1); \(stored.start) is stored, and the log ends at \(end ?? -1)"
            }
            return nil
        }
        do throws(BatchError) {
            var logs: [[LoggedRecord]] = []
            for index in ledger.histories.indices {
                logs.append(try records(of: ShareRules.topic, index))
            }
            ledger.audit(logs, letters: try records(of: ShareRules.deadLetterTopic, 0))
        } catch {
            scene.judge.accuse("a log cannot be read: \(error)")
        }
        try scene.requireLegal()
        try scene.requireLegalGaps { $0 == ShareRules.topic && ledger.rules.isUnclean }
    }

    /// As its leader has it, or else its first replica.
    private func log(of topic: String, _ index: Int) -> StoredLog? {
        let name = TopicPartition(topic: topic, partition: PartitionIndex(Int32(index)))
        guard let partition = scene.nodes.image?.partition(name) else { return nil }
        let holder = partition.leader.rawValue > 0 ? partition.leader : partition.replicas[0]
        return StoredLog(of: "\(topic)-\(index)", on: scene.nodes[Int(holder.rawValue) - 1].content)
    }

    private func records(of topic: String, _ index: Int) throws(BatchError) -> [LoggedRecord] {
        try LoggedRecord.all(in: Bytes(log(of: topic, index)?.content ?? []))
    }

    // MARK: Faults

    func commit(_ fault: ShareFault) {
        scene.trace?(.info, "fault: \(fault)")
        let node = scene.nodes[random.below(scene.nodes.count)]
        let duration = Int64(random.below(random.chance(3) ? 300 : Int(Self.longestPause)))
        switch fault {
        case .kill: node.kill()
        case .stop: node.stop()
        case .blackout where ledger.rules.isUnclean && !random.chance(4):
            return provokeUncleanElection(node)
        case .isolate where scene.nodes.count == 1, .blackout: return blackOut()
        case .isolate: return scene.isolate(node, milliseconds: duration)
        case .pause: return node.pause(milliseconds: duration)
        case .disconnect: return scene.fabric.cutOne(notices: .both)
        }
        startLater(node)
    }

    private func blackOut() {
        guard ledger.rules.isSynced || rounds == nil else { return }
        let taken = scene.blackOut(seed: random.next(), watching: ShareRules.topic)
        for node in scene.nodes { startLater(node) }
        if ledger.rules.isSynced { return }
        ledger.notePowerCut(taking: taken)
        for reader in readers { reader.startOver() }
    }
}
