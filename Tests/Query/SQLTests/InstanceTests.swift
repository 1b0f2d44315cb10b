import ApusCatalogs
import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusEventsSQL

@Suite("Instances of persistent queries", .timeLimit(.minutes(5))) struct InstanceTests {
    private struct FastClock: Clock {
        func monotonic() -> MonotonicTime { PosixClock().monotonic() }
        func wall() -> Timestamp { Timestamp(PosixClock().wall().rawValue + 600_000) }
    }

    /// Runs all queries to their ends, and returns the warnings.
    private func run(_ shop: Shop) async throws -> String {
        let warnings = Watched("")
        let runner = try QueryRunner(CatalogLog(.log(shop.log), SQLQueryOptions())) { text in
            warnings.update { $0 += text }
        }
        try await runner.run(until: .end)
        return warnings.value
    }

    @Test("an instance is waited for, whatever its clock and that of the one who waits")
    func clocks() async throws {
        let (store, real) = (try LogStore.inMemory(), EventRuntime.system.world)
        let world = World(
            clock: FastClock(), random: real.random, files: real.files,
            background: real.background, log: real.log)
        let ahead = store.log(
            in: EventRuntime(world: world, executor: nil, sleep: EventRuntime.system.sleep))
        let report = InstanceReport(instance: "a", revision: 0, isRunning: true, statuses: [])
        try await CatalogLog(.log(store.log), SQLQueryOptions()).topics.publish(report)
        try await store.topic("_apus-sql-status").partition(0).append(
            RecordBytes(report.stored), timestamp: 5)
        #expect(
            try await CatalogLog(.log(ahead), SQLQueryOptions()).topics.instances(before: 1) == [
                "a"
            ])
    }

    @Test(
        "a query that has never run keeps its start in a copy of its topic, and in no other topic",
        arguments: [("k x,1", ["k,2"]), ("k x,7", ["k,7", "k,2"])])
    func restore(first: String, rows: [String]) async throws {
        let shop = try await Shop.declared()
        try await shop.write("o", ["k x,1"])
        await shop.execute(Shop.latest + "CREATE STREAM a AS SELECT k, n FROM o")
        try await shop.log.backend.delete("o")
        try await shop.write("o", [first, "k x,2"])
        #expect(try await run(shop).contains("created again") == (rows.count == 2))
        #expect(try await shop.changes("A") == rows)
    }

    @Test("without its catalog an instance goes on, and has a problem until its queries are back")
    func lostCatalog() async throws {
        let shop = try await Shop.declared()
        let declaration =
            "CREATE STREAM o (k STRING KEY, g STRING, n INT) WITH (KAFKA_TOPIC = 'o', VALUE_FORMAT = 'DELIMITED')"
        let copy = "CREATE STREAM a AS SELECT k, n FROM o"
        await shop.execute(copy)
        let warnings = Watched("")
        let runner = try QueryRunner(CatalogLog(.log(shop.log), SQLQueryOptions())) { text in
            warnings.update { $0 += text }
        }
        let running = Task { try await runner.run(until: .cancelled) }
        defer { running.cancel() }
        try await eventually { runner.statuses.first?.status.state == .running }

        try await shop.log.backend.delete("_apus-sql-catalog")
        try await eventually { warnings.value.contains("has lost entries") }
        try #require(runner.problem != nil)
        try await shop.write("o", ["k x,1"])
        try await eventually { try await shop.records("A").count == 1 }

        await shop.execute(declaration)
        try await eventually { runner.statuses.isEmpty }
        #expect(runner.problem?.contains("CSAS_A_3") == true)
        await shop.execute(copy)
        try await eventually { runner.problem == nil }
    }

    @Test("a query says once that records were deleted before it first ran")
    func overtaken() async throws {
        let shop = try await Shop.declared()
        await shop.execute(Shop.latest + "CREATE TABLE t AS SELECT k, SUM(n) FROM o GROUP BY k")
        try await shop.write("o", ["k x,1", "k x,2", "k x,4"])
        try await shop.log.backend.trim(before: [Place("o", 0): 2])
        #expect(try await run(shop).contains("misses up to 2 records of o"))
        #expect(try await run(shop) == "")
    }
}
