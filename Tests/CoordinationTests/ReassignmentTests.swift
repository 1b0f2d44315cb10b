import ApusCoordination
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusMetadata

@Suite("Partitions that get other replicas") struct ReassignmentTests {
    /// Four brokers and a topic `t` with one partition on some of them.
    private func cluster(_ replicas: [Int32]) throws -> Scenario {
        var cluster = try Scenario(brokers: 4)
        cluster.create(Scenario.topic("t", assignments: [(0, replicas)]))
        return cluster
    }

    @Test("a partition moves once its new replica is in sync, and its leader with it")
    func move() throws {
        var cluster = try cluster([0])
        #expect(cluster.reassign("t", [(0, [1])]) == [0])
        var partition = try cluster.partition("t")
        #expect(partition.layout == [[1, 0], [1], [0], [0]])
        #expect(partition.leader == BrokerID(0) && partition.leaderEpoch == .zero)
        let directories = try [1, 0].map {
            try #require(cluster.image.broker(BrokerID($0))?.directories.first)
        }
        #expect(partition.directories == directories)
        // The old leader hears that it leads no more, though what it said was taken.
        #expect(cluster.join(1, "t") == ErrorCode.newLeaderElected.rawValue)
        partition = try cluster.partition("t")
        #expect(partition.layout == [[1], [], [], [1]])
        #expect(partition.leader == BrokerID(1) && partition.leaderEpoch == LeaderEpoch(1))
        #expect(partition.directories == [directories[0]])
        #expect(try cluster.imageOfReader() == cluster.image)
    }

    @Test("more replicas change no leader epoch; fewer go at once, in a new one")
    func resize() throws {
        var cluster = try cluster([0])
        cluster.reassign("t", [(0, [0, 1, 2])])
        #expect(cluster.join(1, "t") == 0)
        #expect(try cluster.partition("t").layout == [[0, 1, 2], [1, 2], [], [0, 1]])
        #expect(cluster.join(2, "t") == 0)
        #expect(try cluster.partition("t").layout == [[0, 1, 2], [], [], [0, 1, 2]])
        #expect(try cluster.partition("t").leaderEpoch == .zero)
        cluster.reassign("t", [(0, [2, 0])])
        #expect(try cluster.partition("t").layout == [[2, 0], [], [], [0, 2]])
        #expect(try cluster.partition("t").leader == BrokerID(0))
        #expect(try cluster.partition("t").leaderEpoch == LeaderEpoch(1))
        // Another order is done with the first record, and no replica leaves.
        cluster.reassign("t", [(0, [0, 2])])
        #expect(try cluster.partition("t").layout == [[0, 2], [], [], [0, 2]])
        #expect(try cluster.partition("t").leaderEpoch == LeaderEpoch(1))
    }

    @Test("a replica that stays need not be in sync for a move to end")
    func lagging() throws {
        var cluster = try cluster([0, 1])
        try cluster.fence(broker: 1)
        cluster.reassign("t", [(0, [1, 2])])
        #expect(cluster.join(2, "t") == ErrorCode.newLeaderElected.rawValue)
        #expect(try cluster.partition("t").layout == [[1, 2], [], [], [2]])
        #expect(try cluster.partition("t").leader == BrokerID(2))
    }

    @Test("a move waits for a replica that stays if acks=all would stop without it")
    func laggingBelowMinimum() throws {
        var cluster = try cluster([0, 1])
        cluster.alter(2, "t", [("min.insync.replicas", 0, "2")])
        try cluster.fence(broker: 1)
        cluster.reassign("t", [(0, [1, 2])])
        #expect(cluster.join(2, "t") == 0)
        #expect(try cluster.partition("t").layout == [[1, 2, 0], [2], [0], [0, 2]])
        try cluster.start(broker: 1, incarnation: 2)
        #expect(cluster.join(1, "t") == ErrorCode.newLeaderElected.rawValue)
        #expect(try cluster.partition("t").layout == [[1, 2], [], [], [2, 1]])
        #expect(try cluster.partition("t").leader == BrokerID(1))
    }

    @Test("a move to fewer replicas waits for all that stay")
    func laggingWhileShrinking() throws {
        var cluster = try cluster([0, 1, 2])
        try cluster.fence(broker: 1)
        cluster.reassign("t", [(0, [0, 1])])
        #expect(try cluster.partition("t").layout == [[0, 1, 2], [], [2], [0, 2]])
    }

