import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusServer

@Suite("Nodes that nobody has formatted", .serialized)
struct NewClusterTests {
    @Test(
        "three are one cluster, however they know each other, and a broker joins them",
        arguments: [true, false])
    func three(areNamed: Bool) async throws {
        let cluster = try ClusterFixture(
            of: 4, quorum: areNamed ? .named : .found(at: [1, 2, 3]), isFormatted: false)
        if areNamed {
            let names = (1...3).map(cluster.address(of:)).joined(separator: ",")
            for node in 1...4 {
                cluster.ownSettings[node] = ["controller.quorum.voters=\(names)"]
            }
        }
        cluster.ownSettings[4, default: []] += [
            "process.roles=broker", "listeners=PLAINTEXT://127.0.0.1:0",
        ]
        try cluster.start([1, 2, 3, 4])
        #expect(Set(cluster.nodes.values.map(\.clusterID)).count == 1)
        #expect(try await cluster.quorum(asked: 4).voters.keys.sorted() == [1, 2, 3])
        try cluster.connect(to: 4).createTopic("t", replicas: 4)
        cluster.stopAll()
        try cluster.start([1, 2, 4])
        let client = try cluster.connect(to: 4)
        try await eventually { try client.partitions(of: "t").count == 1 }
    }

    @Test("one waits for the others, and says for whom")
    func waiting() throws {
        let cluster = try ClusterFixture(of: 3, quorum: .found(at: [1, 2, 3]))
        let address = "\(cluster.address(of: 3).dropFirst(2))"
        try cluster.start([1, 2, 3], late: [3: "no answer from \(address)"])
        #expect(Set(cluster.nodes.values.map(\.clusterID)).count == 1)
    }

    @Test("one that has lost its disk comes back by itself, without a vote until it asks for one")
    func lostDisk() async throws {
        let cluster = try ClusterFixture(of: 3, quorum: .found(at: [1, 2, 3]))
        try cluster.start([1, 2, 3])
        try cluster.connect(to: 1).createTopic("t")
        let id = try #require(cluster.nodes[1]).clusterID
        let before = try await cluster.quorum(asked: 1).voters
        // The lowest id would found a cluster, if it could.
        cluster.stop(1)
        removeTree("\(cluster.directory)/1")
        cluster.ownSettings[1] = ["controller.quorum.auto.join.enable=true"]
        try cluster.start([1])
        #expect(cluster.nodes[1]?.clusterID == id)
        try await eventually { try cluster.connect(to: 1).partitions(of: "t").count == 1 }
        let line = "where it has no vote until it is added"
        #expect(cluster.log.all.contains { $0.contains(line) })
        try await eventually {
            let now = try await cluster.quorum(asked: 1).voters
            return now.count == 3 && now[1] != before[1]
        }
        cluster.stop(2)
        try cluster.connect(to: 1).createTopic("after")
    }
}
