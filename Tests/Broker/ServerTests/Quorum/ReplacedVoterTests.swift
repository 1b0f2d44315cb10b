import ApusHealth
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusServer

@Suite("A voter whose disk is replaced")
struct ReplacedVoterTests {
    enum Loss: CaseIterable {
        case disk, diskThenFormat, metadataLog, metadataDiskThenFormat, votes
    }

    private func problems(in cluster: ClusterFixture) throws -> [String] {
        var facts = ClusterFacts()
        let question = HealthSurvey.quorum
        question.record(
            try cluster.connect(to: 1).call(question.request, version: question.version), &facts)
        return facts.findings.filter { $0.severity == .problem }.map(\.sentence)
    }

    private func isReady(_ number: Int, in cluster: ClusterFixture) throws -> Bool {
        try HTTPClient(#require(cluster.nodes[number]), of: cluster).get("/readyz").status == 200
    }

    @Test("in a static quorum it catches up and votes again", arguments: Loss.allCases)
    func staticVoter(loss: Loss) throws {
        let cluster = try ClusterFixture(
            of: 3, ["metrics.listener=127.0.0.1:0"], isFormatted: false)
        let (id, metadataDisk) = ("\(UUID128(high: 1, low: 2))", "\(cluster.directory)/metadata")
        if loss == .metadataDiskThenFormat {
            cluster.ownSettings[3] = ["metadata.log.dir=\(metadataDisk)"]
        }
        for number in 1...3 { try cluster.format(number, as: id) }
        try cluster.start([1, 2, 3])
        _ = try cluster.fill("t", ["x"])
        cluster.stop(3)
        let (files, home) = (PosixFileSystem(), "\(cluster.directory)/3")
        switch loss {
        case .disk, .diskThenFormat: removeTree(home)
        case .metadataLog: removeTree("\(home)/__cluster_metadata-0")
        case .metadataDiskThenFormat: removeTree(metadataDisk)
        case .votes: try files.remove("\(home)/__cluster_metadata-0/quorum-state")
        }
        if loss == .diskThenFormat || loss == .metadataDiskThenFormat {
            try cluster.format(3, as: id)
        }
        try cluster.start([3])
        try eventually { try isReady(3, in: cluster) }
        let metrics = try HTTPClient(#require(cluster.nodes[3]), of: cluster).get("/metrics").body
        #expect(!metrics.contains(#"current_state="observer"} 1"#))

        // Both restart, so that an election needs its vote.
        cluster.stopAll()
        try cluster.start([1, 3])
        try cluster.connect(to: 1).createTopic("after")
    }

    @Test("with auto-join it is ready only when it has its vote")
    func readiness() async throws {
        let cluster = try ClusterFixture(
            of: 3, ["metrics.listener=127.0.0.1:0", "controller.quorum.auto.join.enable=true"],
            quorum: .found(at: [1, 2, 3]))
        try cluster.start([1, 2, 3])
        let before = try await cluster.quorum(asked: 1).voters
        cluster.stop(3)
        removeTree("\(cluster.directory)/3")
        try cluster.start([3])
        try await eventually { try isReady(3, in: cluster) }
        let after = try await cluster.quorum(asked: 1).voters
        #expect(after[3] != nil && after[3] != before[3])
    }

    @Test("the cluster is unhealthy until it is added, also after the old voter is removed")
    func health() async throws {
        let cluster = try ClusterFixture(of: 3, quorum: .found(at: [1, 2, 3]))
        try cluster.start([1, 2, 3])
        cluster.stop(3)
        removeTree("\(cluster.directory)/3")
        try cluster.start([3])
        let missing = "controller 3 has a new disk and no vote; give it one with apus quorum "
        #expect(try problems(in: cluster).contains(missing + "remove, then apus quorum add"))
        _ = try await cluster.apus("quorum", "remove", "3", of: 3)
        #expect(try problems(in: cluster).contains(missing + "add"))
        _ = try await cluster.apus("quorum", "add", cluster.address(of: 3), of: 3)
        try await eventually { try problems(in: cluster).isEmpty }

        // A voter that is removed on purpose is not missing.
        _ = try await cluster.apus("quorum", "remove", "3", of: 3)
        try await eventually { try problems(in: cluster).isEmpty }
    }

    @Test(
        "a voter is reported while it lacks committed records and has not caught up",
        arguments: [-1, 900] as [Int64])
    func catchingUp(lastCaughtUp: Int64) {
        var partition = DescribeQuorumResponse.PartitionData()
        partition.leaderId = 1
        partition.highWatermark = 10
        partition.currentVoters = (1...3).map { (id: Int32) in
            var state = DescribeQuorumResponse.ReplicaState()
            state.replicaId = id
            state.logEndOffset = id == 3 ? 4 : 10
            state.lastFetchTimestamp = 1000
            state.lastCaughtUpTimestamp = id == 3 ? lastCaughtUp : 1000
            return state
        }
        var response = DescribeQuorumResponse()
        response.topics = [.init()]
        response.topics[0].partitions = [partition]
        var facts = ClusterFacts()
        facts.addQuorum(response)
        #expect(facts.findings.map(\.label) == (lastCaughtUp < 0 ? ["catching up"] : []))
    }
}
