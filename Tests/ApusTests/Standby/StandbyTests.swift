internal import ApusBrokerHarness
internal import ApusTestSupport
internal import Foundation
internal import Testing

@testable internal import apus

@Suite("apus standby, between two brokers", .timeLimit(.minutes(5))) struct StandbyTests {
    private let (east, west): (Desk, Desk)

    init() async throws {
        let settings = ["offsets.topic.num.partitions=1"]
        (east, west) = (try Desk(settings), try Desk(settings))
        await east("topic create t --partitions 1 --config retention.ms=3d")
        await east("produce t", input: "a\nb\nc\n")
    }

    @Test("records, offsets, partitions, settings and quotas follow, and writes are refused")
    func following() async throws {
        await east("consume t --group g --max 2")
        await east("produce other", input: "x\n")
        await west.follow(east, "--exclude-topic oth*")
        #expect(await west.records(of: "t") == ["0:a", "1:b", "2:c"])
        #expect(await west.refusesWrites(to: "t"))
        #expect(await west("topic list").allSatisfy { !$0.hasPrefix("other") })
        await east("topic alter t --partitions 2")
        await east("topic delete-records t:0 --before 1 --execute")
        await east("quota set --user ann producer_byte_rate=4096")
        await east("produce t --partition 1", input: "d\n")
        await west("standby promote --execute")
        #expect(await west.records(of: "t").sorted() == ["0:d", "1:b", "2:c"])
        #expect(await west("consume t --group g").sorted() == ["c", "d"])
        #expect(await west("config get --topic t retention.ms").joined().contains("259200000"))
        #expect(await west("quota list").joined().contains("ann"))
        #expect(await east.refusesWrites(to: "t"))
        await east("produce other", input: "y\n")
    }

    @Test("after a lost site, the way back sets aside what only that site has")
    func lostSite() async throws {
        await west.follow(east)
        await west("standby promote --without-source --execute")
        await east("produce t", input: "only east\n")
        await west("produce t", input: "d\n")
        let wrong = await west.run("standby start --source \(east.broker.address)")
        #expect(wrong.errors.contains("the direction may be wrong"))
        await east.follow(west)
        #expect(await east.records(of: "t") == ["0:a", "1:b", "2:c", "3:d"])
        let line = try #require(await east("standby status").first { $0.hasPrefix("set aside:") })
        let files = try FileManager.default.contentsOfDirectory(
            at: URL(filePath: String(line.split(separator: " ")[2])),
            includingPropertiesForKeys: nil)
        let segment = try #require(files.first { $0.pathExtension == "log" })
        #expect(try Data(contentsOf: segment).range(of: Data("only east".utf8)) != nil)
    }

    @Test("a share group's progress does not outlast the records that the way back sets aside")
    func progressBeyondCut() async throws {
        await west.follow(east)
        await west("standby promote --without-source --execute")
        await east("produce t", input: "only east\n")
        #expect(await east("consume t --share-group w --max 4").count == 4)
        await west("produce t", input: "d\n")
        await east.follow(west)
        await east("standby promote --execute")
        #expect(await east("group describe w").last == "t 0 3 4 1 - - -")
    }

    @Test(
        "a topic that the source creates again is kept, and the plan does not promise whole transactions"
    )
    func createdAgain() async throws {
        await west.follow(east)
        await east("topic delete t --execute")
        await east("produce t", input: "new\n")
        try await west.awaitText("has created topic t again")
        try await west.awaitText(
            "the offsets are there: t", from: "standby promote --without-source")
        #expect(await west.records(of: "t") == ["0:a", "1:b", "2:c"])
        #expect(await west.run("standby promote --execute").code != .success)
        await east("produce t", input: "still open\n")
        await west("topic delete t --execute")
        try await west.awaitText("still open", from: "consume t")
    }

    @Test("what a site has handed over refuses writes, also if the new site deletes it")
    func handedOver() async throws {
        await east("produce u", input: "a\n")
        await west.follow(east)
        await west("standby promote --execute")
        await west("topic delete t --execute")
        await east.follow(west)
        #expect(await east.refusesWrites(to: "t"))
        await east("standby promote --execute")
        await east("produce t", input: "d\n")
    }

    @Test(
        "a copy that has lost its files is copied again, although the source starts within a batch")
    func startWithinBatch() async throws {
        await east("topic delete-records t --before 2 --execute")
        let place = try Place()
        let west = try Desk(["log.dirs=\(place.path)"], port: try TestBroker.freePort())
        await west.follow(east)
        west.broker.stop()
        try FileManager.default.removeItem(atPath: place.path + "/t-0")
        try west.broker.restart()
        await east("produce t", input: "d\n")
        await west("standby status --wait-current")
        #expect(await west.records(of: "t") == ["2:c", "3:d"])
    }

    @Test("a gateway's reports are not copied, and are refused beside a copied catalog")
    func catalog() async throws {
        for site in [east, west] { await site("produce _apus-connect-status", input: "{}\n") }
        await east("produce _apus-connect-catalog", input: "{}\n")
        await west.follow(east)
        #expect(await west.refusesWrites(to: "_apus-connect-status"))
        await west("standby promote --execute")
        await west("produce _apus-connect-status", input: "{}\n")
        #expect(await east.refusesWrites(to: "_apus-connect-status"))
    }

    @Test("a copy that has compacted its last batch before the source goes on after a restart")
    func compactedEarlier() async throws {
        let west = try Desk(
            ["log.cleaner.backoff.ms=10", "log.retention.check.interval.ms=10"],
            port: try TestBroker.freePort())
        let east = try Desk(["log.cleaner.enable=false"])
        await east(
            "topic create kv --partitions 1 --config cleanup.policy=compact --config segment.ms=1"
        )
        await east("produce kv -K =", input: "k=old\nk=new\n")
        await west.follow(east)
        try await eventually(every: .milliseconds(50)) { await west.records(of: "kv") == ["1:new"] }
        west.broker.stop()
        try west.broker.restart()
        await east("produce kv -K =", input: "j=later\n")
        await west("standby status --wait-current")
        #expect(await west.records(of: "kv") == ["1:new", "2:later"])
    }

    @Test("a copy that is no longer chosen holds up a planned switch, until it is deleted")
    func chosenAgain() async throws {
        await west.follow(east)
        await west("standby start --source \(east.broker.address) --topic ordrs")
        try await west.awaitText("note: no topic of the source matches 'ordrs'")
        try await west.awaitText(#""state":"kept""#, from: "standby status --json")
        #expect(await west.run("standby promote --execute").errors.contains("no longer chosen"))
        #expect(await west("standby promote --without-source").joined().contains("are there: t"))
        await west("topic delete t --execute")
        await west("standby status --wait-current")
        await west("standby promote --execute")
        await east("produce t", input: "d\n")
    }

    @Test("offsets that the source deletes while the standby is down go, and its own readers' stay")
    func deletedOffsets() async throws {
        let west = try Desk(["offsets.topic.num.partitions=1"], port: try TestBroker.freePort())
        await east("consume t --group g --max 2")
        await west.follow(east)
        await west("consume t --group own --max 1")
        west.broker.stop()
        await east("group delete g --execute")
        try west.broker.restart()
        await west("standby status --wait-current")
        await west("standby promote --without-source --execute")
        #expect(await west("consume t --group g") == ["a", "b", "c"])
        #expect(await west("consume t --group own") == ["b", "c"])
    }

    @Test("a group that the new site has deleted has no offsets after the way back")
    func deletedAfterSwitch() async throws {
        await east("consume t --group g --max 2")
        await west.follow(east)
        await west("standby promote --execute")
        await west("group delete g --execute")
        await east.follow(west)
        try await eventually(every: .milliseconds(50)) {
            await east.run("group describe g").lines.allSatisfy { !$0.hasPrefix("t ") }
        }
        #expect(await east("consume t --group g --max 1") == ["a"])
        await east("standby promote --execute")
        #expect(await east("consume t --group g") == ["b", "c"])
    }

    @Test("a group that the source creates again as the other kind follows")
    func otherKind() async throws {
        await east("group reset-offsets one --share --topic t --to-offset 1 --execute")
        await east("group reset-offsets two --topic t --to-offset 1 --execute")
        await west.follow(east)
        try await west.awaitText("one", from: "group list")
        await east("group delete one two --execute")
        await east("group reset-offsets one --topic t --to-offset 2 --execute")
        await east("group reset-offsets two --share --topic t --to-offset 2 --execute")
        await west("standby promote --execute")
        #expect(await west("consume t --group one") == ["c"])
        #expect(await west("group describe two --json").joined().contains(#""committed":2"#))
    }

    @Test("a compacted copy that was left out for longer than its tombstones last does not go on")
    func pausedCompacted() async throws {
        await east("topic create kv --config cleanup.policy=compact --config delete.retention.ms=1")
        await east("produce kv -K =", input: "k=old\n")
        await west.follow(east)
        await west("standby start --source \(east.broker.address) --topic t")
        _ = await west.run("standby status --wait-current")
        await east("produce kv -K =", input: "k=new\n")
        await west("standby start --source \(east.broker.address)")
        try await west.awaitText("is kept and no longer copied")
        await west("standby start --source \(east.broker.address) --set-aside")
        try await west.awaitText("new", from: "consume kv")
    }

    @Test("the wrong direction is refused also for a topic that was copied twice")
    func copiedTwice() async throws {
        await west.follow(east)
        await west("topic delete t --execute")
        try await west.awaitText("c", from: "consume t")
        await west("standby promote --execute")
        let wrong = await west.run("standby start --source \(east.broker.address)")
        #expect(wrong.errors.contains("the direction may be wrong"))
    }

    @Test("a second standby says that its source has handed over")
    func secondStandby() async throws {
        let north = try Desk()
        for site in [west, north] { await site.follow(east) }
        await west("standby promote --execute")
        try await north.awaitText("problem: the source has handed over")
    }

    @Test("a cluster is not its own source, and only a standby is promoted")
    func mistakes() async throws {
        let own = await east.run("standby start --source \(east.broker.address)")
        #expect(own.errors.contains("must be another cluster"))
        #expect(await east.run("standby promote --execute").errors.contains("not a standby"))
    }
}
