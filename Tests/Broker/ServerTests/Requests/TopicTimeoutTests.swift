import ApusCoordination
import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Synchronization
import Testing

@testable import ApusServer

@Suite("The timeout of a request that creates many logs")
struct TopicTimeoutTests {
    private func creation(of name: String) -> CreateTopicsRequest {
        .with {
            $0.timeoutMs = 1000
            $0.topics = [
                .with { ($0.name, $0.numPartitions, $0.replicationFactor) = (name, 65, 1) }
            ]
        }
    }

    @Test("ends a client's wait for the logs, but not the node's own")
    func ownRequest() throws {
        let lane = HeldLane(.maintenance)
        let fixture = try BrokerFixture(background: lane)
        defer { lane.release() }
        let client = try fixture.connect()
        let codes = Mutex<[Int16?]>([])
        fixture.broker.member.channel.ask(creation(of: "own")) { result in
            codes.withLock { $0.append(try? result.get().topics.first?.errorCode) }
        }
        // This request is the later one, so its timeout ends later too.
        #expect(try client.call(creation(of: "other")).topics.map(\.errorCode) == [0])
        #expect(codes.withLock { $0.isEmpty })
        lane.release()
        try eventually { codes.withLock { !$0.isEmpty } }
        #expect(codes.withLock { $0 } == [0])
        #expect(try client.produce("own", batch(["first"])).errorCode == 0)
        try eventually { try client.produce("other", batch(["first"])).errorCode == 0 }
    }
}