    @Test("what is under way can be taken back, after a change of mind, too")
    func cancel() throws {
        var cluster = try cluster([0, 1])
        #expect(cluster.reassign("t", [(0, nil)]) == [85])
        cluster.reassign("t", [(0, [2, 1])])
        // Asked for again, it goes on.
        cluster.reassign("t", [(0, [2, 1])])
        #expect(try cluster.partition("t").layout == [[2, 1, 0], [2], [0], [0, 1]])
        cluster.reassign("t", [(0, [3, 1])])
        #expect(try cluster.partition("t").layout == [[3, 1, 2, 0], [3, 2], [2, 0], [0, 1]])
        #expect(cluster.reassign("t", [(0, nil)]) == [0])
        #expect(try cluster.partition("t").layout == [[1, 0], [], [], [0, 1]])
        #expect(try cluster.partition("t").leader == BrokerID(0))
    }

    @Test("nobody goes back to replicas out of sync, unless the topic accepts the loss")
    func cancelTooLate() throws {
        var cluster = try cluster([0])
        cluster.reassign("t", [(0, [1, 2])])
        #expect(cluster.join(1, "t") == 0)
        try cluster.fence(broker: 0)
        #expect(cluster.reassign("t", [(0, nil)]) == [39])
        #expect(try cluster.partition("t").leader == BrokerID(1))
        cluster.alter(2, "t", [(FewSettings.unclean, 0, "true")])
        #expect(cluster.reassign("t", [(0, nil)]) == [0])
        #expect(try cluster.partition("t").layout == [[0], [], [], [0]])
        #expect(try cluster.partition("t").leader == .none)
        #expect(try cluster.partition("t").leaderRecoveryState == .recovering)
    }

    @Test("impossible targets are refused by Kafka's codes, each partition for itself")
    func refused() throws {
        var cluster = try cluster([0, 1])
        let before = cluster.image
        #expect(cluster.reassign("nowhere", [(0, [1])]) == [3])
        let wrong: [(Int32, [Int32]?)] = [(0, []), (7, [1])]
        #expect(cluster.reassign("t", wrong) == [39, 3])
        #expect(cluster.reassign("t", [(0, [1, 1])]) == [39])
        #expect(cluster.reassign("t", [(0, [9])]) == [39])
        #expect(cluster.reassign("t", [(0, [1])], mayResize: false) == [38])
        #expect(cluster.image == before)
        #expect(cluster.reassign("t", [(0, [2, 1]), (0, [3, 1])], mayResize: false) == [0, 42])
        #expect(try cluster.partition("t").layout == [[2, 1, 0], [2], [0], [0, 1]])
    }

    @Test("a broker with nothing but cordoned directories keeps what it has, and gets nothing new")
    func cordoned() throws {
        var cluster = try cluster([0, 1])
        #expect(cluster.alter(4, "1", [("cordoned.log.dirs", 0, "*")]) == 0)
        #expect(cluster.alter(4, "3", [("cordoned.log.dirs", 0, "/data")]) == 0)
        cluster.create(Scenario.topic("u", partitions: 9, factor: 2))
        let used = try #require(cluster.image.topic(named: "u")).partitions.flatMap(\.replicas)
        #expect(Set(used) == [BrokerID(0), BrokerID(2)])
        #expect(cluster.errorOfCreating(Scenario.topic("v", factor: 3)) == 38)
        #expect(cluster.errorOfCreating(Scenario.topic("v", assignments: [(0, [1])])) == 39)
        #expect(cluster.reassign("t", [(0, [0, 3])]) == [39])
        #expect(cluster.reassign("t", [(0, [1, 2])]) == [0])
    }

    @Test("what is under way is listed, all of it or what is named")
    func list() throws {
        var cluster = try cluster([0])
        cluster.create(Scenario.topic("u", assignments: [(0, [0]), (1, [0])]))
        cluster.reassign("t", [(0, [1])])
        cluster.reassign("u", [(1, [0, 2])])
        var request = ListPartitionReassignmentsRequest()
        request.topics = nil
        let all = cluster.machine.listPartitionReassignments(request).response.topics
        #expect(all.map(\.name) == ["t", "u"])
        #expect(all[0].partitions[0].removingReplicas == [0])
        #expect(all[1].partitions.map(\.partitionIndex) == [1])
        #expect(all[1].partitions[0].replicas == [0, 2])
        #expect(all[1].partitions[0].addingReplicas == [2])
        var named = ListPartitionReassignmentsRequest.ListPartitionReassignmentsTopics()
        (named.name, named.partitionIndexes) = ("u", [0])
        request.topics = [named]
        #expect(cluster.machine.listPartitionReassignments(request).response.topics.isEmpty)
    }
}

