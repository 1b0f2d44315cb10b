internal import ApusBrokerHarness
internal import ApusPrimitives
internal import ApusTestSupport
internal import Testing

@testable internal import apus

@Suite("A cluster that has lost its history fails the backup") struct LostHistoryTests {
    private let data: Place
    private let source: Desk
    private var path: String { source.place.path + "/backup" }

    init() throws {
        data = try Place()
        source = try Desk.forBackups(["log.dirs=\(data.path)"])
    }

    /// Runs `before` and `after` on a cluster and backs it up. Then gives `check` the same cluster as
    /// it was between the two.
    private func rollBack(
        before: [String], after: [String], isPowerCut: Bool = false,
        check: (Desk) async throws -> Void
    ) async throws {
        for line in before { await source(line, input: "k:1\n") }
        source.broker.stop()
        let snapshot = try Place(copying: data.path)
        defer { withExtendedLifetime(snapshot) {} }
        for name in isPowerCut ? [".kafka_cleanshutdown", "apus-lives"] : [] {
            try PosixFileSystem().remove("\(snapshot.path)/\(name)")
        }
        let later = try Desk.forBackups(["log.dirs=\(data.path)"])
        for line in after { await later(line, input: "k:2\n") }
        await later("backup \(path)")
        try await check(Desk.forBackups(["log.dirs=\(snapshot.path)"]))
    }

    private func expectRefusal(by cluster: Desk, _ flags: String = "") async throws {
        let before = try contents(of: path)
        let outcome = await cluster.run("backup \(path) \(flags)")
        #expect(outcome.code == .failed && outcome.errors.contains("the cluster has lost"))
        #expect(outcome.errors.contains("apus restore") && outcome.errors.contains("--accept-loss"))
        #expect(try contents(of: path) == before)
    }

    @Test("an empty cluster with the same id changes nothing", arguments: [false, true])
    func emptied(hasGroup: Bool) async throws {
        let group = hasGroup ? ["group reset-offsets g --topic a --to-latest --execute"] : []
        let after = ["produce a", "acl add --allow User:bob --operation read --topic a"] + group
        try await rollBack(before: [], after: after) { empty in
            try await expectRefusal(by: empty)
            try await expectRefusal(by: empty, "--full")
            // The applications create their topics and groups again.
            for line in ["produce a"] + group { await empty(line, input: "x\ny\n") }
            try await expectRefusal(by: empty)

            await empty("backup \(path) --accept-loss")
            await empty("backup \(path)")
            #expect(try await checkedRecords(in: path) == 2)
            let target = try Desk.forBackups()
            await target("restore \(path) --kept 1")
            #expect(await target("consume a") == ["k:2"])
            #expect(await target("acl list").contains { $0.contains("User:bob") })
            #expect(try await target.offsets(of: "g").count == group.count)
        }
    }

    @Test(
        "a shorter log is noticed, also in a topic that is due to be copied again",
        arguments: ["", "--config cleanup.policy=compact --config delete.retention.ms=0"])
    func shorterLog(settings: String) async throws {
        let before = ["topic create a \(settings)", "produce a -K :", "produce b"]
        try await rollBack(before: before, after: ["produce a -K :"]) { earlier in
            try await expectRefusal(by: earlier)
            await earlier("produce b", input: "more\n")
            await earlier("backup \(path) --full")
            #expect(try await listed(path) == ["a", "b", "1 a", "1 b"])
            #expect(try await checkedRecords(in: path, "--kept", "1") == 3)
        }
    }

    @Test(
        "a log that was rolled back and has grown again is noticed",
        arguments: ["delete.retention.ms=86400000", "delete.retention.ms=0"])
    func grownAgain(setting: String) async throws {
        let before = ["topic create a --config cleanup.policy=compact --config \(setting)"]
        try await rollBack(before: before, after: ["produce a -K :"]) { earlier in
            await earlier("produce a -K :", input: "x:other\ny:other\n")
            try await expectRefusal(by: earlier)
            await earlier("backup \(path) --accept-loss")
            #expect(try await checkedRecords(in: path) == 2)
            #expect(try await checkedRecords(in: path, "--kept", "1") == 1)
        }
    }

    @Test(
        "a last batch that compaction has rewritten or removed is not a loss",
        arguments: ["k:old\nstays:1\n", "k:old\n"], ["compact", "delete"])
    func compacted(input: String, laterPolicy: String) async throws {
        let cluster = try Desk(["log.cleaner.backoff.ms=10"])
        await cluster(
            "topic create a --config cleanup.policy=compact --config segment.ms=1 "
                + "--config min.cleanable.dirty.ratio=0")
        await cluster("produce a -K :", input: input)
        await cluster("backup \(path)")
        try await eventually {
            guard await cluster("consume a").contains("old") else { return true }
            await cluster("produce a -K :", input: "k:new\n")
            return false
        }
        await cluster("config set --topic a cleanup.policy=\(laterPolicy)")
        await cluster("backup \(path)")
        #expect(try await listed(path) == ["a"])
    }

    @Test("the gap after a power cut does not pass for compaction, or for records")
    func powerCut() async throws {
        let before = ["produce a", "topic create unused"]
        try await rollBack(before: before, after: ["produce a"], isPowerCut: true) {
            try await expectRefusal(by: $0)
            #expect(await $0("consume a --from -1") == ["k:1"])
            await $0("copy a unused")
            #expect(await $0("consume unused") == ["k:1"])
        }
    }

    @Test("a topic that has lost partitions is noticed")
    func fewerPartitions() async throws {
        let after = ["topic alter a --partitions 2", "produce a --partition 1"]
        try await rollBack(before: ["topic create a"], after: after) {
            try await expectRefusal(by: $0)
        }
    }

    @Test("lost group offsets are noticed, and a copy shares its files with the latest backup")
    func lostOffsets() async throws {
        let after = ["group reset-offsets g --topic a --to-latest --execute"]
        try await rollBack(before: ["produce a"], after: after) { earlier in
            try await expectRefusal(by: earlier)
            await earlier("produce a", input: "more\n")
            await earlier("backup \(path) --accept-loss")
            #expect(try await checkedRecords(in: path, "--kept", "1") == 1)
            await earlier("prune \(path) --kept 1")
            #expect(try await checkedRecords(in: path) == 2)
        }
    }
}
