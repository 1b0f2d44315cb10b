import ApusCoordination
import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

private let minimumSetting = MetadataImage.minimumSetting

extension Scenario {
    /// A cluster of today's brokers in which nothing is set.
    fileprivate static func unset(brokers: Int32, minimum: Int? = nil) throws -> Scenario {
        let settings = ControllerSettings(defaultReplicationFactor: nil, minimumInSync: minimum)
        var cluster = try Scenario(brokers: 0, settings: settings)
        for id in 0..<brokers { try cluster.add(broker: id) }
        return cluster
    }

    /// - Parameter minimum: in its file.
    fileprivate mutating func add(broker id: Int32, minimum: Int16? = nil) throws {
        var request = Self.registration(broker: id)
        let levels: [(String, Int16?)] = [
            (BrokerImage.recoveryFeature, 1), (ReplicationDefaults.ownMinimumFeature, minimum),
        ]
        for case (let name, let level?) in levels {
            request.features.append(.with { ($0.name, $0.maxSupportedVersion) = (name, level) })
        }
        let epoch = commit(machine.registerBroker(request, context)).brokerEpoch
        commit(try machine.unfenceBroker(BrokerID(id), epoch: BrokerEpoch(epoch)))
        upkeep()
    }

    /// Runs only if the last record calls for it, as in the controller.
    fileprivate mutating func upkeep(after count: Int = 1) {
        guard log.suffix(count).contains(where: machine.callsForUpkeep) else { return }
        commit(machine.growTopics())
        commit(machine.implyMinimums())
    }

    fileprivate mutating func catchUp(_ broker: Int32, _ name: String) {
        for index in image.topic(named: name)?.partitions.map(\.index.rawValue) ?? [] {
            #expect(join(broker, name, index) == 0)
            upkeep()
        }
    }

    fileprivate func replicas(_ name: String) -> [Int]? {
        image.topic(named: name)?.partitions.map(\.replicas.count)
    }

    fileprivate func minimum(_ name: String) -> Int? {
        image.topic(named: name).map { image.configuredMinimumInSync(of: $0.id) }
    }

    fileprivate func checkSnapshot() throws {
        var records: [MetadataRecord] = []
        image.forEachRecord { records.append($0) }
        let loaded = try MetadataImage(clusterID: Self.clusterID)
            .applying(records, at: .zero, epoch: LeaderEpoch(1))
        #expect(Array(loaded.topicsByName) == Array(image.topicsByName))
        #expect(Array(loaded.configuredResources) == Array(image.configuredResources))
    }
}

@Suite("In a cluster without settings") struct ReplicationDefaultsTests {
    @Test(
        "a topic gets three replicas or one on each broker, and a minimum only with three",
        arguments: [(1, 1, 1), (2, 2, 1), (3, 3, 2), (5, 3, 2)] as [(Int32, Int, Int)])
    func creation(brokers: Int32, replicas: Int, minimum: Int) throws {
        var cluster = try Scenario.unset(brokers: brokers)
        #expect(cluster.create(Scenario.topic("t")).first?.replicationFactor == Int16(replicas))
        #expect(cluster.minimum("t") == minimum)
        #expect(cluster.image.configuration(of: ConfigResource(.topic, "t")).isEmpty)
        #expect(cluster.image.configuration(of: .clusterDefault).isEmpty)
        try cluster.checkSnapshot()
    }

    @Test("a broker that is down gets its replica, and the minimum waits until that is in sync")
    func absentBroker() throws {
        var cluster = try Scenario.unset(brokers: 3)
        let epoch = try #require(cluster.image.broker(BrokerID(2))).epoch
        try cluster.fence(broker: 2)
        cluster.create(Scenario.topic("t"))
        #expect(cluster.replicas("t") == [3] && cluster.minimum("t") == 1)
        cluster.commit(try cluster.machine.unfenceBroker(BrokerID(2), epoch: epoch))
        cluster.catchUp(2, "t")
        #expect(cluster.minimum("t") == 2)
        try cluster.fence(broker: 2)
        try cluster.fence(broker: 1)
        cluster.commit(cluster.machine.implyMinimums())
        #expect(cluster.minimum("t") == 2)
    }

