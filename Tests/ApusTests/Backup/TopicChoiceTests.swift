internal import ApusBrokerHarness
internal import ApusClient
internal import ApusPrimitives
internal import ApusWireProtocol
internal import Testing

@testable internal import apus

@Suite("Backing up and restoring chosen topics") struct TopicChoiceTests {
    private let desk: Desk
    private var path: String { desk.place.path + "/backup" }

    init() async throws {
        desk = try Desk.forBackups()
        await desk("topic create orders --config retention.bytes=5000000")
        await desk("produce orders", input: "0\n1\n2\n3\n")
        await desk("topic delete-records orders --before 1 --execute")
        await desk("group reset-offsets g --topic orders --to-offset 3 --execute")
        for name in ["log-a", "log-b"] { await desk("produce \(name)", input: "\(name)\n") }
    }

    private func offsets() async throws -> [String: Int64] {
        try await desk.offsets(of: "g").mapValues(\.offset.rawValue)
    }

    @Test("a backup has the chosen topics, and keeps those that are no longer chosen")
    func chosenForBackup() async throws {
        await desk("backup \(path) --topic log-* --topic orders --exclude-topic log-b")
        #expect(try await listed(path) == ["log-a", "orders"])
        let typo = await desk.run("backup \(path) --topic log-a --topic ordrs")
        #expect(typo.code == .failed && typo.errors.contains("no topic matches ordrs"))
        let fewer = await desk.run("backup \(path) --topic log-b")
        #expect(fewer.errors.contains("topic \"orders\" is no longer chosen; kept copy 1"))
        #expect(try await listed(path) == ["log-b", "1 log-a", "1 orders"])
        // A scheduled backup goes on after one of its topics is deleted.
        await desk("topic delete log-b --execute")
        for _ in 0..<2 { await desk("backup \(path) --topic log-b") }

        await desk("prune \(path) --kept 1 --topic log-*")
        #expect(try await listed(path) == ["1 orders", "2 log-b"])
        #expect(await desk.run("prune \(path) --kept 1 --topic log-a").code == .failed)
        #expect(try await checkedRecords(in: path, "--topic", "orders") == 3)
    }

    @Test("a deleted topic comes back into its live cluster, and nothing else changes")
    func intoLiveCluster() async throws {
        await desk("group reset-offsets g --topic log-a --to-earliest --execute")
        await desk("acl add --allow User:bob --operation read --topic orders")
        await desk("config set --all-brokers log.segment.bytes=2000000")
        await desk("backup \(path)")
        await desk("topic delete orders --execute")
        await desk("backup \(path)")
        await desk("group reset-offsets g --topic log-a --to-latest --execute")
        await desk("config set --all-brokers log.segment.bytes=3000000")
        _ = try await desk.withCluster { try await Admin($0).removeACLs(matching: [ACL()]) }

        let outcome = await desk.run("restore \(path) --topic orders")
        #expect(outcome.code == .success && outcome.errors.contains("kept copy 1"))
        #expect(outcome.output.hasPrefix("1 topic, 3 records and 1 group restored"))
        #expect(await desk("topic list --names") == ["log-a", "log-b", "orders"])
        #expect(await desk("consume orders") == ["1", "2", "3"])
        #expect(try await offsets() == ["orders-0": 2, "log-a-0": 1])
        #expect(await desk("config get --topic orders").contains { $0.contains("5000000") })
        #expect(await desk("config get --all-brokers").contains { $0.contains("3000000") })
        #expect(await !desk("acl list").contains { $0.contains("User:bob") })
    }

