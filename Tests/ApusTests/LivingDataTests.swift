internal import ApusBrokerHarness
internal import ApusServer
internal import Foundation
internal import Testing

@testable internal import apus

@Suite("Commands leave alone what is still needed") struct LivingDataTests {
    /// Runs a command to its end in a process of its own, for a closure that cannot wait.
    private static func block(on line: String, at address: String) {
        let arguments = line.split(separator: " ").map(String.init) + ["-b", address]
        let process = try? Process.run(Executable.url, arguments: arguments)
        process?.waitUntilExit()
        #expect(process?.terminationStatus == 0, "\(line)")
    }

    @Test("a yes does not delete a topic that was created again while the question was open")
    func topicCreatedAgain() async throws {
        let desk = try Desk()
        await desk("topic create orders")
        let outcome = await desk.run("topic delete orders") {
            $0.ask = { [address = desk.broker.address] _, _ in
                Self.block(on: "topic delete orders --execute", at: address)
                Self.block(on: "topic create orders", at: address)
                return "y"
            }
        }
        #expect(outcome.code == .failed && outcome.errors.contains("created again"))
        await desk("topic describe orders")
    }

    @Test("without a coordinator, nothing is aborted as hanging, and its log is not deleted")
    func absentCoordinator() async throws {
        // The controller would otherwise add replicas to the topic.
        let cluster = try await TemporaryCluster.start(settings: [
            "num.network.threads": "1", "transaction.state.log.replication.factor": "1",
            "transaction.state.log.min.isr": "1",
        ])
        let address = cluster.nodes[0].bootstrapServers
        func run(_ line: String) async -> Outcome {
            await apus(line.split(separator: " ").map(String.init), at: address)
        }
        let created = await run("topic create __transaction_state --partitions 3 --replicas 1")
        #expect(created.code == .success, "\(created.errors)")
        await cluster.nodes[2].stop()
        // The broker's metadata may follow a moment later.
        var aborted = await run("transaction abort --hanging --execute")
        for _ in 0..<1000 where !aborted.errors.contains("cannot be told from hanging ones") {
            aborted = await run("transaction abort --hanging --execute")
        }
        #expect(aborted.code == .failed && aborted.errors.contains("cannot be told from hanging"))
        let deleted = await run("topic delete __transaction_state --execute")
        #expect(deleted.code == .failed && deleted.errors.contains("has no leader"))
        await cluster.stop()
    }

    @Test("a copy of a restored topic counts its retention from the same time")
    func retentionStart() async throws {
        let desk = try Desk()
        await desk("topic create t --config retention.start.timestamp=1700000000000")
        await desk("copy t copied")
        #expect(
            await desk("config get --topic copied").filter { $0.hasPrefix("retention.") }
                == ["retention.start.timestamp 1700000000000 itself"])
    }

    @Test("a copy keeps a longer retention that the source has from its broker, and no shorter one")
    func copiedRetention() async throws {
        let source = try Desk(["log.retention.ms=-1", "log.retention.bytes=1000000"])
        let target = try Desk(["log.retention.ms=604800000"])
        await source("produce orders", input: "1\n")
        await source("copy orders --to \(target.broker.address)")
        let settings = await target("config get --topic orders")
        #expect(settings.filter { $0.hasPrefix("retention.") } == ["retention.ms -1 itself"])
    }
}
