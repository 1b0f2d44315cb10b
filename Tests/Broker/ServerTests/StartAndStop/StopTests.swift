import ApusPrimitives
import ApusWireProtocol
import Testing

@Suite("A broker that stops")
struct StopTests {
    @Test("answers a long poll at once, with what there is")
    func longPoll() throws {
        let fixture = try BrokerFixture()
        let consumer = try fixture.connect()
        let other = try fixture.connect()
        // Of two loops the third connection has the first one's.
        let neighbour = try fixture.connect()
        try other.createTopic("t")
        let waiting = try consumer.send(fetchRequest("t", from: 0, maxWaitMs: 600_000), version: 12)
        // When the loop has had two more turns, the fetch is parked.
        for _ in 0..<2 { _ = try neighbour.call(ApiVersionsRequest(), version: 2) }
        #expect(!consumer.hasAnswer)
        try fixture.restart()
        let answer = try consumer.receive(FetchRequest.self, version: 12, correlation: waiting)
        #expect(answer.responses[0].partitions[0].errorCode == 0)
        #expect(answer.responses[0].partitions[0].records?.count == 0)
    }
}