    @Test("a replaced topic is restored under another name, and an existing one is never written")
    func underAnotherName() async throws {
        await desk("backup \(path)")
        await desk("topic delete orders --execute")
        await desk("produce orders", input: "new\n")
        await desk("backup \(path)")
        for flags in ["", "--kept 1", "--as log-a"] {
            let outcome = await desk.run("restore \(path) --topic orders \(flags)")
            #expect(outcome.code == .failed && outcome.errors.contains("already has topic"))
            #expect(outcome.errors.contains("delete it first"))
        }
        await desk("restore \(path) --topic orders --kept 1 --as old")
        await desk("restore \(path) --topic orders --kept 1 --as bare --no-offsets")
        let latest = await desk.run("restore \(path) --topic orders --as latest")
        #expect(latest.code == .success && latest.errors.contains("--kept 1 has earlier"))
        for name in ["old", "bare"] { #expect(await desk("consume \(name)") == ["1", "2", "3"]) }
        for name in ["orders", "latest"] { #expect(await desk("consume \(name)") == ["new"]) }
        #expect(try await offsets() == ["old-0": 2])
    }

    @Test("whoever restores a deleted tiered topic learns that the bucket may have more")
    func tiered() async throws {
        let tiered = try Desk(["remote.storage.url=file://\(desk.place.path)/bucket"])
        await tiered("topic create a --config remote.storage.enable=true")
        await tiered("topic create b --config remote.storage.enable=false")
        await tiered("backup \(path)")
        #expect(await tiered.run("restore \(path) --topic a --as c").errors.isEmpty)
        await tiered("backup \(path)")
        await tiered("topic delete a b --execute")
        #expect(await tiered.run("backup \(path)").errors.contains("has its records up to 2"))
        let outcome = await tiered.run("restore \(path) --topic a --topic b")
        #expect(outcome.code == .success && outcome.errors.contains("later records of a until"))
    }

    @Test("a wrong choice is refused before the cluster changes")
    func wrongChoices() async throws {
        await desk("backup \(path)")
        let wrong: [(String, ExitCode)] = [
            ("--as x", .usage), ("--topic orders --as a/b", .usage),
            ("--topic orders --as __consumer_offsets", .usage), ("--topic ordrs", .failed),
            ("--topic log-* --as x", .failed), ("--topic __consumer_offsets", .failed),
            ("--topic orders --kept 1", .failed), ("--exclude-topic *", .failed),
        ]
        for (flags, code) in wrong {
            #expect(await desk.run("restore \(path) \(flags)").code == code, "\(flags)")
        }
        #expect(await desk("topic list --names") == ["log-a", "log-b", "orders"])
    }

    @Test("a group with members is noticed before the cluster changes")
    func activeGroup() async throws {
        await desk("backup \(path)")
        var join = ConsumerGroupHeartbeatRequest()
        (join.groupId, join.memberId, join.rebalanceTimeoutMs) = ("g", "member", 600_000)
        (join.subscribedTopicNames, join.topicPartitions) = (["log-a"], [])
        let joined = try await desk.withCluster { try await $0.callCoordinator(of: "g", join) }
        try #require(joined.errorCode == 0)
        let outcome = await desk.run("restore \(path) --topic orders --as copy")
        #expect(outcome.code == .failed && outcome.errors.contains("group \"g\" has members"))
        #expect(outcome.errors.contains("may repeat or skip all"))
        #expect(await desk("topic list --names") == ["log-a", "log-b", "orders"])
        await desk("restore \(path) --topic orders --as copy --no-offsets")
        #expect(await desk("consume copy") == ["1", "2", "3"])
    }

    @Test("an interrupted restore of a topic continues, and permits no other topic to be written")
    func interrupted() async throws {
        let values = (0..<12).map { "\($0)" + String(repeating: "x", count: 100_000) }
        await desk("produce large --batch-size 1", input: values.joined(separator: "\n"))
        await desk("topic create empty")
        await desk("backup \(path)")
        let line = "restore \(path) --topic large --no-offsets --as"
        // The file is read in two pieces, once to check it and once to restore it.
        let files = FailingFiles { $0.count { $0.hasSuffix(".batches") } == 4 }
        #expect(await desk.run("\(line) copy", files: files).code == .io)
        #expect(await (1..<12).contains(desk("consume copy").count))
        #expect(await desk.run("\(line) empty").errors.contains("already has topic"))
        #expect(await desk.run("cluster").errors.contains("a restore has not finished"))
        #expect(await desk("cluster --json").joined().contains("a restore has not finished"))
        // A scheduled backup may run in between.
        await desk("backup \(path)")
        await desk("\(line) copy")
        #expect(await desk("consume copy") == values)
        #expect(await !desk("topic list --names").contains { $0.hasPrefix("apus-restore.") })
    }

    @Test("a registry's topic is restored into, unless it has had records")
    func registryTopic() async throws {
        await desk("produce _schemas", input: "s\n")
        await desk("backup \(path)")
        let target = try Desk.forBackups()
        for flags in ["", "--topic _schemas"] {
            await target("topic create _schemas --config cleanup.policy=compact")
            await target("restore \(path) \(flags)")
            #expect(await target.run("restore \(path) \(flags)").code == .failed)
            #expect(await target("consume _schemas") == ["s"])
            await target("topic delete _schemas --execute")
        }
    }
}
