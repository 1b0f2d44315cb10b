internal import ApusBrokerHarness
internal import Foundation
internal import Testing

@testable internal import apus

@Suite("What the manual promises to scripts and settings") struct DocumentedHabitTests {
    @Test("off a terminal, topic delete deletes with or without --execute")
    func deleteWithoutTerminal() async throws {
        let desk = try Desk()
        for (topic, flags) in [("first", ""), ("second", "--execute")] {
            await desk("topic create \(topic)")
            #expect(await desk("topic delete \(topic) \(flags)") == ["topic \(topic) deleted"])
        }
        #expect(await desk("topic list --names").isEmpty)
    }

    @Test("on a terminal, topic delete keeps the topic unless the answer is yes")
    func deleteOnTerminal() async throws {
        let desk = try Desk()
        await desk("topic create orders")
        for answer in [nil, "", "n"] {
            let outcome = await desk.run("topic delete orders") { $0.ask = { _, _ in answer } }
            #expect(outcome.code == .failed)
            #expect(outcome.errors.contains("--execute"))
        }
        #expect(await desk("topic list --names") == ["orders"])
        let outcome = await desk.run("topic delete orders --execute") { $0.ask = { _, _ in "n" } }
        #expect(outcome.code == .success)
    }

    @Test("topic delete --dry-run shows what would be deleted, and deletes nothing")
    func dryRun() async throws {
        let desk = try Desk()
        await desk("produce orders", input: "one\ntwo\n")
        #expect(
            await desk("topic delete orders --dry-run")
                == ["topic \"orders\" with 2 records would be deleted"])
        let object = try await desk.run("topic delete orders --dry-run --json").objects().first
        #expect(object?["deleted"] as? Bool == false)
        #expect(await desk.run("topic delete missing --dry-run").code != .success)
        #expect(await desk.run("topic delete orders --dry-run --execute").code == .usage)
        #expect(await desk("consume orders") == ["one", "two"])
    }

    @Test("a broker starts with max.connections=0")
    func noConnections() throws {
        #expect(try TestBroker(["max.connections=0"]).addresses.count == 1)
    }

    @Test("max.connections=0 is rejected at run time, because nobody could connect to undo it")
    func noConnectionsAtRunTime() async throws {
        let desk = try Desk()
        let outcome = await desk.run("config set --broker 1 max.connections=0")
        #expect(outcome.code == .failed)
        #expect(outcome.errors.contains("max.connections=0"))
        await desk("config set --broker 1 max.connections=100")
    }
}
