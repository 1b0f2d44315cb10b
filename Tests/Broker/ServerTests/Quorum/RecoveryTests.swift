import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusDaemon
@testable import ApusServer
@testable import ApusSettings
@testable import apus

@Suite("An operator repairs a cluster", .serialized)
struct RecoveryTests {
    private func port(of node: Int, in cluster: ClusterFixture) throws -> UInt16 {
        try #require(cluster.nodes[node]).listeners[0].port
    }

    /// Node 1 is the only controller, and node 2 a broker with the log directories `a` and `b`.
    private func controllerAndBroker() throws -> ClusterFixture {
        let cluster = try ClusterFixture(of: 2, isFormatted: false)
        let voters = "controller.quorum.voters=\(cluster.address(of: 1))"
        cluster.ownSettings[1] = [voters]
        cluster.ownSettings[2] = [
            voters, "process.roles=broker", "listeners=PLAINTEXT://127.0.0.1:0",
            "log.dirs=\(cluster.directory)/a,\(cluster.directory)/b",
        ]
        try cluster.start([1, 2])
        return cluster
    }

    @Test("a cluster is healthy only when a voter's new address is recorded")
    func movedVoter() async throws {
        let cluster = try ClusterFixture(of: 3, quorum: .found(at: [1, 2, 3]))
        try cluster.start([1, 2, 3])
        let leader = try await cluster.quorum(asked: 1).leader
        let moved = leader % 3 + 1
        let address = "127.0.0.1:\(try ClusterFixture.freePort())"
        cluster.stop(moved)
        cluster.ownSettings[moved] = ["listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://\(address)"]
        try cluster.start([moved])
        _ = try await cluster.apus("cluster", "--wait-healthy", of: leader)
        let status = await cluster.run(["quorum", "status"], at: try port(of: leader, in: cluster))
        #expect(status.output.contains(address), "\(status)")
    }

    @Test(
        "a broker fetches its metadata log again, and keeps the replicas that are left",
        arguments: ["a", "a/__cluster_metadata-0"])
    func lostMetadata(removed: String) async throws {
        let cluster = try controllerAndBroker()
        _ = try await cluster.apus(
            "topic", "create", "t", "--partitions", "4", "--replicas", "2", of: 1)
        _ = try await cluster.apus("cluster", "--wait-healthy", of: 1)
        func logs(in directory: String) throws -> [String] {
            try PosixFileSystem().list("\(cluster.directory)/\(directory)").filter {
                $0.hasPrefix("t-")
            }
        }
        try await eventually { try logs(in: "a").count + logs(in: "b").count == 4 }
        cluster.stop(2)
        let kept = try logs(in: "b")
        try #require(!kept.isEmpty)

        removeTree("\(cluster.directory)/\(removed)")
        try cluster.start([2])
        _ = try await cluster.apus("cluster", "--wait-healthy", of: 2)
        #expect(try Set(logs(in: "b")).isSuperset(of: kept))
        #expect(try logs(in: "a").count + logs(in: "b").count == 4)
    }

    @Test("unregistering a broker warns of partitions that have no other replica")
    func onlyReplica() async throws {
        let cluster = try controllerAndBroker()
        _ = try await cluster.apus(
            "topic", "create", "t", "--partitions", "2", "--replicas", "1", of: 1)
        cluster.stop(2)
        try await eventually {
            try await cluster.apus("broker", "list", of: 1).last?["state"] as? String == "fenced"
        }
        let outcome = await cluster.run(
            ["broker", "unregister", "2"], at: try port(of: 1, in: cluster))
        #expect(outcome.code == .success)
        #expect(outcome.errors.contains("only replica of 1 partition: t-"), "\(outcome)")
    }

    @Test(
        "a survivor becomes the quorum, and the old voters come back without their votes",
        arguments: [false, true])
    func forcedQuorum(isStatic: Bool) async throws {
        let cluster = try ClusterFixture(
            of: 3, ["broker.session.timeout.ms=3000", "broker.heartbeat.interval.ms=500"],
            quorum: isStatic ? .named : .found(at: [1, 2, 3]))
        try cluster.start([1, 2, 3])
        try cluster.connect(to: 1).createTopic("kept", replicas: 3)
        try await eventually { try cluster.connect(to: 1).partitions(of: "kept").count == 1 }
        #expect(refusal { _ = try cluster.recoverQuorum(on: 1, "--execute") }.contains(".lock"))
        cluster.stop(1)
        try cluster.connect(to: 2).createTopic("lost", replicas: 2)
        cluster.stopAll()

        let plan = try cluster.recoverQuorum(on: 1)
        #expect(plan.contains("voters: 1, 2, 3\n") && plan.contains("topics: 1\n"), "\(plan)")
        #expect(try cluster.recoverQuorum(on: 1).contains("Nothing was changed. With --execute"))
        #expect(try cluster.recoverQuorum(on: 1, "--execute").contains("now the only voter"))
        #expect(try cluster.recoverQuorum(on: 1, "--execute").contains("the only voter already"))
        try cluster.start([1])
        try cluster.connect(to: 1).createTopic("after")

        try cluster.start([2, 3])
        #expect(try await cluster.quorum(asked: 2).voters.keys.sorted() == [1])
        let client = try cluster.connect(to: 3)
        #expect(try client.partitions(of: "after").count == 1)
        #expect(try client.partitions(of: "kept").count == 1)
        #expect(try client.partitions(of: "lost").isEmpty)
        _ = try await cluster.apus("quorum", "add", cluster.address(of: 2), of: 1)
        #expect(try await cluster.quorum(asked: 2).voters.keys.sorted() == [1, 2])
    }

