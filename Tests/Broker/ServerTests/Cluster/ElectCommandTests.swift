import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusServer
@testable import ApusSettings
@testable import apus

@Suite("apus partition elect --unclean") struct ElectCommandTests {
    private typealias Object = ClusterFixture.Object

    private let cluster: ClusterFixture

    /// Brokers 3, 4 and 5 have 1, 2 and 3 records of `t`. Only 5 was in sync, and it is down.
    init() throws {
        cluster = try ClusterFixture(of: 5)
        try cluster.start([1, 2, 3, 4, 5])
        var assignment = CreateTopicsRequest.CreatableReplicaAssignment()
        assignment.brokerIds = [3, 4, 5]
        var topic = CreateTopicsRequest.CreatableTopic()
        (topic.name, topic.assignments) = ("t", [assignment])
        (topic.numPartitions, topic.replicationFactor) = (-1, -1)
        topic.configs = [.with { ($0.name, $0.value) = ("min.insync.replicas", "1") }]
        var request = CreateTopicsRequest()
        (request.topics, request.timeoutMs) = ([topic], 60_000)
        _ = try cluster.connect(to: 1).call(request)
        try eventually { try partition()?.isrNodes.count == 3 }
        for node in 3...5 {
            let client = try cluster.connect(to: node)
            try eventually { try client.produce("t", batch(["from \(node)"])).errorCode == 0 }
            cluster.stop(node)
        }
        try cluster.start([3, 4])
        try eventually { try partition()?.leaderId == -1 }
    }

    private func partition() throws -> MetadataResponse.MetadataResponsePartition? {
        try cluster.connect(to: 1).partitions(of: "t").first
    }

    private func run(_ words: String...) async throws -> (code: ExitCode, text: String) {
        let port = try #require(cluster.nodes[1]).listeners[0].port
        let outcome = await cluster.run(words, at: port)
        return (outcome.code, outcome.output + outcome.errors)
    }

    @Test("the plan shows each replica's end, another one can be named, and lost tails are kept")
    func namedLeader() async throws {
        var plan: Object = [:]
        try await eventually {
            plan = try await cluster.apus("partition", "elect", "--unclean", of: 1).first ?? [:]
            return (plan["replicas"] as? [Object])?.count { $0["live"] as? Bool == true } != 1
        }
        #expect(plan["new"] as? Int == 4)
        let replicas = try #require(plan["replicas"] as? [Object])
        #expect(replicas.map { $0["endOffset"] as? Int } == [1, 2, nil])
        let table = try await run("partition", "elect", "--unclean").text
        #expect(table.contains("3: 1 (epoch 0), 4: 2 (epoch 1), 5: down"), "\(table)")

        let absent = try await run("partition", "elect", "--unclean", "--leader", "5", "--execute")
        #expect(absent.code == .failed && absent.text.contains("broker 5"), "\(absent)")
        #expect(try await run("partition", "elect", "--leader", "3").code == .usage)
        #expect(try partition()?.leaderId == -1)

        let named = try await run("partition", "elect", "--unclean", "--leader", "3", "--execute")
        #expect(named.code == .success, "\(named)")
        try cluster.start([5])
        try await eventually { try partition()?.isrNodes.count == 3 }
        #expect(try partition()?.leaderId == 3)

        let home = "\(cluster.directory)/5"
        let name = try #require(try PosixFileSystem().list(home).first { $0.hasSuffix("-stray") })
        let health = try await run("cluster")
        #expect(health.code == .failed && health.text.contains("\(home)/\(name)"), "\(health)")
        let shell = Shell(
            files: PosixFileSystem(), input: Input(.memory([])), output: Output(.memory),
            errors: Output(.memory), workingDirectory: "/")
        #expect(await Apus.run(["log", "dump", "\(home)/\(name)"], shell) == .success)
        let dump = shell.output.contents.text ?? ""
        #expect(
            ["from 3", "from 4", "from 5"].map(dump.contains) == [false, true, true], "\(dump)")
    }
}
