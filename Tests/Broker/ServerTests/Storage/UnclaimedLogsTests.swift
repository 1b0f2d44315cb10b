import ApusPrimitives
import ApusTestDoubles
import ApusTestSupport
import ApusWireProtocol
import Testing

@Suite("Logs that no topic has, or has no more")
struct UnclaimedLogsTests {
    private let files = PosixFileSystem()

    private func startOffset(_ topic: String, _ client: TestClient) throws -> Int64 {
        var part = ListOffsetsRequest.ListOffsetsPartition()
        part.timestamp = -2
        var entry = ListOffsetsRequest.ListOffsetsTopic()
        entry.name = topic
        entry.partitions = [part]
        var request = ListOffsetsRequest()
        request.topics = [entry]
        return try client.call(request).topics[0].partitions[0].offset
    }

    /// Returns when both event loops have taken up all that was sent before.
    private func awaitLoops(of fixture: BrokerFixture) throws {
        for _ in 0..<2 {
            let probe = try fixture.connect()
            // What came before the first answer is taken up before the second, at the latest.
            for _ in 0..<2 { _ = try probe.call(ApiVersionsRequest(), version: 0) }
        }
    }

    @Test("retention takes nothing from a log that no topic claims")
    func retention() throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        for name in ["claimed", "stray"] {
            try client.createTopic(name)
            let old = try batch(["old"], timestamp: Timestamp(1000))
            #expect(try client.produce(name, old).errorCode == 0)
        }
        // As after a metadata log was restored from before the topic was made.
        let settings = ["log.retention.ms=1000", "log.retention.check.interval.ms=1"]
        try fixture.restart(with: settings) { data in
            let file = try files.open("\(data)/stray-0/partition.metadata", .replace)
            try file.write(Bytes("version: 0\ntopic_id: AAAAAAAAAAAAAAAAAAAAEQ"), at: 0)
            try files.rename("\(data)/stray-0", to: "\(data)/unknown-0")
        }
        let log = "\(fixture.directory)/data/unknown-0/00000000000000000000.log"
        let size = try #require(try files.attributes(log)).size
        #expect(size > 0)
        let again = try fixture.connect()
        // By then the other log had its turn, too.
        for _ in 0..<2 {
            #expect(
                try again.produce("claimed", batch(["x"], timestamp: Timestamp(1000))).errorCode
                    == 0)
            let end = try again.produce("claimed", batch(["x"], timestamp: Timestamp(1000)))
                .baseOffset
            try eventually { try startOffset("claimed", again) > end }
        }
        #expect(try files.attributes(log)?.size == size)
        #expect(
            fixture.log.all.contains { $0.contains("unknown-0") && $0.contains("left as it is") })
    }

    @Test("a topic deleted and recreated in one round of the controller leaves no old partition")
    func sameRound() throws {
        let disk = HeldDisk(holding: "__cluster_metadata-0")
        let fixture = try BrokerFixture(files: FaultyFileSystem(disk))
        // One each, as the system may hold back a second small request of a connection.
        let (busy, client, other) = (
            try fixture.connect(), try fixture.connect(), try fixture.connect()
        )
        try client.createTopic("t", partitions: 3)
        #expect(try client.produce("t", batch(["old"])).errorCode == 0)

        disk.hold()
        var topic = CreateTopicsRequest.CreatableTopic()
        (topic.name, topic.numPartitions, topic.replicationFactor) = ("first", 1, 1)
        var first = CreateTopicsRequest()
        first.topics = [topic]
        let waiting = try busy.send(first, version: 7)
        disk.waitUntilReached()
        // Both come while the controller waits for the disk, and are decided together.
        var deletion = DeleteTopicsRequest()
        deletion.topicNames = ["t"]
        let deleted = try client.send(deletion, version: 5)
        try awaitLoops(of: fixture)
        var creation = first
        creation.topics[0].name = "t"
        let made = try other.send(creation, version: 7)
        try awaitLoops(of: fixture)
        disk.release()
        #expect(
            try busy.receive(CreateTopicsRequest.self, version: 7, correlation: waiting)
                .topics[0].errorCode == 0)
        #expect(
            try client.receive(DeleteTopicsRequest.self, version: 5, correlation: deleted)
                .responses[0].errorCode == 0)
        #expect(
            try other.receive(CreateTopicsRequest.self, version: 7, correlation: made)
                .topics[0].errorCode == 0)
        let left = try files.list("\(fixture.directory)/data").filter {
            $0.hasPrefix("t-") && !$0.hasSuffix("-delete")
        }
        #expect(left == ["t-0"])
        #expect(try client.values("t", from: 0) == [])
    }
}