    @Test("a forced quorum compares logs, and reuses no lost leader epoch or producer id")
    func lostNumbers() throws {
        let cluster = try ClusterFixture(
            of: 3, ["broker.session.timeout.ms=3000", "broker.heartbeat.interval.ms=500"],
            quorum: .found(at: [1, 2, 3]))
        func partition() throws -> MetadataResponse.MetadataResponsePartition {
            try #require(try cluster.connect(to: 2).partitions(of: "t").first)
        }
        func newProducerID() throws -> Int64 {
            var (request, id) = (InitProducerIdRequest(), Int64(-1))
            request.transactionalId = nil
            try eventually {
                id = try cluster.connect(to: 2).call(request, version: 4).producerId
                return id >= 0
            }
            return id
        }
        try cluster.start([1, 2, 3])
        _ = try cluster.fill("t", ["a"])
        try eventually { try cluster.connect(to: 1).partitions(of: "t").count == 1 }
        cluster.stop(1)
        let known = try partition().leaderEpoch
        for _ in 0..<10 where try partition().leaderEpoch < known + 4 {
            cluster.stopAll()
            try cluster.start([2, 3])
        }
        let (lostEpoch, lostID) = (try partition().leaderEpoch, try newProducerID())
        cluster.stopAll()

        _ = try cluster.recoverQuorum(on: 1, "--execute")
        try cluster.start([1])
        let waiting = try #require(try cluster.connect(to: 1).partitions(of: "t").first)
        #expect(waiting.leaderId == -1 && waiting.isrNodes.isEmpty)
        try cluster.start([2, 3])
        try eventually { try partition().isrNodes.count == 3 }
        #expect(try partition().leaderEpoch > lostEpoch)
        #expect(try newProducerID() > lostID)
    }

    @Test("--standalone refuses a directory whose log names other voters")
    func standalone() throws {
        let cluster = try ClusterFixture(of: 3, quorum: .found(at: [1, 2, 3]))
        try cluster.start([1, 2, 3])
        let id = try #require(cluster.nodes[1]).clusterID
        cluster.stopAll()
        let reason = refusal { try cluster.format(1, as: id, "--standalone") }
        #expect(reason.contains("--recover-quorum"), "\(reason)")
    }

    @Test("--standalone may be repeated on the controller that began the quorum")
    func repeatedStandalone() throws {
        let cluster = try ClusterFixture(of: 1, quorum: .found(at: [1]))
        let id = "\(UUID128.random(PosixRandom()))"
        try cluster.format(1, as: id, "--standalone")
        try cluster.start([1])
        cluster.stopAll()
        try cluster.format(1, as: id, "--standalone")
        #expect(cluster.log.all.contains { $0.contains("--standalone changes nothing") })
    }

    @Test("a cluster is not healthy while a coordinator cannot load its partition")
    func unloadedCoordinator() async throws {
        let cluster = try ClusterFixture(of: 1)
        try cluster.start([1])
        let client = try cluster.connect(to: 1)
        try client.createTopic("t")
        // Of the four partitions, this group has number 1.
        try client.commit("a", "t", [(0, 5)])
        _ = try await cluster.apus("cluster", "--wait-healthy", of: 1)
        cluster.stopAll()
        let log = "\(cluster.directory)/1/__consumer_offsets-1/00000000000000000000.log"
        let file = try PosixFileSystem().open(log, .readWrite)
        try file.write([Bytes([UInt8](repeating: 0xff, count: try file.size() - 70))], at: 70)

        try cluster.start([1])
        try await eventually { cluster.log.all.contains { $0.contains("cannot be loaded") } }
        let outcome = await cluster.run(["cluster"], at: try port(of: 1, in: cluster))
        #expect(outcome.code == .failed)
        #expect(outcome.output.contains("broker 1 has not loaded __consumer_offsets-1"))
    }
}

extension ClusterFixture {
    /// Runs `--recover-quorum` on a node, and returns its report.
    fileprivate func recoverQuorum(on node: Int, _ options: String...) throws -> String {
        let settings = [
            "node.id=\(node)", "log.dirs=\(directory)/\(node)",
            "listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:\(ports[node - 1])",
            "controller.listener.names=CONTROLLER",
            "controller.quorum.voters=" + (1...3).map(address(of:)).joined(separator: ","),
        ]
        let command = DaemonCommandLine(.brokerd, files: PosixFileSystem(), hostName: "localhost")
        let parsed = command.parse(
            settings.flatMap { ["--override", $0] } + ["--recover-quorum"] + options)
        guard case .recover(let recovery) = parsed else {
            throw FixtureError("the settings were refused: \(parsed)")
        }
        return try recovery.run(World.posix(log: log))
    }
}
