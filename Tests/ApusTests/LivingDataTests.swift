internal import ApusBrokerHarness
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

    @Test("a copy keeps a longer retention that the source has from its broker, and no shorter one")
    func copiedRetention() async throws {
        let source = try Desk(["log.retention.ms=-1", "log.retention.bytes=1000000"])
        let target = try Desk()
        await source("produce orders", input: "1\n")
        await source("copy orders --to \(target.broker.address)")
        let settings = await target("config get --topic orders")
        #expect(settings.filter { $0.hasPrefix("retention.") } == ["retention.ms -1 itself"])
    }
}
