import ApusCoordination
import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@Suite("Replicas that are out of sync and miss nothing (KIP-966)") struct EligibleLeaderTests {
    private static let feature = FeatureLevel(
        name: "eligible.leader.replicas.version", level: 1)

    /// A topic `t` on three brokers, of which two must be in sync for acks=all.
    private func cluster(minimum: String = "2") throws -> Scenario {
        var cluster = try Scenario(
            brokers: 3, settings: ControllerSettings(initialFeatures: [Self.feature]))
        cluster.create(
            Scenario.topic(
                "t", assignments: [(0, [0, 1, 2])], settings: [("min.insync.replicas", minimum)]))
        return cluster
    }

    /// In sync, eligible, and last known to be eligible.
    private func state(_ cluster: Scenario) throws -> [[Int32]] {
        let partition = try cluster.partition("t")
        return [
            partition.isr, partition.eligibleLeaderReplicas,
            partition.lastKnownEligibleLeaderReplicas,
        ].map { $0.map(\.rawValue) }
    }

    /// A broker that comes back.
    private func start(
        _ id: Int32, cleanly: Bool, incarnation: UInt64 = 2, in cluster: inout Scenario
    ) throws {
        var request = Scenario.registration(broker: id, incarnation: incarnation)
        let last = try #require(cluster.image.broker(BrokerID(id))).epoch.rawValue
        request.previousBrokerEpoch = cleanly ? last : -1
        let answer = cluster.commit(cluster.machine.registerBroker(request, cluster.context))
        #expect(answer.errorCode == 0)
        cluster.commit(
            try cluster.machine.unfenceBroker(BrokerID(id), epoch: BrokerEpoch(answer.brokerEpoch)))
    }

    @Test(
        "who leaves a set that is too small for acks=all stays eligible, and leads when nobody is in sync"
    )
    func lastReplicaStanding() throws {
        var cluster = try cluster()
        try cluster.fence(broker: 2)
        // Two are enough: records are committed that the third one has not.
        #expect(try state(cluster) == [[0, 1], [], []])
        try cluster.fence(broker: 1)
        #expect(try state(cluster) == [[0], [1], []])
        try cluster.fence(broker: 0)
        #expect(try state(cluster) == [[], [1, 0], [0]])
        #expect(try cluster.partition("t").leader == .none)
        // This one misses records.
        try start(2, cleanly: true, in: &cluster)
        #expect(try cluster.partition("t").leader == .none)
        try start(1, cleanly: true, in: &cluster)
        #expect(try cluster.partition("t").leader == BrokerID(1))
        #expect(try state(cluster) == [[1], [0], []])
        #expect(try cluster.partition("t").leaderRecoveryState == .recovered)
        #expect(cluster.join(2, "t") == 0)
        #expect(try state(cluster) == [[1, 2], [], []])
        #expect(try cluster.imageOfReader() == cluster.image)
    }

    @Test(
        "the last one in sync that restarts uncleanly does not make the others cut off what it has lost"
    )
    func uncleanRestart() throws {
        var cluster = try cluster()
        try cluster.fence(broker: 2)
        try cluster.fence(broker: 1)
        try start(1, cleanly: true, in: &cluster)
        #expect(try state(cluster) == [[0], [1], []])
        try start(0, cleanly: false, in: &cluster)
        #expect(try cluster.partition("t").leader == BrokerID(1))
        #expect(try state(cluster) == [[1], [], [0]])
        #expect(cluster.join(0, "t") == 0)
        #expect(try state(cluster) == [[1, 0], [], []])
    }

    @Test("where all have restarted uncleanly, nobody leads before their logs are compared")
    func allUnclean() throws {
        var cluster = try cluster()
        for id in 0..<3 as Range<Int32> {
            let request = Scenario.registration(broker: id, incarnation: 2)
            cluster.commit(cluster.machine.registerBroker(request, cluster.context))
        }
        #expect(try state(cluster) == [[], [], [2, 1]])
        for id in 0..<3 as Range<Int32> {
            #expect(cluster.machine.pendingElections.ready.isEmpty)
            let epoch = try #require(cluster.image.broker(BrokerID(id))).epoch
            cluster.commit(try cluster.machine.unfenceBroker(BrokerID(id), epoch: epoch))
            #expect(try cluster.partition("t").leader == .none)
        }
        #expect(cluster.machine.pendingElections.ready.map(\.id.description) == ["t-0"])
    }

    @Test("who comes back with all its records stays in sync while nobody else was heard of")
    func silence() throws {
        var cluster = try cluster()
        for (id, isClean) in [(1, true), (0, false), (2, false)] as [(Int32, Bool)] {
            var request = Scenario.registration(broker: id, incarnation: 2)
            let last = try #require(cluster.image.broker(BrokerID(id))).epoch
            request.previousBrokerEpoch = isClean ? last.rawValue : -1
            let context = DecisionContext(
                random: cluster.context.random, nextOffset: cluster.context.nextOffset,
                isHeard: { _ in false })
            cluster.commit(cluster.machine.registerBroker(request, context))
        }
        #expect(try state(cluster)[0] == [1])
        #expect(try cluster.partition("t").leader == .none)
        let epoch = try #require(cluster.image.broker(BrokerID(1))).epoch
        cluster.commit(try cluster.machine.unfenceBroker(BrokerID(1), epoch: epoch))
        #expect(try cluster.partition("t").leader == BrokerID(1))
        #expect(try state(cluster) == [[1], [], [2]])
    }

    @Test(
        "another minimum takes eligibility away, and single brokers have none of their own",
        arguments: [false, true])
    func minimum(restarts: Bool) throws {
        var cluster = try cluster()
        try cluster.fence(broker: 2)
        try cluster.fence(broker: 1)
        if restarts { try start(1, cleanly: false, in: &cluster) }
        #expect(cluster.alter(2, "t", [("min.insync.replicas", 0, "1")]) == 0)
        #expect(try state(cluster) == [[0], [], []])
        #expect(cluster.alter(4, "0", [("min.insync.replicas", 0, "1")]) == 40)
        #expect(cluster.alter(4, "", [("min.insync.replicas", 0, "3")]) == 0)
        #expect(try cluster.imageOfReader() == cluster.image)
    }

    @Test("the cluster's minimum comes from the controller's settings, once")
    func recorded() throws {
        var cluster = try Scenario(
            settings: ControllerSettings(minimumInSync: 2, initialFeatures: [Self.feature]))
        cluster.commit(cluster.machine.recordMinimumInSync())
        #expect(cluster.image.configuration(of: .clusterDefault)["min.insync.replicas"] == "2")
        #expect(cluster.machine.recordMinimumInSync().records.isEmpty)
        let without = try Scenario(settings: ControllerSettings(minimumInSync: 2))
        #expect(without.machine.recordMinimumInSync().records.isEmpty)
    }
}
