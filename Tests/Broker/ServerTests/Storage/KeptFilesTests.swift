import ApusLogEngine
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusServer
@testable import ApusSettings
@testable import apus

@Suite("A broker keeps the files that it cannot judge")
struct KeptFilesTests {
    private let files = PosixFileSystem()

    @Test("a damaged journal makes the cluster unhealthy until it is removed")
    func damagedJournal() async throws {
        let cluster = try ClusterFixture(of: 1)
        try cluster.start([1])
        cluster.stop(1)
        let data = cluster.directory + "/1"
        try files.remove(data + "/" + LogDirectory.markerName)
        try files.createDirectory(data + "/" + JournalFile.directoryName)
        let garbage = Bytes([UInt8](repeating: 7, count: 10_000))
        try files.open(JournalFile.path(in: data), .replace).write(garbage, at: 0)
        try cluster.start([1])
        let kept = try #require(try KeptJournal.list(in: data, files).first).path
        let port = try #require(cluster.nodes[1]).listeners[0].port
        let (code, output, _) = await cluster.run(["cluster"], at: port)
        #expect(code == .failed && output.contains(kept), "\(output)")
        removeTree(kept)
        try await eventually { await cluster.run(["cluster"], at: port).code == .success }
    }

    @Test("a new log does not replace records that were put in its place while the broker ran")
    func directoryInTheWay() throws {
        let fixture = try BrokerFixture()
        let segment = fixture.directory + "/data/t-0/00000000000000000000.log"
        try files.createDirectory(fixture.directory + "/data/t-0")
        let records = try batch(["restored"])
        try files.open(segment, .replace).write(records, at: 0)
        let client = try fixture.connect()
        try client.createTopic("t")
        let troubles = try client.call(DescribeLogDirsRequest()).troubles
        #expect(troubles.map { $0.name.contains("/data/t-0") } == [true])
        #expect(try files.readAll(segment, limit: 4096) == records)
    }

    @Test("a user's folder in a log directory is not adopted by the topic of its name")
    func foreignFolder() throws {
        let fixture = try BrokerFixture()
        let folder = fixture.directory + "/data/t-0"
        try fixture.restart { _ in
            try files.createDirectory(folder)
            _ = try files.open(folder + "/upload.tmp", .replace)
        }
        let client = try fixture.connect()
        try client.createTopic("t")
        let troubles = try client.call(DescribeLogDirsRequest()).troubles
        #expect(troubles.map { $0.name.contains("not a log's") } == [true])
        #expect(try files.list(folder) == ["upload.tmp"])
    }

    @Test("an unfinished copy is kept if the only replica's directory is missing")
    func copyOfMissingLog() throws {
        let fixture = try BrokerFixture()
        let (first, second) = (fixture.directory + "/data", fixture.directory + "/second")
        try fixture.restart(with: ["log.dirs=\(first),\(second)", "cordoned.log.dirs=\(first)"])
        let client = try fixture.connect()
        try client.createTopic("t")
        #expect(try client.produce("t", batch(["copied"])).errorCode == 0)
        let copy = first + "/t-0." + String(repeating: "a", count: 32)
        try fixture.restart(with: ["log.dirs=\(first)"]) { _ in
            try files.rename(second + "/t-0", to: copy + "-future")
        }
        #expect(try files.attributes(copy + "-stray/00000000000000000000.log")?.size ?? 0 > 0)
    }

    @Test(
        "the log of another broker's replica is deleted, unless it is newer than the metadata",
        arguments: [0, 9] as [Int32])
    func movedLog(epoch: Int32) throws {
        let cluster = try ClusterFixture(of: 2)
        try cluster.start([1, 2])
        try cluster.connect(to: 1).createTopic("t")
        try eventually { try cluster.connect(to: 1).partitions(of: "t").count == 1 }
        var metadata = MetadataRequest()
        metadata.topics = nil
        let topic = try #require(try cluster.connect(to: 1).call(metadata).topics.first)
        let other = cluster.directory + "/\(3 - topic.partitions[0].replicaNodes[0])"
        cluster.stopAll()
        let directory = try LogDirectory.open(other, world: .posix(log: CollectedLog()))
        let log = try directory.createLog(
            TopicPartition(topic: "t", partition: PartitionIndex(0)), topicID: topic.topicId,
            configuration: LogConfiguration())
        try log.append(try batch(["newer"]), leaderEpoch: LeaderEpoch(epoch), now: Timestamp(1))
        try directory.close()
        try cluster.start([1, 2])
        cluster.stopAll()
        #expect(try files.list(other).contains("t-0") == (epoch > 0))
    }
}
