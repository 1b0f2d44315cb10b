import ApusCoordination
import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Testing

@Suite("The controller and records that may be lost") struct PossibleLossTests {
    private static let sync = "acknowledge.after.flush"
    private static let minimum = "min.insync.replicas"

    private func cluster(hasEligibleLeaders: Bool = true) throws -> Scenario {
        let feature = FeatureLevel(name: "eligible.leader.replicas.version", level: 1)
        let offsets = CoordinatorTopic(
            name: CoordinatorTopic.offsets, partitions: 1, replicationFactor: 3, segmentBytes: 1000,
            compression: .none, loadBytes: 1000)
        return try Scenario(
            brokers: 3,
            settings: ControllerSettings(
                internalTopics: [offsets], initialFeatures: hasEligibleLeaders ? [feature] : []))
    }

    /// Registers the broker's next incarnation, which names partition 0 of the topic in one of its two lists.
    private func restart(
        _ broker: Int32, isLossKnown: Bool, upTo lostEnd: Int64 = 0, of name: String,
        _ cluster: inout Scenario
    ) throws {
        let replica = TopicIDPartition(
            try #require(cluster.image.topic(named: name)).id, PartitionIndex(0))
        var request = Scenario.registration(broker: broker, incarnation: 2)
        if isLossKnown {
            request.replicasWithKnownLoss = [replica: Offset(lostEnd)]
        } else {
            request.replicasWithPossibleLoss = [replica]
        }
        let epoch = cluster.commit(cluster.machine.registerBroker(request, cluster.context))
            .brokerEpoch
        cluster.commit(
            try cluster.machine.unfenceBroker(BrokerID(broker), epoch: BrokerEpoch(epoch)))
    }

    private func electBest(_ cluster: inout Scenario) throws {
        var comparison = try #require(cluster.machine.pendingElections.ready.first)
        for broker in comparison.brokers {
            comparison.ends[broker.id] = ReplicaLogEnd(rank: .zero, offset: .zero)
        }
        cluster.commit(cluster.machine.electBest(after: [comparison]))
    }

    @Test(
        "a sole replica recovers after a known loss, and that of the transactions after any",
        arguments: [true, false], ["t", CoordinatorTopic.transactions])
    func soleReplica(isLossKnown: Bool, name: String) throws {
        for hasEligibleLeaders in [true, false] {
            var cluster = try cluster(hasEligibleLeaders: hasEligibleLeaders)
            cluster.create(Scenario.topic(name, assignments: [(0, [0]), (1, [0])]))
            try restart(0, isLossKnown: isLossKnown, of: name, &cluster)
            #expect(try cluster.partition(name, 1).leaderRecoveryState == .recovered)
            let named = try cluster.partition(name, 0)
            #expect(named.leader == BrokerID(0))
            #expect((named.leaderRecoveryState == .recovering) == (isLossKnown || name != "t"))
            #expect(named.recoveryDetails.hasFlushedRecords == (!isLossKnown && name != "t"))
            #expect(try cluster.imageOfReader() == cluster.image)
        }
    }

    @Test(
        "wiped disks are a loss only if no other replica had all records",
        arguments: 0...3 as ClosedRange<Int32>)
    func wipedDisks(count: Int32) throws {
        var cluster = try cluster()
        cluster.create(Scenario.topic("t", assignments: [(0, [0, 1, 2])]))
        for id: Int32 in [0, 1, 2] { try restart(id, isLossKnown: id < count, of: "t", &cluster) }
        try electBest(&cluster)
        #expect(
            try cluster.partition("t").leaderRecoveryState
                == (count == 3 ? .recovering : .recovered))
        #expect(try !cluster.partition("t").recoveryDetails.hasFlushedRecords)
    }

    @Test("the loss of the last in-sync disk outlasts a comparison of all logs")
    func lastInSyncDisk() throws {
        var cluster = try cluster()
        cluster.create(Scenario.topic("t", assignments: [(0, [0, 1])]))
        for id: Int32 in [0, 1] { try cluster.fence(broker: id) }
        try restart(1, isLossKnown: true, of: "t", &cluster)
        try cluster.start(broker: 0, incarnation: 2)
        try electBest(&cluster)
        #expect(try cluster.partition("t").leaderRecoveryState == .recovering)
    }

    @Test(
        "the next leader learns where the lost records end, unless another loss has no known end",
        arguments: [0, 9] as [Int64])
    func lostEnd(second: Int64) throws {
        var cluster = try cluster()
        cluster.create(Scenario.topic("t", assignments: [(0, [0])]))
        try restart(0, isLossKnown: true, upTo: 23, of: "t", &cluster)
        #expect(try cluster.partition("t").recoveryDetails.lostEnd == Offset(23))
        var partition = try cluster.partition("t")
        var request = Scenario.registration(broker: 0, incarnation: 3)
        let topic = try #require(cluster.image.topic(named: "t")).id
        request.replicasWithKnownLoss = [TopicIDPartition(topic, partition.index): Offset(second)]
        cluster.commit(cluster.machine.registerBroker(request, cluster.context))
        partition = try cluster.partition("t")
        #expect(partition.recoveryDetails.lostEnd == Offset(second == 0 ? 0 : 23))
        // These brokers do not announce that they keep ceilings.
        #expect(partition.recoveryDetails.ceiling == .zero)
        #expect(try cluster.imageOfReader() == cluster.image)
    }

