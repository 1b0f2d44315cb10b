import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusCoordination

@Suite("A broker that cannot use its disk")
struct WithdrawalTests {
    private func cluster() throws -> Scenario {
        var scenario = try Scenario(brokers: 3)
        scenario.create(Scenario.topic("t", assignments: [(0, [0, 1, 2])]))
        return scenario
    }

    /// - Parameter known: the partition as the broker knows it; its newest state by default.
    private func withdraw(
        _ id: Int32, in scenario: inout Scenario, knowing known: PartitionImage? = nil,
        hasLostEnd: Bool = false
    ) throws -> ErrorCode? {
        var topic = AlterPartitionRequest.TopicData()
        topic.topicId = try #require(scenario.image.topic(named: "t")).id
        topic.partitions = [.init(withdrawingFrom: try known ?? scenario.partition("t"))]
        topic.partitions[0].hasLostEnd = hasLostEnd
        var request = AlterPartitionRequest()
        (request.brokerId, request.topics) = (id, [topic])
        request.brokerEpoch = try #require(scenario.image.broker(BrokerID(id))).epoch.rawValue
        let response = scenario.commit(scenario.machine.alterPartition(request))
        return ErrorCode(rawValue: response.topics[0].partitions[0].errorCode)
    }

    @Test("leader and follower may leave the in-sync set, but its last member may not")
    func lastMemberStays() throws {
        var scenario = try cluster()
        #expect(try withdraw(0, in: &scenario) == .noError)
        #expect(try scenario.partition("t").leader == BrokerID(1))
        #expect(try withdraw(2, in: &scenario) == .noError)
        #expect(try withdraw(1, in: &scenario) == .invalidRequest)
        #expect(try scenario.partition("t").isr == [BrokerID(1)])
        #expect(try scenario.partition("t").leader == BrokerID(1))
    }

    @Test("min.insync.replicas holds members back without eligible leader replicas too")
    func minimumWithoutEligibleLeaders() throws {
        var scenario = try Scenario(brokers: 3)
        var topic = Scenario.topic("t", assignments: [(0, [0, 1, 2])])
        var setting = CreateTopicsRequest.CreatableTopicConfig()
        (setting.name, setting.value) = ("min.insync.replicas", "2")
        topic.configs = [setting]
        scenario.create(topic)
        try #require(!scenario.image.hasEligibleLeaders)
        #expect(try withdraw(0, in: &scenario) == .noError)
        #expect(try withdraw(2, in: &scenario) == .invalidRequest)
        // One that has lost its end leaves anyway, unless it is the last.
        #expect(try withdraw(1, in: &scenario, hasLostEnd: true) == .noError)
        #expect(try withdraw(2, in: &scenario, hasLostEnd: true) == .invalidRequest)
        #expect(try scenario.partition("t").leader == BrokerID(2))
    }

    @Test("a late request does not remove a replica that has rejoined")
    func lateRequest() throws {
        var scenario = try cluster()
        let before = try scenario.partition("t")
        #expect(try withdraw(2, in: &scenario) == .noError)
        #expect(scenario.join(2, "t") == 0)
        #expect(try withdraw(2, in: &scenario, knowing: before) == .invalidUpdateVersion)
        #expect(try scenario.partition("t").isr.count == 3)
    }

    @Test("a broker whose only directory is offline is fenced, and stays fenced")
    func onlyDirectory() throws {
        var scenario = try cluster()
        let broker = try #require(scenario.image.broker(BrokerID(0)))
        var request = BrokerHeartbeatRequest()
        (request.brokerId, request.brokerEpoch) = (0, broker.epoch.rawValue)
        (request.currentMetadataOffset, request.offlineLogDirs) = (1000, broker.directories)
        for _ in 0..<2 {
            let response = scenario.commit(scenario.machine.brokerHeartbeat(request))
            #expect(response.isFenced)
            #expect(try scenario.partition("t").isr == [BrokerID(1), BrokerID(2)])
        }
    }

    @Test("a stalled broker is fenced only while no partition needs it")
    func neededBroker() throws {
        var scenario = try cluster()
        scenario.create(Scenario.topic("pair", assignments: [(0, [0, 1])]))
        var request = BrokerHeartbeatRequest()
        request.brokerEpoch = try #require(scenario.image.broker(BrokerID(0))).epoch.rawValue
        (request.brokerId, request.currentMetadataOffset) = (0, 1000)
        (request.wantFence, request.staysIfNeeded) = (true, true)

        let kept = scenario.commit(
            scenario.machine.brokerHeartbeat(request, doubtful: [BrokerID(1)]))
        #expect(!kept.isFenced && request.livingBroker(kept) == BrokerID(0))
        #expect(try scenario.partition("pair").leader == BrokerID(0))
        #expect(try !scenario.partition("t").isr.contains(BrokerID(0)))

        let fenced = scenario.commit(scenario.machine.brokerHeartbeat(request))
        #expect(fenced.isFenced && request.livingBroker(fenced) == nil)

        let epoch = try #require(scenario.image.broker(BrokerID(1))).epoch
        scenario.commit(try scenario.machine.fenceBroker(BrokerID(1), epoch: epoch))
        let back = scenario.commit(scenario.machine.brokerHeartbeat(request))
        #expect(!back.isFenced && scenario.image.isActive(BrokerID(0)))
    }
}
