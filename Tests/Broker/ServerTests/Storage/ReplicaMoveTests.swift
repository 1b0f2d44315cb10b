import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusReplication
@testable import ApusServer
@testable import ApusSettings

@Suite("Replicas move between log directories (KIP-113)") struct ReplicaMoveTests {
    private let fixture: BrokerFixture
    private let directories: [String]

    init() throws {
        let fixture = try BrokerFixture()
        let directories = ["data", "second"].map { "\(fixture.directory)/\($0)" }
        try fixture.restart(with: ["log.dirs=\(directories.joined(separator: ","))"])
        (self.fixture, self.directories) = (fixture, directories)
    }

    private func move(
        _ topic: String, to path: String, _ client: TestClient
    ) throws -> ErrorCode? {
        var entry = AlterReplicaLogDirsRequest.AlterReplicaLogDirTopic()
        (entry.name, entry.partitions) = (topic, [0])
        var directory = AlterReplicaLogDirsRequest.AlterReplicaLogDir()
        (directory.path, directory.topics) = (path, [entry])
        var request = AlterReplicaLogDirsRequest()
        request.dirs = [directory]
        let result = try client.call(request).results.first?.partitions.first
        return result.flatMap { ErrorCode(rawValue: $0.errorCode) }
    }

    /// The directories that a topic's partition is in.
    private func homes(of topic: String, _ client: TestClient) throws -> [String] {
        var request = DescribeLogDirsRequest()
        request.topics = nil
        return try client.call(request).results.filter { directory in
            directory.topics.contains { $0.name == topic }
        }.map(\.logDir)
    }

    @Test("the copy keeps the times at which its records arrived")
    func arrival() throws {
        let client = try fixture.connect()
        try client.createTopic("t")
        #expect(try client.produce("t", batch(["a"])).errorCode == 0)
        let home = try #require(try homes(of: "t", client).first)
        let other = try #require(directories.first { $0 != home })
        let arrival = SegmentTimes.daysAgo(3)
        try SegmentTimes(of: "t", in: home).set(to: arrival)
        #expect(try move("t", to: other, client) == .noError)
        try eventually { try homes(of: "t", client) == [other] }
        #expect(try SegmentTimes(of: "t", in: other).all == [arrival])
    }

    @Test("nothing moves to a cordoned directory")
    func cordoned() throws {
        try fixture.restart(with: [
            "log.dirs=\(directories.joined(separator: ","))", "cordoned.log.dirs=\(directories[1])",
        ])
        let client = try fixture.connect()
        try client.createTopic("t")
        #expect(try move("t", to: directories[1], client) == .invalidReplicaAssignment)
    }

    @Test(
        "a topic in use goes to the other directory with all it has, and is there after a restart")
    func inUse() throws {
        let client = try fixture.connect()
        try client.createTopic("t", settings: [("internal.segment.bytes", "2000")])
        let producer = RecordBatchBuilder.Producer(
            id: ProducerID(5), epoch: ProducerEpoch(0), baseSequence: 0)
        #expect(try client.produce("t", batch(["first"], producer: producer)).errorCode == 0)
        var expected = ["first"]
        let home = try #require(try homes(of: "t", client).first)
        let other = try #require(directories.first { $0 != home })
        for round in 0..<200 {
            if round == 100 { #expect(try move("t", to: other, client) == .noError) }
            // For a moment it is led by nobody.
            try eventually { try client.produce("t", batch(["\(round)"])).errorCode == 0 }
            expected.append("\(round)")
        }
        try eventually { try homes(of: "t", client) == [other] }
        // It may have gone there after the last record: once more it is led by nobody for a moment.
        try eventually { try client.offset("t", at: -2) == 0 }
        #expect(try client.allValues("t") == expected)
        // What producers have sent is still known.
        let again = try client.produce("t", batch(["first"], producer: producer))
        #expect(again.errorCode == 0 && again.baseOffset == 0)
        try fixture.restart()
        let after = try fixture.connect()
        #expect(try homes(of: "t", after) == [other])
        #expect(try after.allValues("t") == expected)
        #expect(try after.produce("t", batch(["last"])).baseOffset == Int64(expected.count))
    }

    @Test("a negative rate is no limit", arguments: [-1, Int64.min])
    func negativeRate(rate: Int64) throws {
        try fixture.restart(with: [
            "log.dirs=\(directories.joined(separator: ","))",
            "replica.alter.log.dirs.io.max.bytes.per.second=\(rate)",
        ])
        let client = try fixture.connect()
        try client.createTopic("t")
        let value = String(repeating: "a", count: 700_000)
        for _ in 0..<3 { #expect(try client.produce("t", batch([value])).errorCode == 0) }
        let home = try #require(try homes(of: "t", client).first)
        let other = try #require(directories.first { $0 != home })
        #expect(try move("t", to: other, client) == .noError)
        try eventually { try homes(of: "t", client) == [other] }
    }

    @Test("a throttled move waits, goes on after a restart, and ends when the throttle is lifted")
    func throttledAcrossRestart() throws {
        let own = ["log.dirs=\(directories.joined(separator: ","))"]
        let slow = own + ["replica.alter.log.dirs.io.max.bytes.per.second=1"]
        try fixture.restart(with: slow)
        var client = try fixture.connect()
        try client.createTopic("t")
        let values = ["a", "b"].map { String(repeating: $0, count: 50_000) }
        for value in values { #expect(try client.produce("t", batch([value])).errorCode == 0) }
        let home = try #require(try homes(of: "t", client).first)
        let other = try #require(directories.first { $0 != home })
        #expect(try move("t", to: other, client) == .noError)
        try fixture.restart(with: slow)
        client = try fixture.connect()
        // The copy has begun again, and waits after its first batch.
        try eventually { try homes(of: "t", client).count == 2 }
        try fixture.restart(with: own)
        client = try fixture.connect()
        try eventually { try homes(of: "t", client) == [other] }
        try eventually { try client.offset("t", at: -2) == 0 }
        #expect(try client.allValues("t") == values)
        let list = "\(directories[0])/__cluster_metadata-0/apus-replica-moves"
        try eventually { try PosixFileSystem().attributes(list) == nil }
    }

    @Test("a throttled move goes on when the records that it has yet to copy are deleted")
    func overtaken() throws {
        let client = try fixture.connect()
        try client.createTopic("t")
        let rate = "replica.alter.log.dirs.io.max.bytes.per.second"
        // Too large for one read.
        let values = ["a", "b", "c", "d", "e"].map { String(repeating: $0, count: 700_000) }
        for value in values { #expect(try client.produce("t", batch([value])).errorCode == 0) }
        let home = try #require(try homes(of: "t", client).first)
        let other = try #require(directories.first { $0 != home })
        #expect(try client.alter((4, ""), [(rate, "1")]).code == .noError)
        try eventually { fixture.broker.view.now.settings.replicas.moveBytesPerSecond == 1 }
        #expect(try move("t", to: other, client) == .noError)
        try eventually { try copiedBytes(client) > 0 }
        try deleteRecords(before: 4, client)
        #expect(try client.alter((4, ""), [(rate, "1000000000")]).code == .noError)
        try eventually { try homes(of: "t", client) == [other] }
        try eventually { try client.offset("t", at: -2) == 4 }
        try eventually { try client.produce("t", batch(["f"])).baseOffset == 5 }
    }

    private func copiedBytes(_ client: TestClient) throws -> Int64 {
        var request = DescribeLogDirsRequest()
        request.topics = nil
        let replicas = try client.call(request).results.flatMap(\.topics).flatMap(\.partitions)
        return replicas.first(where: \.isFutureKey)?.partitionSize ?? 0
    }

    private func deleteRecords(before offset: Int64, _ client: TestClient) throws {
        var partition = DeleteRecordsRequest.DeleteRecordsPartition()
        partition.offset = offset
        var topic = DeleteRecordsRequest.DeleteRecordsTopic()
        (topic.name, topic.partitions) = ("t", [partition])
        var deletion = DeleteRecordsRequest()
        (deletion.topics, deletion.timeoutMs) = ([topic], HangDeadline.requestMilliseconds)
        #expect(try client.call(deletion).topics[0].partitions[0].lowWatermark == offset)
    }

    @Test("a log without its first records goes on at its place")
    func deletedRecords() throws {
        let client = try fixture.connect()
        try client.createTopic("t")
        for value in ["a", "b", "c"] {
            #expect(try client.produce("t", batch([value])).errorCode == 0)
        }
        try deleteRecords(before: 3, client)
        let home = try #require(try homes(of: "t", client).first)
        let other = try #require(directories.first { $0 != home })
        #expect(try move("t", to: other, client) == .noError)
        try eventually { try homes(of: "t", client) == [other] }
        try eventually { try client.produce("t", batch(["d"])).baseOffset == 3 }
        #expect(try client.offset("t", at: -2) == 3)
    }

    @Test("a log whose first records were compacted away keeps its start offset")
    func compactedRecords() throws {
        try fixture.restart(with: [
            "log.dirs=\(directories.joined(separator: ","))", "log.cleaner.backoff.ms=10",
        ])
        let client = try fixture.connect()
        try client.createTopic(
            "t", settings: [("cleanup.policy", "compact"), ("internal.segment.bytes", "400")])
        for number in 0..<20 {
            #expect(try client.produce("t", batch(["v\(number)"])).errorCode == 0)
        }
        try eventually { try !client.values("t", from: 0).contains("v0") }
        let home = try #require(try homes(of: "t", client).first)
        let other = try #require(directories.first { $0 != home })
        #expect(try move("t", to: other, client) == .noError)
        try eventually { fixture.log.all.contains { $0.contains("t-0 has moved") } }
        #expect(try client.offset("t", at: -2) == 0)
    }

    @Test("what cannot be moved says why")
    func refusals() throws {
        let client = try fixture.connect()
        try client.createTopic("t")
        #expect(try move("t", to: "/nowhere", client) == .logDirNotFound)
        #expect(try move("u", to: directories[0], client) == .replicaNotAvailable)
        let home = try #require(try homes(of: "t", client).first)
        #expect(try move("t", to: home, client) == .noError)
        #expect(try homes(of: "t", client) == [home])
    }
}
