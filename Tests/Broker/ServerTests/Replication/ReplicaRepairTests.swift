import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

extension ClusterFixture {
    /// Makes a topic with a replica on each of three nodes, and records that all of them have. Returns its
    /// leader.
    func fill(
        _ topic: String, _ values: [String], settings: [(String, String)] = []
    ) throws -> Int {
        let client = try connect(to: 1)
        try client.createTopic(topic, replicas: 3, settings: settings)
        var leader = 0
        try eventually {
            leader = Int(try client.partitions(of: topic).first?.leaderId ?? -1)
            return leader > 0
        }
        let producer = try connect(to: leader)
        for value in values {
            try eventually { try producer.produce(topic, batch([value])).errorCode == 0 }
        }
        return leader
    }

    /// The first segment of partition 0 as it lies on a node's disk.
    func segment(of topic: String, on node: Int) -> String {
        "\(directory)/\(node)/\(topic)-0/00000000000000000000.log"
    }

    func content(of topic: String, on node: Int) throws -> Bytes {
        try PosixFileSystem().readAll(segment(of: topic, on: node), limit: 1 << 24)
    }

    func flipBit(at position: Int, of topic: String, on node: Int) throws {
        let file = try PosixFileSystem().open(segment(of: topic, on: node), .readWrite)
        try file.write(Bytes([file.read(count: 1, at: position)[0] ^ 1]), at: position)
    }
}

extension TestClient {
    /// As `values`, through all segments of a log that begins at 0.
    func allValues(_ topic: String) throws -> [String] {
        var all: [String] = []
        while case let more = try values(topic, from: Int64(all.count)), !more.isEmpty {
            all += more
        }
        return all
    }
}

@Suite("Damaged records come back from other replicas", .serialized)
struct ReplicaRepairTests {
    private static let values = (0..<12).map { "value \($0)" }

    @Test("closed segments are read again and written anew, on the leader and on a follower")
    func closedSegments() throws {
        let cluster = try ClusterFixture(of: 3, ["log.check.interval.ms=200"])
        try cluster.start([1, 2, 3])
        let leader = try cluster.fill(
            "t", Self.values, settings: [("internal.segment.bytes", "300")])
        let follower = leader % 3 + 1
        let sound = try cluster.content(of: "t", on: leader)
        #expect(try cluster.content(of: "t", on: follower) == sound)
        // A record on the one, a batch's length on the other.
        try cluster.flipBit(at: 75, of: "t", on: leader)
        try cluster.flipBit(at: 10, of: "t", on: follower)
        try eventually {
            try cluster.content(of: "t", on: leader) == sound
                && cluster.content(of: "t", on: follower) == sound
        }
        try eventually { cluster.log.all.contains { $0.contains("were repaired from broker") } }
        try eventually { try cluster.connect(to: leader).allValues("t") == Self.values }
    }

    @Test("who asks twice for the same records gets them whole soon, wherever they lie")
    func askedTwice() throws {
        let cluster = try ClusterFixture(of: 3, ["log.check.interval.ms=-1"])
        try cluster.start([1, 2, 3])
        let leader = try cluster.fill("t", Self.values)
        try cluster.flipBit(at: 75, of: "t", on: leader)
        let client = try cluster.connect(to: leader)
        try eventually { (try? client.values("t", from: 0)) == Self.values }
    }

    @Test("a flipped base offset or leader epoch is repaired, not copied", arguments: [5, 12])
    func unsummedField(position: Int) throws {
        let cluster = try ClusterFixture(of: 3, ["log.check.interval.ms=-1"])
        try cluster.start([1, 2, 3])
        let leader = try cluster.fill("t", ["only"])
        let (follower, sound) = (leader % 3 + 1, try cluster.content(of: "t", on: leader))
        cluster.stop(follower)
        let client = try cluster.connect(to: leader)
        try eventually { try client.produce("t", batch(["late"])).errorCode == 0 }
        let whole = try cluster.content(of: "t", on: leader)
        try cluster.flipBit(at: sound.count + position, of: "t", on: leader)
        try cluster.start([follower])
        try eventually { try cluster.content(of: "t", on: follower).count == whole.count }
        #expect(try cluster.content(of: "t", on: follower) == whole)
    }

    @Test("a broker whose log was removed after a clean stop does not lead with an empty one")
    func removedLog() throws {
        let cluster = try ClusterFixture(of: 3)
        try cluster.start([1, 2, 3])
        let leader = try cluster.fill("t", Self.values, settings: [("min.insync.replicas", "2")])
        let sound = try cluster.content(of: "t", on: leader)
        for step in 0..<3 { cluster.stop((leader + step) % 3 + 1) }
        try PosixFileSystem().rename(
            "\(cluster.directory)/\(leader)/t-0", to: "\(cluster.directory)/removed")
        try cluster.start([1, 2, 3])
        try eventually { (try? cluster.content(of: "t", on: leader)) == sound }
    }

    @Test("a replica that cannot be opened for damage begins anew, and is in sync again")
    func unopened() throws {
        let cluster = try ClusterFixture(of: 3, ["log.retention.check.interval.ms=1"])
        try cluster.start([1, 2, 3])
        let leader = try cluster.fill("t", Self.values)
        let follower = leader % 3 + 1
        cluster.stop(follower)
        // The format of the first batch, behind which no other is found.
        try cluster.flipBit(at: 16, of: "t", on: follower)
        try cluster.start([follower])
        let client = try cluster.connect(to: leader)
        try eventually { try client.partitions(of: "t")[0].isrNodes.count == 3 }
        #expect(
            try cluster.content(of: "t", on: follower) == cluster.content(of: "t", on: leader))
        #expect(cluster.log.all.contains { $0.contains("is recreated from its leader") })
    }

    @Test("damage on the only replica is said once, counted, and left as it is")
    func onlyReplica() throws {
        let fixture = try BrokerFixture([
            "log.check.interval.ms=100", "metrics.listener=127.0.0.1:0",
        ])
        let client = try fixture.connect()
        try client.createTopic("t", settings: [("internal.segment.bytes", "300")])
        for value in Self.values { #expect(try client.produce("t", batch([value])).errorCode == 0) }
        let path = "\(fixture.directory)/data/t-0/00000000000000000000.log"
        let file = try PosixFileSystem().open(path, .readWrite)
        try file.write(Bytes([0xff]), at: 75)
        let damaged = try PosixFileSystem().readAll(path, limit: 1 << 20)
        try eventually { fixture.log.all.contains { $0.contains("there is no other replica") } }
        // A few more rounds say nothing new.
        try eventually { try client.produce("t", batch(["x"])).baseOffset > 500 }
        #expect(fixture.log.all.count { $0.contains("there is no other replica") } == 1)
        #expect(try PosixFileSystem().readAll(path, limit: 1 << 20) == damaged)
        let scrape = try fixture.scrape()
        #expect(scrape["apus_log_damaged_places_total", [:]] == 1)
        #expect(scrape["apus_log_repaired_places_total", [:]] == 0)
    }
}
