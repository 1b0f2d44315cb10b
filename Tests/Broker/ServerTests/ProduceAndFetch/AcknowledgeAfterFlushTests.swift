import ApusPrimitives
import ApusTestDoubles
import ApusTestSupport
import ApusWireProtocol
import Synchronization
import Testing

@Suite("Acknowledgement after the flush")
struct AcknowledgeAfterFlushTests {
    private static let mode = [("acknowledge.after.flush", "true")]

    /// Sends a record whose sync then stands still. Returns the request's correlation.
    private func stall(
        _ disk: HeldDisk, _ writer: TestClient, acks: Int16 = -1
    ) throws -> Int32 {
        disk.hold()
        let sent = try writer.send(
            produceRequest("slow", batch(["first"]), acks: acks), version: 9)
        disk.waitUntilReached()
        return sent
    }

    @Test(
        "the answer waits for the sync and holds nobody else up",
        arguments: [mode, [("flush.messages", "1")]], [Int16(1), -1])
    func answerWaits(settings: [(String, String)], acks: Int16) throws {
        let disk = HeldDisk(holding: "slow-0")
        let fixture = try BrokerFixture(["num.network.threads=1"], files: FaultyFileSystem(disk))
        let (writer, other) = (try fixture.connect(), try fixture.connect())
        try other.createTopic("slow", settings: settings)
        try other.createTopic("quick")
        let sent = try stall(disk, writer, acks: acks)
        #expect(try other.produce("quick", batch(["b"])).errorCode == 0)
        #expect(!writer.hasAnswer)
        disk.release()
        let answer = try writer.receive(ProduceRequest.self, version: 9, correlation: sent)
        #expect(answer.responses[0].partitionResponses[0].errorCode == 0)
        #expect(answer.responses[0].partitionResponses[0].baseOffset == 0)
    }

    @Test("requests that come while a sync runs share the next one")
    func sharedSync() throws {
        let disk = HeldDisk(holding: "slow-0")
        let fixture = try BrokerFixture(files: FaultyFileSystem(disk))
        let other = try fixture.connect()
        try other.createTopic("slow", settings: Self.mode)
        let writers = try (0..<6).map { _ in try fixture.connect() }
        _ = try stall(disk, writers[0])
        let before = disk.syncs.load(ordering: .relaxed)
        for writer in writers.dropFirst() {
            try writer.send(produceRequest("slow", batch(["more"])), version: 9)
        }
        // They are in the log, but no consumer sees them.
        let replica = ListOffsetsRequest.debuggingReplicaID
        try eventually { try other.offset("slow", at: -1, asReplica: replica) == writers.count }
        #expect(try other.offset("slow", at: -1) == 0)
        #expect(writers.allSatisfy { !$0.hasAnswer })
        disk.release()
        for writer in writers {
            let answer = try writer.receive(ProduceRequest.self, version: 9, correlation: 1)
            #expect(answer.responses[0].partitionResponses[0].errorCode == 0)
        }
        #expect(disk.syncs.load(ordering: .relaxed) == before + 1)
    }

    @Test("a thousand small requests of one connection share a sync")
    func deepPipeline() throws {
        let disk = HeldDisk(holding: "slow-0")
        let fixture = try BrokerFixture(files: FaultyFileSystem(disk))
        let (writer, other) = (try fixture.connect(), try fixture.connect())
        try other.createTopic("slow", settings: Self.mode)
        _ = try stall(disk, writer)
        defer { disk.release() }
        for _ in 0..<1000 { try writer.send(produceRequest("slow", batch(["more"])), version: 9) }
        let replica = ListOffsetsRequest.debuggingReplicaID
        try eventually { try other.offset("slow", at: -1, asReplica: replica) == 1001 }
        #expect(!writer.hasAnswer)
    }

    @Test("a failed sync is answered with an error, and so is everything after it")
    func failedSync() throws {
        let disk = HeldDisk(holding: "slow-0")
        let fixture = try BrokerFixture(files: FaultyFileSystem(disk))
        let client = try fixture.connect()
        try client.createTopic("slow", settings: Self.mode)
        #expect(try client.produce("slow", batch(["a"])).errorCode == 0)
        disk.fail()
        #expect(try client.produce("slow", batch(["b"])).errorCode == 56)
        #expect(try client.produce("slow", batch(["c"])).errorCode == 56)
    }

    @Test(
        "records that are not on disk in the request's time end it with REQUEST_TIMED_OUT",
        arguments: [Int16(1), -1])
    func timeout(acks: Int16) throws {
        let disk = HeldDisk(holding: "slow-0")
        let fixture = try BrokerFixture(files: FaultyFileSystem(disk))
        let (writer, other) = (try fixture.connect(), try fixture.connect())
        try other.createTopic("slow", settings: Self.mode)
        try other.createTopic("quick")
        var request = produceRequest("slow", try batch(["first"]), acks: acks)
        request.topicData += produceRequest("quick", try batch(["b"])).topicData
        request.timeoutMs = 50
        disk.hold()
        let sent = try writer.send(request, version: 9)
        disk.waitUntilReached()
        let answer = Result {
            try writer.receive(ProduceRequest.self, version: 9, correlation: sent)
        }
        disk.release()
        let codes = try answer.get().responses.map { $0.partitionResponses[0].errorCode }
        #expect(codes == [ErrorCode.requestTimedOut.rawValue, 0])
        // The late sync answers nobody a second time.
        #expect(try writer.produce("slow", batch(["second"])).baseOffset == 1)
    }

    @Test("without the setting nothing waits for a disk")
    func asKafka() throws {
        let disk = HeldDisk(holding: "plain-0")
        let fixture = try BrokerFixture(files: FaultyFileSystem(disk))
        let client = try fixture.connect()
        try client.createTopic("plain")
        #expect(try client.produce("plain", batch(["a"])).errorCode == 0)
        #expect(disk.syncs.load(ordering: .relaxed) == 0)
    }
}
