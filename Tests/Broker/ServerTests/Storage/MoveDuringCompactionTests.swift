import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@Suite("A replica moves to another directory during compaction")
struct MoveDuringCompactionTests {
    @Test("tombstones begin to expire only after it has moved")
    func tombstones() throws {
        let background = SteppedLane(.cleaning)
        defer { background.close() }
        let fixture = try BrokerFixture(["log.cleaner.enable=false"], background: background)
        let directories = ["data", "second"].map { "\(fixture.directory)/\($0)" }
        try fixture.restart(with: [
            "log.dirs=\(directories.joined(separator: ","))", "log.cleaner.backoff.ms=500",
            "log.cleaner.enable=true",
        ])
        let client = try fixture.connect()
        try client.createTopic(
            "t", settings: [("cleanup.policy", "compact"), ("internal.segment.bytes", "400")])
        var tombstone = RecordBatchBuilder()
        tombstone.append(timestamp: PosixClock().wall(), key: Bytes("gone"), value: nil)
        #expect(try client.produce("t", tombstone.build()).errorCode == 0)
        func fillSegments() throws {
            for number in 0..<20 {
                #expect(try client.produce("t", batch(["v\(number)"])).errorCode == 0)
            }
        }
        try fillSegments()
        func horizon() throws -> Timestamp? {
            let response = try client.call(fetchRequest("t", from: 0), version: 12)
            guard case .bytes(let bytes)? = response.responses[0].partitions[0].records else {
                throw FixtureError("no records")
            }
            var batches = RecordBatches(bytes)
            return try #require(try batches.next()).header.deleteHorizon
        }

        // No other round is submitted until this one has run, so the next job is the move.
        let round = try background.next()
        let target = try #require(
            try directories.first { try PosixFileSystem().attributes($0 + "/t-0") == nil })
        var topic = AlterReplicaLogDirsRequest.AlterReplicaLogDirTopic()
        (topic.name, topic.partitions) = ("t", [0])
        var request = AlterReplicaLogDirsRequest()
        request.dirs = [AlterReplicaLogDirsRequest.AlterReplicaLogDir()]
        (request.dirs[0].path, request.dirs[0].topics) = (target, [topic])
        #expect(try client.call(request).results[0].partitions[0].errorCode == 0)
        let move = try background.next()

        round()
        #expect(try !client.values("t", from: 0).contains("v0"))
        #expect(try horizon() == nil)
        move()
        try eventually { fixture.log.all.contains { $0.contains("t-0 has moved") } }
        try #require(try PosixFileSystem().attributes(target + "/t-0") != nil)
        // The compacted copy may fit the active segment, which is never cleaned.
        try fillSegments()
        try background.next()()
        #expect(try horizon() != nil)
    }
}
