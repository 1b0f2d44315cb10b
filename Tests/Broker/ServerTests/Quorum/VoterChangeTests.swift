import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusServer
@testable import ApusSettings
@testable import apus

@Suite("Voters of the metadata quorum come and go", .serialized)
struct VoterChangeTests {
    /// A cluster of three that begins with all as voters, each under the id of its directory.
    private func quorum(_ settings: String...) throws -> ClusterFixture {
        let cluster = try ClusterFixture(of: 3, settings, quorum: .found(at: [1, 2, 3]))
        try cluster.formatWithVoters([1, 2, 3])
        try cluster.start([1, 2, 3])
        return cluster
    }

    @Test("a controller that does not lead tells who does, and no removal stops the quorum")
    func guardedRemoval() async throws {
        let cluster = try quorum()
        let leader = try await cluster.quorum(asked: 1).leader
        let others = (1...3).filter { $0 != leader }
        let port = cluster.ports[others[0] - 1]
        try await eventually {
            await cluster.run(["quorum", "status"], at: port).output.hasPrefix("leader ")
        }

        cluster.stop(others[1])
        let broker = try #require(cluster.nodes[leader]).listeners[0].port
        // It counts as silent after five seconds.
        func isSilent() async throws -> Bool {
            let quorum = try #require(try await cluster.apus("quorum", "status", of: leader).first)
            let voters = try #require(quorum["voters"] as? [[String: Any]])
            return voters.contains { ($0["sinceFetchMs"] as? Int ?? 0) > 5000 }
        }
        try await eventually { try await isSilent() }
        let refused = await cluster.run(["quorum", "remove", "\(others[0])"], at: broker)
        #expect(refused.errors.contains("\(others[1]) cannot be heard"), "\(refused)")
        #expect(try await cluster.quorum(asked: leader).voters.count == 3)
    }

    @Test("one node grows to three, and then loses the first without losing a record")
    func growth() async throws {
        let cluster = try ClusterFixture(of: 3, quorum: .found(at: [1]))
        try cluster.start([1])
        try cluster.connect(to: 1).createTopic("before")
        let id = try #require(cluster.nodes[1]).clusterID
        for node in 2...3 { try cluster.format(node, as: id, "--no-initial-controllers") }
        try cluster.start([2, 3])
        for node in 2...3 {
            _ = try await cluster.apus("quorum", "add", cluster.address(of: node), of: node)
        }
        #expect(try await cluster.quorum(asked: 2).voters.keys.sorted() == [1, 2, 3])

        let client = try cluster.connect(to: 1)
        try client.createTopic("t", replicas: 3)
        let values = (0..<10).map { "\($0)" }
        var leader = 0
        try await eventually {
            let partition = try client.partitions(of: "t").first
            leader = Int(partition?.leaderId ?? 0)
            return leader > 0 && partition?.isrNodes.count == 3
        }
        let producer = try cluster.connect(to: leader)
        // The topic may be news to its leader.
        for value in values {
            try await eventually { try producer.produce("t", batch([value])).errorCode == 0 }
        }

        cluster.stop(1)
        let other = try cluster.connect(to: 2)
        try other.createTopic("after")
        #expect(try other.partitions(of: "before").count == 1)
        try await eventually {
            leader = Int(try other.partitions(of: "t").first?.leaderId ?? 0)
            return leader > 1
        }
        let reader = try cluster.connect(to: leader)
        try await eventually { try reader.values("t", from: 0) == values }

        // Who is left says once whom it misses.
        cluster.stop(2)
        let line = "2 of its 3 voters have to run; no response from"
        try await eventually { cluster.log.all.contains { $0.contains(line) } }
        let said = cluster.log.all.filter { $0.contains(line) }
        #expect(said.count == 1)
        for gone in 1...2 {
            #expect(said.first?.contains(cluster.address(of: gone)) == true, "\(said)")
        }
    }

    @Test(
        "a voter whose disk was lost votes again under its new directory, added by hand or by itself",
        arguments: [false, true])
    func lostDisk(joinsByItself: Bool) async throws {
        let cluster = try quorum("controller.quorum.auto.join.enable=\(joinsByItself)")
        let before = try await cluster.quorum(asked: 1).voters
        #expect(Set(before.values).count == 3)
        let id = try #require(cluster.nodes[3]).clusterID
        cluster.stop(3)
        removeTree("\(cluster.directory)/3")
        try cluster.format(3, as: id, "--no-initial-controllers")
        try cluster.start([3])
        if !joinsByItself {
            #expect(try await cluster.quorum(asked: 3).voters == before)
            _ = try await cluster.apus("quorum", "remove", "3", of: 3)
            _ = try await cluster.apus("quorum", "add", cluster.address(of: 3), of: 3)
        }
        try await eventually {
            let now = try await cluster.quorum(asked: 1).voters
            return now.count == 3 && now[3] != before[3] && now[1] == before[1]
        }
        // Its vote counts.
        cluster.stop(2)
        try cluster.connect(to: 1).createTopic("t")
    }

    @Test(
        "a voter that has lost its votes observes, with the log that it has, until it is added again"
    )
    func lostVotes() async throws {
        let cluster = try quorum()
        let before = try await cluster.quorum(asked: 1).voters
        cluster.stop(3)
        try PosixFileSystem().remove("\(cluster.directory)/3/__cluster_metadata-0/quorum-state")
        try cluster.start([3])
        #expect(cluster.log.all.contains { $0.contains("has lost this controller's votes") })
        #expect(try await cluster.quorum(asked: 3).voters == before)
        _ = try await cluster.apus("quorum", "remove", "3", of: 3)
        _ = try await cluster.apus("quorum", "add", cluster.address(of: 3), of: 3)
        let now = try await cluster.quorum(asked: 1).voters
        #expect(now[3] != nil && now[3] != before[3])
    }

    @Test("a broker that is decommissioned hands its vote to an observer that stays")
    func decommissionedVoter() async throws {
        let cluster = try ClusterFixture(of: 4, quorum: .found(at: [1, 2, 3]))
        try cluster.formatWithVoters([1, 2, 3])
        try cluster.start([1, 2, 3])
        let first = try #require(cluster.nodes[1])
        try cluster.format(4, as: first.clusterID, "--no-initial-controllers")
        try cluster.start([4])
        // It is interrupted when it waits for the broker to stop.
        func decommission(_ node: String) async -> (output: String, errors: String) {
            let stop = StopRequest()
            stop.make()
            let result = await cluster.run(
                ["broker", "decommission", node], at: first.listeners[0].port, stop: stop)
            return (result.output, result.errors)
        }
        try await eventually { await decommission("3").output.contains("stop broker 3 now") }
        #expect(try await cluster.quorum(asked: 1).voters.keys.sorted() == [1, 2, 4])
        try await eventually { await decommission("2").errors.contains("is one of three voters") }
        #expect(try await cluster.quorum(asked: 1).voters.keys.sorted() == [1, 2, 4])
    }

    @Test("a leader that is removed hands over, and its broker goes on")
    func removedLeader() async throws {
        let cluster = try quorum()
        let leader = try await cluster.quorum(asked: 1).leader
        _ = try await cluster.apus("quorum", "remove", "\(leader)", of: leader)
        try await eventually {
            let now = try await cluster.quorum(asked: leader)
            return now.leader != leader && now.voters[leader] == nil && now.voters.count == 2
        }
        try cluster.connect(to: leader).createTopic("t")
        let other = try #require((1...3).first { $0 != leader })
        try await eventually { try cluster.connect(to: other).partitions(of: "t").count == 1 }
    }
}