@Suite("What a controller does unasked") struct UpkeepTests {
    /// A topic `t` on brokers 0 and 1, of which only 0 was in sync, and is gone.
    private func leaderless() throws -> Scenario {
        var cluster = try Scenario(brokers: 2)
        cluster.create(Scenario.topic("t", assignments: [(0, [0, 1])]))
        try cluster.fence(broker: 1)
        try cluster.start(broker: 1, incarnation: 2)
        try cluster.fence(broker: 0)
        #expect(try cluster.partition("t").leader == .none)
        return cluster
    }

    @Test(
        "a replica out of sync leads only if the topic accepts the loss, and recovers with the next in sync"
    )
    func unclean() throws {
        var cluster = try leaderless()
        #expect(cluster.machine.partitionsForUncleanElection.isEmpty)
        cluster.alter(2, "t", [(FewSettings.unclean, 0, "true")])
        let found = cluster.machine.partitionsForUncleanElection
        let elected = cluster.commit(cluster.machine.electUncleanly(found))
        #expect(elected.map(\.description) == ["t-0"])
        var partition = try cluster.partition("t")
        #expect(partition.leader == BrokerID(1) && partition.isr == [BrokerID(1)])
        #expect(partition.leaderRecoveryState == .recovering)
        try cluster.start(broker: 0, incarnation: 2)
        #expect(cluster.join(0, "t") == 0)
        partition = try cluster.partition("t")
        #expect(partition.leaderRecoveryState == .recovered && partition.isr.count == 2)
        #expect(try cluster.imageOfReader() == cluster.image)
    }

    @Test("whoever is back in time saves the records")
    func backInTime() throws {
        var cluster = try leaderless()
        cluster.alter(2, "t", [(FewSettings.unclean, 0, "true")])
        let found = cluster.machine.partitionsForUncleanElection
        try cluster.start(broker: 0, incarnation: 2)
        #expect(cluster.commit(cluster.machine.electUncleanly(found)).isEmpty)
        #expect(try cluster.partition("t").leader == BrokerID(0))
        // Gone again, it has all of its time again.
        try cluster.fence(broker: 0)
        #expect(cluster.commit(cluster.machine.electUncleanly(found)).isEmpty)
        #expect(try cluster.partition("t").leader == .none)
    }

    @Test(
        "an internal topic gets replicas as brokers come, in other racks first, and no more than it should"
    )
    func internalTopics() throws {
        let name = "__consumer_offsets"
        var cluster = try Scenario(
            brokers: 1, racks: ["a"],
            settings: ControllerSettings(internalTopics: [.sample(name, replicas: 2)]))
        var request = CreateTopicsRequest()
        request.topics = [Scenario.topic(name, partitions: 2, factor: 1)]
        cluster.commit(cluster.machine.createTopics(request, cluster.context))
        #expect(cluster.machine.growTopics().records.isEmpty)
        try cluster.start(broker: 1, rack: "a")
        try cluster.start(broker: 2, rack: "b")
        #expect(cluster.commit(cluster.machine.growTopics()) == [name])
        // More partitions it gets from nobody.
        #expect(cluster.addPartitions(name, to: 99) == ErrorCode.invalidRequest.rawValue)
        for index in 0..<2 as Range<Int32> {
            #expect(try cluster.partition(name, index).layout == [[0, 2], [2], [], [0]])
            #expect(cluster.join(2, name, index) == 0)
            // A broker that came while it grew is seen now.
            #expect(cluster.machine.callsForUpkeep(try #require(cluster.log.last)))
            #expect(try cluster.partition(name, index).layout == [[0, 2], [], [], [0, 2]])
        }
        #expect(cluster.machine.growTopics().records.isEmpty)

        #expect(cluster.reassign(name, [(0, [0, 2, 1])]) == [0])
        #expect(cluster.reassign(name, [(0, nil)]) == [0])
        let cancellation = try #require(cluster.log.last)
        #expect(!cluster.machine.callsForUpkeep(cancellation))
    }
}
