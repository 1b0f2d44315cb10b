import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusServer
@testable import ApusSettings
@testable import apus

@Suite("Balancing and decommissioning, on a cluster") struct BalanceTests {
    private let cluster: ClusterFixture

    /// Three nodes, and six partitions of two replicas that leave the third one out.
    init() async throws {
        // The disk of the machine may be nearly full.
        cluster = try ClusterFixture(
            of: 3, ["cluster.balance.disk.max.percent=100"], quorum: .found(at: [1, 2, 3]))
        try cluster.formatWithVoters([1, 2, 3])
        try cluster.start([1, 2, 3])
        _ = try await cluster.apus("cluster", "--wait-healthy", of: 1)
    }

    private func createTopic() async throws {
        try await eventually { try await cluster.apus("broker", "list", of: 1).count == 3 }
        try await setCordon(of: "3", to: "*")
        _ = try await cluster.apus(
            "topic", "create", "t", "--partitions", "6", "--replicas", "2", of: 1)
        try await eventually { try await held() == [6, 6, 0] }
    }

    private func setCordon(of broker: String, to value: String) async throws {
        _ = try await cluster.apus(
            "config", "set", "--broker", broker, "cordoned.log.dirs=\(value)", of: 1)
    }

    private func held(_ field: String = "partitions") async throws -> [Int?] {
        try await cluster.apus("broker", "list", of: 1).map { $0[field] as? Int }
    }

    private func run(_ words: String...) async -> (code: ExitCode, output: String, errors: String) {
        await cluster.run(words, at: cluster.nodes[1]?.listeners[0].port ?? 0)
    }

    /// The throttles of topic t and of the brokers, as `name=value`.
    private func throttles() async throws -> [String] {
        var found: [String] = []
        for owner in [("--topic", "t"), ("--broker", "1"), ("--broker", "2"), ("--broker", "3")] {
            found += try await cluster.apus("config", "get", owner.0, owner.1, of: 1)
                .map { "\($0["name"] ?? "")=\($0["value"] ?? "")" }
                .filter { $0.contains("throttled") }
        }
        return found
    }

    @Test(
        "a throttle holds a move, can be changed, and goes with the move", arguments: [false, true])
    func throttle(cancels: Bool) async throws {
        try await createTopic()
        let leader = Int(try cluster.connect(to: 1).partitions(of: "t")[0].leaderId)
        let (client, value) = (
            try cluster.connect(to: leader), String(repeating: "x", count: 900_000)
        )
        for _ in 0..<4 {
            try await eventually { try client.produce("t", batch([value])).errorCode == 0 }
        }
        try await setCordon(of: "3", to: "")
        let port = cluster.nodes[1]?.listeners[0].port ?? 0
        let move = ["partition", "reassign", "t:0", "--replicas", "3", "--execute"]
        let stop = StopRequest()
        stop.make()
        let interrupted = await cluster.run(move + ["--throttle", "1kB"], at: port, stop: stop)
        #expect(interrupted.code == .failed && interrupted.errors.contains("--throttle 1000"))
        try await eventually { try await throttles().count == 8 }
        let set = try await throttles()
        #expect(set.contains("follower.replication.throttled.replicas=0:3"))
        #expect(set.contains("leader.replication.throttled.replicas=0:1,0:2"))
        #expect(set.count { $0.hasSuffix("rate=1000") } == 6)
        #expect(try await cluster.apus("partition", "reassignments", of: 1).count == 1)

        let words = cancels ? ["--cancel"] : ["--throttle", "1GB"]
        let end = await cluster.run(["partition", "reassign", "--execute"] + words, at: port)
        #expect(end.code == .success && end.errors.contains("throttle is removed"), "\(end)")
        try await eventually { try await throttles().isEmpty }
        try await eventually { try await held() == [6, 6, cancels ? 0 : 1] }
        let unset = try await cluster.apus(
            "config", "get", "--broker", "1", "leader.replication.throttled.rate", of: 1)
        #expect(unset.map { $0["source"] as? String } == ["default"])
    }

    @Test("the balancer fills a broker once it is on, and says why")
    func fill() async throws {
        try await createTopic()
        try await setCordon(of: "3", to: "")
        _ = try await cluster.apus(
            "config", "set", "--all-brokers", "cluster.balance.enable=true",
            "cluster.balance.interval.ms=100", of: 1)
        try await eventually {
            let (replicas, leaders) = (try await held(), try await held("leads"))
            return replicas == [4, 4, 4] && !leaders.contains(0)
        }
        try await eventually { await run("cluster").output.contains("balancer: nothing to move\n") }
        #expect(cluster.log.all.contains { $0.contains("to spread its topic evenly") })
    }

    @Test("a broker is drained, and is unregistered after it has stopped")
    func decommission() async throws {
        try await createTopic()
        try await eventually {
            await run("partition", "reassign", "--balance").output == "nothing to do\n"
        }
        let refused = await run("broker", "decommission", "2")
        #expect(refused.code == .failed && refused.errors.contains("only 1 broker for them"))
        try await setCordon(of: "3", to: "")
        let needed = await run("broker", "decommission", "2")
        #expect(needed.code == .failed && needed.errors.contains("is one of three voters"))
        #expect(needed.output.isEmpty)
        _ = try await cluster.apus("quorum", "remove", "2", of: 1)

        // A run that is interrupted at once only starts the moves.
        let shell = Shell(
            files: PosixFileSystem(), input: Input(.memory([])), output: Output(.memory),
            errors: Output(.memory), workingDirectory: "/")
        shell.stop.make()
        let address = "127.0.0.1:\(try #require(cluster.nodes[1]).listeners[0].port)"
        try await eventually {
            _ = await Apus.run(
                ["broker", "decommission", "2", "-b", address, "--timeout", "10m"], shell)
            shell.output.flush()
            return shell.output.contents.text?.contains("stop broker 2 now") == true
        }
        #expect(shell.errors.contents.text?.contains("the same command finishes the job") == true)
        #expect(try await held() == [6, 0, 6])
        #expect(try await cluster.quorum(asked: 1).voters.keys.sorted() == [1, 3])

        cluster.stop(2)
        let last = await run("broker", "decommission", "2")
        #expect(last.code == .success && last.output.hasSuffix("broker 2 is decommissioned\n"))
        try await eventually { try await held() == [6, 6] }
        #expect(
            await run("broker", "decommission", "2").output
                == "broker 2 is not part of the cluster\n")
    }
}
