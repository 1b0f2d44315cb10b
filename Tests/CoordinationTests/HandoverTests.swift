import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusCoordination

@Suite("A leader that its followers cannot reach")
struct HandoverTests {
    /// - Parameter silent: followers that do not fetch from the broker.
    private func withdraw(
        _ id: Int32, in scenario: inout Scenario,
        silent: [Int32] = [], doubtful: Set<BrokerID> = []
    ) throws -> ErrorCode? {
        var topic = AlterPartitionRequest.TopicData()
        topic.topicId = try #require(scenario.image.topic(named: "t")).id
        topic.partitions = [.init(withdrawingFrom: try scenario.partition("t"))]
        topic.partitions[0].silentFollowers = silent.map { BrokerID($0) }
        var request = AlterPartitionRequest()
        (request.brokerId, request.topics) = (id, [topic])
        request.brokerEpoch = try #require(scenario.image.broker(BrokerID(id))).epoch.rawValue
        let response = scenario.commit(scenario.machine.alterPartition(request, doubtful: doubtful))
        return ErrorCode(rawValue: response.topics[0].partitions[0].errorCode)
    }

    /// Broker 1 has left the in-sync set, of which acks=all needs two members.
    private func clusterAtMinimum(hasEligibleLeaders: Bool) throws -> Scenario {
        let feature = FeatureLevel(name: MetadataImage.eligibleLeadersFeature, level: 1)
        var scenario = try Scenario(
            brokers: 3,
            settings: ControllerSettings(initialFeatures: hasEligibleLeaders ? [feature] : []))
        scenario.create(
            Scenario.topic(
                "t", assignments: [(0, [0, 1, 2])], settings: [("min.insync.replicas", "2")]))
        try #require(scenario.image.hasEligibleLeaders == hasEligibleLeaders)
        #expect(try withdraw(1, in: &scenario) == .noError)
        return scenario
    }

    @Test(
        "a leader with two silent followers that work hands over to the one in sync",
        arguments: [false, true])
    func handover(hasEligibleLeaders: Bool) throws {
        var scenario = try clusterAtMinimum(hasEligibleLeaders: hasEligibleLeaders)
        #expect(try withdraw(0, in: &scenario, silent: [2, 2]) == .invalidRequest)
        #expect(try withdraw(2, in: &scenario, silent: [0, 1]) == .invalidRequest)
        #expect(
            try withdraw(0, in: &scenario, silent: [1, 2], doubtful: [BrokerID(1)])
                == .invalidRequest)
        #expect(try withdraw(0, in: &scenario, silent: [1, 2]) == .noError)
        #expect(try scenario.partition("t").leader == BrokerID(2))
    }

    @Test("the last in-sync replica hands over only to an eligible one", arguments: [false, true])
    func handoverOfLastMember(hasEligibleLeaders: Bool) throws {
        var scenario = try clusterAtMinimum(hasEligibleLeaders: hasEligibleLeaders)
        #expect(try withdraw(0, in: &scenario, silent: [1, 2]) == .noError)
        let result = try withdraw(2, in: &scenario, silent: [0, 1])
        #expect(result == (hasEligibleLeaders ? .noError : .invalidRequest))
        #expect(try scenario.partition("t").leader == BrokerID(hasEligibleLeaders ? 0 : 2))
    }
}
