import ApusWireProtocol
import Testing

@Suite("min.insync.replicas asks for no more replicas than a topic has")
struct MinimumInSyncTests {
    @Test("acks=all is taken by a topic of one replica")
    func produce() throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        try client.createTopic("t", settings: [("min.insync.replicas", "2")])
        #expect(try client.produce("t", batch(["x"])).errorCode == 0)
    }

    @Test("set for the whole broker it leaves consumer groups at work")
    func groups() throws {
        let fixture = try BrokerFixture(["min.insync.replicas=2"])
        let client = try fixture.connect()
        try client.createTopic("t")
        try client.commit("g", "t", [(0, 1)])
    }
}
