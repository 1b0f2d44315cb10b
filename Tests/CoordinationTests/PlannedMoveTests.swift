import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusCoordination

@Suite("Broker 0 stops while it leads")
struct PlannedMoveTests {
    private let stopping = BrokerID(0)

    private func cluster(minimum: Int = 2) throws -> Scenario {
        var scenario = try Scenario(brokers: 3)
        let settings = [("min.insync.replicas", "\(minimum)")]
        scenario.create(Scenario.topic("t", assignments: [(0, [0, 1, 2])], settings: settings))
        scenario.create(Scenario.topic("u", assignments: [(0, [1, 0, 2])]))
        return scenario
    }

    private func heartbeat(
        in scenario: Scenario, wantsShutDown: Bool
    ) throws -> Decision<BrokerHeartbeatResponse> {
        var request = BrokerHeartbeatRequest()
        request.brokerId = stopping.rawValue
        request.brokerEpoch = try #require(scenario.image.broker(stopping)).epoch.rawValue
        request.currentMetadataOffset = request.brokerEpoch
        (request.wantFence, request.wantShutDown) = (false, wantsShutDown)
        return scenario.machine.brokerHeartbeat(request)
    }

    /// The broker leaves the in-sync set of "u".
    private func withdrawal(in scenario: Scenario) throws -> Decision<AlterPartitionResponse> {
        var topic = AlterPartitionRequest.TopicData()
        topic.topicId = try #require(scenario.image.topic(named: "u")).id
        topic.partitions = [.init(withdrawingFrom: try scenario.partition("u"))]
        var request = AlterPartitionRequest()
        (request.brokerId, request.topics) = (stopping.rawValue, [topic])
        request.brokerEpoch = try #require(scenario.image.broker(stopping)).epoch.rawValue
        request.isStopping = true
        return scenario.machine.alterPartition(request)
    }

    /// The controller's response when the leader proposes an in-sync set.
    private func proposal(
        _ inSync: [Int32], for name: String, in scenario: Scenario
    ) throws -> ErrorCode? {
        let partition = try scenario.partition(name)
        var asked = AlterPartitionRequest.PartitionData()
        asked.leaderEpoch = partition.leaderEpoch.rawValue
        asked.partitionEpoch = partition.partitionEpoch.rawValue
        asked.newIsr = inSync
        var topic = AlterPartitionRequest.TopicData()
        topic.topicId = try #require(scenario.image.topic(named: name)).id
        topic.partitions = [asked]
        var request = AlterPartitionRequest()
        request.brokerId = partition.leader.rawValue
        request.brokerEpoch = try #require(scenario.image.broker(partition.leader)).epoch.rawValue
        request.topics = [topic]
        let response = scenario.machine.alterPartition(request).response
        return ErrorCode(rawValue: response.topics[0].partitions[0].errorCode)
    }

    /// The move of "t" to broker 1, which lags.
    private func stop(in scenario: Scenario) throws -> (LeaderMove, LaggingFollowers) {
        let records = try heartbeat(in: scenario, wantsShutDown: true).records
        let move = try #require(scenario.machine.leaderMoves(in: records).first)
        var lagging = LaggingFollowers()
        lagging[move] = [move.successor]
        return (move, lagging)
    }

    @Test("it is marked before it leaves any in-sync set")
    func mark() throws {
        let scenario = try cluster()
        for records in [
            try withdrawal(in: scenario).records,
            try heartbeat(in: scenario, wantsShutDown: true).records,
        ] {
            guard case .brokerRegistrationChange(let change)? = records.first else {
                Issue.record("the first record is no mark")
                continue
            }
            #expect(change.inControlledShutdown == 1 && records.count > 1)
        }
    }

    @Test("once it is marked, its heartbeats change nothing, and it still gets replicas")
    func marked() throws {
        var scenario = try cluster()
        _ = scenario.commit(try withdrawal(in: scenario))
        #expect(try heartbeat(in: scenario, wantsShutDown: false).records.isEmpty)
        let placement = ReplicaPlacement(among: scenario.image.brokers.values, start: 0)
        #expect(try placement.place(partitions: 1, replicationFactor: 3)[0].last == stopping)
    }

    @Test("once it is marked, it is online and changes its in-sync sets, but joins none")
    func markedLeader() throws {
        var scenario = try cluster()
        _ = scenario.commit(try withdrawal(in: scenario))
        #expect(try scenario.partition("t").offlineReplicas(in: scenario.image).isEmpty)
        #expect(try proposal([0, 2], for: "t", in: scenario) == .noError)
        #expect(try proposal([1, 2, 0], for: "u", in: scenario) == .ineligibleReplica)
    }

    @Test("a lagging follower leaves the in-sync set first", arguments: [false, true])
    func removal(isMarked: Bool) throws {
        var scenario = try cluster()
        if isMarked { _ = scenario.commit(try withdrawal(in: scenario)) }
        let (move, lagging) = try stop(in: scenario)
        let record = try #require(scenario.machine.removal(of: lagging, before: move))
        scenario.commit(Decision((), records: [record]))
        let partition = try scenario.partition("t")
        #expect(partition.leader == stopping && partition.isr == [stopping, BrokerID(2)])
    }

    @Test("the controller's own broker does not succeed a leader that it cannot reach")
    func unreachedLeader() throws {
        var scenario = try cluster()
        let (move, _) = try stop(in: scenario)
        let records = try heartbeat(in: scenario, wantsShutDown: true).records
        let doubtful = scenario.machine.doubting(
            move.successor, beside: LaggingFollowers(), in: records, unanswered: [move.partition])
        scenario.commit(
            Decision((), records: scenario.machine.replacingSuccessors(in: records, that: doubtful))
        )
        #expect(try move.successor != BrokerID(2) && scenario.partition("t").leader == BrokerID(2))
    }

    @Test("a lagging follower that acks=all needs stays in sync, and does not succeed it")
    func neededFollower() throws {
        var scenario = try cluster(minimum: 3)
        let (move, lagging) = try stop(in: scenario)
        #expect(scenario.machine.removal(of: lagging, before: move) == nil)
        let records = scenario.machine.replacingSuccessors(
            in: try heartbeat(in: scenario, wantsShutDown: true).records, that: lagging)
        scenario.commit(Decision((), records: records))
        #expect(try scenario.partition("t").leader == BrokerID(2))
    }
}