    @Test("topics without a count grow as brokers join, also their added partitions")
    func growth() throws {
        var cluster = try Scenario.unset(brokers: 1)
        cluster.create(
            Scenario.topic("t"), Scenario.topic("counted", factor: 1),
            Scenario.topic("placed", assignments: [(0, [0])]))
        cluster.addPartitions("t", to: 2)
        try cluster.checkSnapshot()
        try cluster.add(broker: 1)
        // It comes while the partitions are growing.
        try cluster.add(broker: 2)
        #expect(cluster.replicas("t") == [2, 2])
        cluster.catchUp(1, "t")
        #expect(cluster.replicas("t") == [3, 3] && cluster.minimum("t") == 1)
        cluster.catchUp(2, "t")
        try cluster.add(broker: 3)
        #expect(cluster.replicas("t") == [3, 3] && cluster.minimum("t") == 2)
        #expect(cluster.replicas("counted") == [1] && cluster.replicas("placed") == [1])
        #expect(try cluster.imageOfReader() == cluster.image)
    }

    @Test(
        "an operator who lowers the count, or cancels the growth, ends it",
        arguments: [true, false])
    func choice(cancels: Bool) throws {
        var cluster = try Scenario.unset(brokers: 1)
        cluster.create(Scenario.topic("t"))
        try cluster.add(broker: 1)
        if !cancels { cluster.catchUp(1, "t") }
        #expect(cluster.reassign("t", [(0, cancels ? nil : [0])]) == [0])
        try cluster.add(broker: 2)
        #expect(cluster.replicas("t") == [1])
    }

    @Test("a cordoned broker gets its replica when the cordon is lifted")
    func cordon() throws {
        var cluster = try Scenario.unset(brokers: 3)
        #expect(cluster.alter(4, "2", [("cordoned.log.dirs", 0, "*")]) == 0)
        cluster.create(Scenario.topic("t"))
        #expect(cluster.replicas("t") == [2])
        #expect(cluster.alter(4, "2", [("cordoned.log.dirs", 1, nil)]) == 0)
        cluster.upkeep()
        #expect(cluster.replicas("t") == [3])
    }

    @Test("a topic that goes down to two replicas loses the minimum")
    func shrinking() throws {
        var cluster = try Scenario.unset(brokers: 3)
        cluster.create(Scenario.topic("t"))
        #expect(cluster.reassign("t", [(0, [0, 1])]) == [0])
        cluster.upkeep()
        #expect(cluster.replicas("t") == [2] && cluster.minimum("t") == 1)
    }

    @Test(
        "a user's minimum replaces it, until that is deleted",
        arguments: [(2, "t", 1), (2, "t", 3), (4, "", 1), (4, "", 3)] as [(Int8, String, Int)])
    func usersMinimum(type: Int8, name: String, value: Int) throws {
        var cluster = try Scenario.unset(brokers: 3)
        cluster.create(Scenario.topic("t"))
        #expect(cluster.replace(2, "t", [("retention.ms", "5")]) == 0)
        #expect(cluster.minimum("t") == 2)
        #expect(cluster.alter(type, name, [(minimumSetting, 0, "\(value)")]) == 0)
        cluster.upkeep()
        #expect(cluster.minimum("t") == value)
        #expect(cluster.alter(type, name, [(minimumSetting, 1, nil)]) == 0)
        cluster.upkeep()
        #expect(cluster.minimum("t") == 2)
    }

    @Test("so does one in the file of a broker or of the controller")
    func files() throws {
        var cluster = try Scenario.unset(brokers: 3)
        cluster.create(Scenario.topic("t"))
        try cluster.add(broker: 3, minimum: 3)
        #expect(cluster.minimum("t") == 2)
        try cluster.add(broker: 4, minimum: 1)
        #expect(cluster.minimum("t") == 1)
        cluster = try Scenario.unset(brokers: 0)
        for id in 0..<3 as Range<Int32> { try cluster.add(broker: id, minimum: 3) }
        cluster.create(Scenario.topic("t"))
        #expect(cluster.image.topic(named: "t")?.hasImpliedMinimum == false)
        cluster = try Scenario.unset(brokers: 3, minimum: 1)
        cluster.create(Scenario.topic("t"))
        #expect(cluster.minimum("t") == 1)
    }

    @Test("beside a broker whose file is not known, topics keep the minimum but get none")
    func olderBroker() throws {
        var cluster = try Scenario.unset(brokers: 3)
        cluster.create(Scenario.topic("t"))
        try cluster.start(broker: 3)
        cluster.create(Scenario.topic("new"))
        cluster.commit(cluster.machine.implyMinimums())
        #expect(cluster.minimum("t") == 2 && cluster.minimum("new") == 1)
    }
}