    @Test("only a partition that has had a ceiling from its beginning recovers with one")
    func ceilings() throws {
        var cluster = try Scenario(brokers: 1)
        cluster.create(Scenario.topic("old", assignments: [(0, [0])]))
        func register(incarnation: UInt64, hasLoss: Bool) throws {
            var request = Scenario.registration(broker: 0, incarnation: incarnation)
            request.features.append(
                .with { ($0.name, $0.maxSupportedVersion) = (BrokerImage.recoveryFeature, 1) })
            for topic in cluster.image.topics.values where hasLoss {
                request.replicasWithKnownLoss[TopicIDPartition(topic.id, PartitionIndex(0))] = .zero
            }
            let epoch = cluster.commit(cluster.machine.registerBroker(request, cluster.context))
                .brokerEpoch
            cluster.commit(
                try cluster.machine.unfenceBroker(BrokerID(0), epoch: BrokerEpoch(epoch)))
        }
        try register(incarnation: 2, hasLoss: false)
        cluster.create(Scenario.topic("new", assignments: [(0, [0])]))
        try register(incarnation: 3, hasLoss: true)
        #expect(try cluster.partition("old").recoveryDetails.ceiling == .zero)
        #expect(try cluster.partition("new").recoveryDetails.ceiling == Offset(OffsetGap.unit))
        #expect(try cluster.imageOfReader() == cluster.image)
    }

    @Test("an election without a replica's log is a known loss")
    func uncleanElection() throws {
        var cluster = try cluster()
        cluster.create(Scenario.topic("t", assignments: [(0, [0, 1])]))
        for id: Int32 in [0, 1] { try cluster.fence(broker: id) }
        try cluster.start(broker: 0, incarnation: 2)
        var request = ElectLeadersRequest()
        (request.electionType, request.topicPartitions) = (1, nil)
        cluster.commit(cluster.machine.electLeaders(request))
        #expect(try cluster.partition("t").leaderRecoveryState == .recovering)
        #expect(try !cluster.partition("t").recoveryDetails.hasFlushedRecords)
        #expect(cluster.join(0, "t") == 0)
        #expect(try cluster.partition("t").leaderRecoveryState == .recovered)
    }

    /// The two settings of `__consumer_offsets` after the upkeep.
    private func settings(beside topic: [(String, String?)], own: [(String, String?)] = []) throws
        -> [String?]
    {
        var cluster = try cluster()
        cluster.create(Scenario.topic("t", partitions: 1, factor: 3, settings: topic))
        cluster.create(
            Scenario.topic(CoordinatorTopic.offsets, partitions: 1, factor: 3, settings: own))
        cluster.commit(cluster.machine.syncInternalTopics())
        #expect(cluster.machine.syncInternalTopics().records.isEmpty)
        let found = cluster.image.configuration(
            of: ConfigResource(.topic, CoordinatorTopic.offsets))
        return [found[Self.sync], found[Self.minimum]]
    }

    @Test(
        "the coordinators' topics become as durable as a synced topic, unless the operator says no")
    func coordinators() throws {
        let synced: [(String, String?)] = [(Self.sync, "true"), (Self.minimum, "2")]
        #expect(try settings(beside: [synced[1]]) == [nil, nil])
        #expect(try settings(beside: [synced[0]]) == ["true", nil])
        #expect(try settings(beside: synced) == ["true", "2"])
        #expect(try settings(beside: synced, own: [(Self.minimum, "1")]) == ["true", "1"])
        #expect(try settings(beside: synced, own: [(Self.sync, "false")]) == ["false", nil])
    }

    @Test("a preferred replica that has not caught up is not elected")
    func laggingSuccessor() throws {
        var cluster = try cluster()
        cluster.create(Scenario.topic("t", assignments: [(0, [0, 1])]))
        cluster.reassign("t", [(0, [1, 0])])
        var request = ElectLeadersRequest()
        request.topicPartitions = nil
        let moves = cluster.machine.leaderMoves(in: cluster.machine.electLeaders(request).records)
        #expect(moves.map { [$0.leader, $0.successor] } == [[BrokerID(0), BrokerID(1)]])
        let refused = cluster.machine.electLeaders(request) { $0 != moves[0].partition }
        #expect(refused.records.isEmpty)
        #expect(
            refused.response.replicaElectionResults[0].partitionResult[0].errorCode
                == ErrorCode.preferredLeaderNotAvailable.rawValue)
    }
}
