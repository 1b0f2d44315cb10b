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

    @Test("a sole replica recovers only if its broker names it", arguments: [true, false])
    func soleReplica(hasEligibleLeaders: Bool) throws {
        var cluster = try cluster(hasEligibleLeaders: hasEligibleLeaders)
        cluster.create(Scenario.topic("t", assignments: [(0, [0]), (1, [0])]))
        let topic = try #require(cluster.image.topic(named: "t")).id
        var request = Scenario.registration(broker: 0, incarnation: 2)
        request.replicasWithLoss = [TopicIDPartition(topic, PartitionIndex(1))]
        let epoch = cluster.commit(cluster.machine.registerBroker(request, cluster.context))
            .brokerEpoch
        cluster.commit(try cluster.machine.unfenceBroker(BrokerID(0), epoch: BrokerEpoch(epoch)))
        #expect(try cluster.partition("t", 0).leaderRecoveryState == .recovered)
        let lossy = try cluster.partition("t", 1)
        #expect(lossy.leader == BrokerID(0) && lossy.leaderRecoveryState == .recovering)
        #expect(lossy.recoveryDetails.hasFlushedRecords)
        #expect(try cluster.imageOfReader() == cluster.image)
    }

    @Test("only the best of all logs has every flushed record", arguments: [true, false])
    func comparison(areAllBack: Bool) throws {
        var cluster = try cluster()
        cluster.create(Scenario.topic("t", assignments: [(0, [0, 1])]))
        for id: Int32 in [0, 1] { try cluster.fence(broker: id) }
        try cluster.start(broker: 0, incarnation: 2)
        if areAllBack {
            try cluster.start(broker: 1, incarnation: 2)
            var comparison = try #require(cluster.machine.pendingElections.ready.first)
            for broker in comparison.brokers {
                comparison.ends[broker.id] = ReplicaLogEnd(lastEpoch: .zero, offset: .zero)
            }
            cluster.commit(cluster.machine.electBest(after: [comparison]))
        } else {
            var request = ElectLeadersRequest()
            (request.electionType, request.topicPartitions) = (1, nil)
            cluster.commit(cluster.machine.electLeaders(request))
        }
        #expect(try cluster.partition("t").leaderRecoveryState == .recovering)
        #expect(try cluster.partition("t").recoveryDetails.hasFlushedRecords == areAllBack)
        #expect(cluster.join(0, "t") == 0)
        #expect(try !cluster.partition("t").recoveryDetails.hasFlushedRecords)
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
