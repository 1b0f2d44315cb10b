import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@Suite("A controller that is not a broker compares logs too")
struct DedicatedControllerElectionTests {
    @Test("the last leader comes back without its log, and the other replica leads")
    func lostLog() throws {
        let port = try ClusterFixture.freePort()
        let voters = "controller.quorum.voters=9@127.0.0.1:\(port)"
        let controller = try ControllerFixture(port: port, ["node.id=9", voters])
        let cluster = try ClusterFixture(
            of: 2, [voters, "process.roles=broker", "listeners=PLAINTEXT://127.0.0.1:0"],
            isFormatted: false)
        defer { withExtendedLifetime(controller) { cluster.stopAll() } }
        try cluster.start([1, 2])
        func partition() throws -> MetadataResponse.MetadataResponsePartition? {
            try cluster.connect(to: 1).partitions(of: "t").first
        }
        try cluster.connect(to: 1).createTopic("t", replicas: 2)
        try eventually { try partition()?.isrNodes.count == 2 }
        let first = Int(try #require(try partition()).leaderId)
        let last = 3 - first
        try eventually {
            try cluster.connect(to: first).produce("t", batch(["kept"])).errorCode == 0
        }
        cluster.stop(first)
        cluster.stop(last)
        let home = "\(cluster.directory)/\(last)"
        removeTree("\(home)/t-0")
        for name in [".kafka_cleanshutdown", "apus-lives"] {
            try PosixFileSystem().remove("\(home)/\(name)")
        }
        try cluster.start([1, 2])
        try eventually { try partition()?.isrNodes.count == 2 }
        #expect(try partition()?.leaderId == Int32(first))
        try eventually { try cluster.connect(to: first).values("t", from: 0) == ["kept"] }
    }
}
