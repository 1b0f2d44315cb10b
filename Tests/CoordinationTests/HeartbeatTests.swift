import ApusCoordination
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusMetadata

@Suite("Heartbeats") struct HeartbeatTests {
    private let node = BrokerID(7)

    /// A broker that is registered, and its heartbeat.
    private func registered() throws -> (Scenario, BrokerHeartbeatRequest) {
        var cluster = try Scenario(brokers: 2)
        let answer = cluster.commit(
            cluster.machine.registerBroker(Scenario.registration(broker: 7), cluster.context))
        var request = BrokerHeartbeatRequest()
        (request.brokerId, request.brokerEpoch) = (7, answer.brokerEpoch)
        return (cluster, request)
    }

    @Test("a broker leads once it knows of its own registration, and no sooner")
    func catchingUp() throws {
        var (cluster, request) = try registered()
        request.currentMetadataOffset = request.brokerEpoch - 1
        let early = cluster.commit(cluster.machine.brokerHeartbeat(request))
        #expect(early.isFenced && !early.isCaughtUp && !cluster.image.isActive(node))
        request.currentMetadataOffset = request.brokerEpoch
        let answer = cluster.commit(cluster.machine.brokerHeartbeat(request))
        #expect(!answer.isFenced && answer.isCaughtUp && cluster.image.isActive(node))
        #expect(cluster.machine.brokerHeartbeat(request).records.isEmpty)
    }

    @Test("a broker that wants to stop leads nothing when it may")
    func stopping() throws {
        var (cluster, request) = try registered()
        request.currentMetadataOffset = request.brokerEpoch
        cluster.commit(cluster.machine.brokerHeartbeat(request))
        cluster.create(Scenario.topic("t", partitions: 6))
        request.wantShutDown = true
        let answer = cluster.commit(cluster.machine.brokerHeartbeat(request))
        #expect(answer.shouldShutDown && answer.isFenced && !cluster.image.isActive(node))
        let topic = try #require(cluster.image.topic(named: "t"))
        #expect(topic.partitions.allSatisfy { $0.leader != node })
    }

    @Test("a heartbeat of an earlier life, or of nobody, is stale")
    func stale() throws {
        let (cluster, request) = try registered()
        var (earlier, unknown) = (request, request)
        earlier.brokerEpoch -= 1
        unknown.brokerId = 9
        for wrong in [earlier, unknown] {
            let decision = cluster.machine.brokerHeartbeat(wrong)
            #expect(decision.response.errorCode == ErrorCode.staleBrokerEpoch.rawValue)
            #expect(decision.records.isEmpty)
        }
    }

    @Test("a second process under the id of a broker that lives is refused, its successor is not")
    func succession() throws {
        var (cluster, heartbeat) = try registered()
        heartbeat.currentMetadataOffset = heartbeat.brokerEpoch
        cluster.commit(cluster.machine.brokerHeartbeat(heartbeat))
        let living = DecisionContext(
            random: cluster.random, nextOffset: Offset(Int64(cluster.log.count)),
            isLiving: { _ in true })
        var other = Scenario.registration(broker: 7, incarnation: 2)
        let own = try #require(cluster.image.broker(node)).directories
        other.logDirs = own
        #expect(cluster.machine.registerBroker(other, living).response.errorCode == 0)
        other.logDirs = [UUID128(high: 5, low: 5)]
        #expect(
            cluster.machine.registerBroker(other, living).response.errorCode
                == ErrorCode.duplicateBrokerRegistration.rawValue)
        #expect(cluster.machine.registerBroker(other, cluster.context).response.errorCode == 0)
        // Its process ended, which was found out before its session was over.
        let epoch = BrokerEpoch(heartbeat.brokerEpoch)
        cluster.commit(try cluster.machine.fenceBroker(node, epoch: epoch))
        #expect(cluster.machine.registerBroker(other, living).response.errorCode == 0)
    }

    @Test("a session ends when nothing was heard for its time")
    func sessions() {
        var sessions = BrokerSessions(timeout: 9000)
        let start = MonotonicTime(nanoseconds: 0)
        sessions.renew(BrokerID(1), at: start)
        sessions.renew(BrokerID(2), at: start.adding(milliseconds: 500))
        #expect(sessions.deadline == start.adding(milliseconds: 9000))
        let end = start.adding(milliseconds: 9000)
        #expect(!sessions.isLiving(BrokerID(1), at: end) && sessions.isLiving(BrokerID(2), at: end))
        #expect(sessions.takeExpired(at: end) == [BrokerID(1)])
        #expect(sessions.takeExpired(at: end).isEmpty)
        #expect(sessions.deadline == start.adding(milliseconds: 9500))
    }

    @Test(
        "a new controller counts the silence of the last one, and leaves everybody time to be heard",
        arguments: [(2000, 7000), (0, 9000), (-1, 9000), (60_000, 4500)] as [(Int64, Int64)])
    func inheritedSessions(silence: Int64, rest: Int64) {
        var sessions = BrokerSessions(timeout: 9000)
        let now = MonotonicTime(nanoseconds: 1 << 50)
        let heard = now.adding(milliseconds: -silence)
        sessions.begin([BrokerID(1), BrokerID(2)], heard: (BrokerID(1), heard), at: now)
        #expect(sessions.deadline == now.adding(milliseconds: rest))
        #expect(sessions.isLiving(BrokerID(2), at: now.adding(milliseconds: 8999)))
    }
}
