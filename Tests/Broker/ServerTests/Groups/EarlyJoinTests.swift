import ApusGroupsAndTransactions
import ApusMetadata
import ApusNetworking
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Synchronization
import Testing

@testable import ApusRequests

@Suite("Joins that arrive while their coordinator loads")
struct EarlyJoinTests {
    @Test("keep their order, and leave the loops if one of them is large", arguments: [1, 128])
    func duringLoad(topicCount: Int) throws {
        let lane = SteppedLane(.loading)
        let broker = try BrokerParts(background: lane, clock: MovableClock(isFrozen: true))
        let loop = broker.node.network.loops[0]
        try broker.create("__consumer_offsets")
        let steps = Mutex<[String]>([])
        for (member, count) in [("a", 1), ("b", topicCount)] {
            let request = ConsumerGroupHeartbeatRequest.with {
                ($0.groupId, $0.memberId, $0.rebalanceTimeoutMs) = ("g", member, 60_000)
                ($0.subscribedTopicNames, $0.topicPartitions) = ((0..<count).map { "t\($0)" }, [])
            }
            broker.coordinators.groups.submit(
                "g", version: 1, client: ShardClient(id: member, host: "/127.0.0.1")
            ) { shard, call in
                steps.withLock { $0.append("\(member) on the loop: \(loop.isCurrent)") }
                return shard.consumerGroupHeartbeat(request, call, access: nil)
            } isLong: {
                $0.mayTakeLong(request)
            } answer: { (_: Result<ConsumerGroupHeartbeatResponse, Refusal>) in
            }
        }
        try eventually {
            lane.runWaiting()
            return steps.withLock { $0.count } == 2
        }
        #expect(
            steps.withLock { $0 } == ["a", "b"].map { "\($0) on the loop: \(topicCount == 1)" })
        _ = broker.node.network.wait { broker.coordinators.stop($0) }
    }
}
