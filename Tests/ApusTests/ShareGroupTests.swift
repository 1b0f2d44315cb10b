internal import ApusBrokerHarness
internal import ApusClient
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol
internal import Glibc
internal import Testing

@testable internal import apus

@Suite("apus and share groups", .timeLimit(.minutes(5))) struct ShareGroupTests {
    private static let enabled = "errors.deadletterqueue.group.enable=true"

    @Test("a queue is read, listed with its lag, reset, and deleted")
    func queue() async throws {
        let desk = try Desk()
        await desk("produce jobs", input: "a\nb\nc\n")
        await desk("group reset-offsets w --share --topic jobs --to-earliest --execute")
        #expect(await desk("consume jobs --share-group w --exactly 2") == ["a", "b"])

        #expect(await desk("group list").last == "w Empty share share 1 0 1")
        #expect(await desk("group describe w").last == "jobs 0 2 3 1 - - -")
        let json = await desk("group describe --all --json").joined()
        #expect(json.contains(#""type":"share""#) && json.contains(#""lag":1,"#))
        #expect(await desk("consume jobs --share-group w --max 1") == ["c"])

        await desk("group reset-offsets w --all-topics --shift-by -2 --execute")
        #expect(await desk("consume jobs --share-group w --max 2") == ["b", "c"])

        #expect(await desk("group delete w --execute").last == "w Empty 0 1 deleted")
    }

    @Test(
        "an unusable dead-letter topic is pointed out, and a stall shows with its reason",
        arguments: [
            ("", "does not exist"), ("dlq.w", "errors.deadletterqueue.group.enable=true"),
            ("dlq.w --config \(enabled) --config cleanup.policy=compact", "is compacted"),
        ])
    func stall(creation: String, reason: String) async throws {
        let desk = try Desk()
        await desk("produce jobs", input: "a\n")
        if !creation.isEmpty { await desk("topic create \(creation)") }
        let set = await desk.run("config set --group w errors.deadletterqueue.topic.name=dlq.w")
        #expect(set.code == .success && set.errors.contains(reason))
        let before = await desk.run("cluster")
        try #require(before.code == .success && before.errors.contains(reason))

        await desk("group reset-offsets w --share --topic jobs --to-earliest --execute")
        try await desk.failFirstJob(of: "jobs", in: "w")
        var health = await desk.run("cluster")
        while health.code == .success {
            try Task.checkCancellation()
            health = await desk.run("cluster")
        }
        #expect(health.output.contains(#"share group "w" is stalled"#))
        #expect(health.output.contains(reason))
        #expect(await desk("group describe w").last?.contains(reason) == true)
        #expect(await desk("group describe w --json").joined().contains(#""stalled":true"#))

        if !creation.isEmpty {
            #expect(await desk.run("topic delete dlq.w --execute").errors.contains(#"group "w""#))
        }
        await desk("topic create dlq.w --config \(Self.enabled)")
        await desk("cluster --wait-healthy")
        while await desk("group describe w").last != "jobs 0 1 1 0 - - -" {
            try Task.checkCancellation()
        }
    }

    @Test("a job waits for its due time, which shows, and keeps the cluster from going back")
    func dueTime() async throws {
        let desk = try Desk()
        await desk("topic create jobs --config retention.ms=604800000")
        await desk("produce jobs --due 5d", input: "late\n")
        let before = PosixClock().wall().rawValue
        await desk("produce jobs --due 1s -z gzip", input: "soon\n")
        await desk("produce jobs", input: "now\n")
        #expect(await desk("consume jobs --share-group w --max 2").sorted() == ["now", "soon"])
        #expect(PosixClock().wall().rawValue >= before + 1000)
        #expect(await desk("consume jobs") == ["late", "soon", "now"])

        let lines = await desk("group describe w")
        #expect(lines.contains("jobs 0 0 3 0 - - -") && lines.last?.hasPrefix("jobs 0 1 2") == true)
        let check = await desk.run("migrate check --back")
        #expect(check.code != .success && check.output.contains("records wait for a due time"))

        #expect(await desk.run("produce jobs --due 30", input: "never\n").code == .usage)
        for (option, reason) in [
            ("--due 8d", "retention.ms"), ("--due 160h", "retention.ms"),
            ("-H apus-due-time=soon", "digits"), ("-H apus-due-time=1714559400", "seconds"),
        ] {
            let refused = await desk.run("produce jobs \(option)", input: "never\n")
            #expect(refused.code == .failed && refused.errors.contains(reason))
        }
    }

    @Test("a kept job that has been deleted is not said to be sent again")
    func deletedKept() async throws {
        let desk = try Desk()
        await desk("produce jobs", input: "a\n")
        await desk("config set --group w share.delivery.count.limit=2")
        await desk("group reset-offsets w --share --topic jobs --to-earliest --execute")
        for _ in 0..<2 { try await desk.failFirstJob(of: "jobs", in: "w", as: 2) }
        await desk("topic delete-records jobs --before 1 --execute")
        #expect(await desk("group resend w") == [])
        #expect(await desk("group describe w").last == "jobs 0 1 1 0 - - -")
        #expect(await desk.run("group resend w --record other:0:0").code == .failed)
    }

    @Test("a due time that no member has come to keeps the cluster from going back")
    func unreadDueTime() async throws {
        let desk = try Desk()
        await desk("produce jobs --due 1ms", input: "past\n")
        await desk("group reset-offsets w --share --topic jobs --to-earliest --execute")
        #expect(await !desk.run("migrate check --back").output.contains("due time"))
        await desk("produce jobs --due 5d -z zstd", input: "late\n")
        let check = await desk.run("migrate check --back")
        #expect(check.code != .success && check.output.contains("records wait for a due time"))
    }

    @Test(
        "behind jobs that wait or are kept, no finished one is repeated at another site",
        arguments: ["restore", "standby"])
    func otherSite(way: String) async throws {
        let (source, target) = (try Desk(), try Desk())
        await source("config set --group w share.delivery.count.limit=2")
        // A restore numbers the records again.
        await source("produce jobs", input: "deleted\ndeleted\nbad\n")
        await source("topic delete-records jobs --before 2 --execute")
        await source("group reset-offsets w --share --topic jobs --to-earliest --execute")
        for _ in 0..<2 { try await source.failFirstJob(of: "jobs", in: "w", as: 2) }
        for name in ["a", "b"] {
            await source("produce jobs --due 5d", input: "late\n")
            await source("produce jobs", input: "\(name)\n")
        }
        await source("produce jobs --due 1s", input: "soon\n")
        #expect(
            await source("consume jobs --share-group w --max 3").sorted() == ["a", "b", "soon"])
        await source("produce jobs", input: "next\n")

        if way == "restore" {
            await source("backup \(source.place.path)/backup")
            await target("restore \(source.place.path)/backup")
        } else {
            await target.follow(source)
            await target("standby promote --execute")
        }
        let bad = way == "restore" ? 0 : 2
        let lines = await target("group describe w")
        #expect(lines.contains("jobs 0 \(bad) \(bad + 7) 1 - - -"))
        #expect(lines.last?.hasPrefix("jobs 0 2 2") == true)
        #expect(lines.last?.hasSuffix(" 1 \(bad)") == true)
        #expect(await target("consume jobs --share-group w --exactly 1") == ["next"])
        await target("group resend w")
        #expect(await target("consume jobs --share-group w --exactly 1") == ["bad"])
    }

    @Test("progress that cannot be read is refused, and the group keeps its position")
    func malformedProgress() async throws {
        let desk = try Desk()
        await desk("produce jobs", input: "a\nb\n")
        await desk("group reset-offsets w --share --topic jobs --to-offset 1 --execute")
        let partition = TopicPartition(topic: "jobs", partition: PartitionIndex(0))
        let failures = try await desk.withCluster {
            try await Admin($0).setShareOffsets(
                of: "w", to: [partition: .zero], progress: [partition: ShareProgress(Bytes("x"))])
        }
        #expect(failures[partition]?.code == .invalidRequest)
        #expect(await desk("group describe w").last == "jobs 0 1 2 1 - - -")
    }

    @Test("a job at the delivery limit is kept and listed, and can be sent again or discarded")
    func kept() async throws {
        let desk = try Desk()
        await desk("produce jobs", input: "a\nb\n")
        await desk("config set --group w share.delivery.count.limit=2")
        await desk("group reset-offsets w --share --topic jobs --to-earliest --execute")
        for _ in 0..<4 { try await desk.failFirstJob(of: "jobs", in: "w", as: 2) }
        #expect(await desk("group describe w").last == "jobs 0 0 - 2 0-1")
        let json = await desk("group describe w --json").joined()
        #expect(json.contains(#""keptOffsets":[{"first":0,"last":1}]"#))
        #expect(await desk.run("migrate check --back").output.contains("failed records are kept"))
        for command in ["group delete w", "group reset-offsets w --all-topics --to-latest"] {
            #expect(await desk.run(command).errors.contains("0 waiting and 2 kept"))
        }

        #expect(await desk("group resend w --record jobs:0:1").last == "jobs 0 kept 1 0 sent again")
        #expect(await desk.run("migrate check --back").output.contains("were sent again are not"))
        #expect(await desk("consume jobs --share-group w --max 1") == ["b"])
        #expect(
            await desk("group resend w --discard").contains("jobs 0 kept 1 0 would be discarded"))
        #expect(
            await desk("group resend w --discard --execute").last == "jobs 0 kept 1 0 discarded")
        #expect(await desk("group describe w").last == "jobs 0 2 2 0 - - -")
    }

    @Test(
        "a dead letter is sent again once, with its headers, and to its own group only",
        arguments: [true, false])
    func letters(copies: Bool) async throws {
        let desk = try Desk()
        await desk("topic create dlq.w --config \(Self.enabled)")
        await desk("config set --group w errors.deadletterqueue.topic.name=dlq.w")
        await desk("config set --group w errors.deadletterqueue.copy.record.enable=\(copies)")
        await desk("produce jobs -H trace=17", input: "a\n")
        await desk("group reset-offsets w --share --topic jobs --to-earliest --execute")
        try await desk.failFirstJob(of: "jobs", in: "w")
        let letter = await desk("consume dlq.w --exactly 1 --json").joined()
        #expect(letter.contains(#"["trace","17"]"#))
        #expect(letter.contains(#""value":"a""#) == copies)

        #expect(await desk("group resend w").last == "dlq.w 0 letters 1 0 sent again")
        #expect(await desk("group resend w") == [])
        let again = await desk("consume jobs --share-group w --max 1 --json").joined()
        #expect(again.contains(#""value":"a""#) && again.contains(#"["trace","17"]"#))
        // As if a worker had passed it on from another topic.
        await desk("produce jobs -H apus-only-for=earlier:w", input: "b\n")
        #expect(await desk("consume jobs --share-group other --max 2") == ["a", "b"])
    }

    @Test("a full disk uses up no delivery: the records are printed once it has room")
    func fullDisk() async throws {
        let desk = try Desk()
        await desk("produce jobs", input: "a\nb\n")
        var writes = 0
        let outcome = await desk.run("consume jobs --share-group w --max 2") {
            $0.output.inspect = { _ in
                writes += 1
                return writes > 3 ? nil : FileError(operation: "write", path: "out", code: ENOSPC)
            }
        }
        #expect(outcome.code == .success && outcome.output == "\na\nb\n")
        #expect(outcome.errors.contains("keeping its records until the output's disk has room"))
    }

    @Test("a consumer group's name cannot be used for a share group")
    func otherType() async throws {
        let desk = try Desk()
        await desk("produce jobs", input: "a\n")
        await desk("consume jobs --group g")
        let reset = await desk.run("group reset-offsets g --share --topic jobs --to-earliest")
        #expect(reset.code == .failed && reset.errors.contains("is a consumer group"))
        let read = await desk.run("consume jobs --share-group g")
        #expect(read.code == .failed && read.errors.contains("GROUP_ID_NOT_FOUND"))
    }

    @Test(
        "options that a share group cannot follow are refused",
        arguments: [
            ("--from earliest", "share.auto.offset.reset"),
            ("--committed", "share.isolation.level"), ("--uncommitted", "share.isolation.level"),
            ("--group g", "--group"), ("--partition 0", "--partition"), ("--grep a", "--grep"),
        ])
    func refusals(option: String, expected: String) async {
        let words = "consume jobs --share-group w \(option)".split(separator: " ").map(String.init)
        let outcome = await apus(words, at: TestBroker.nobody)
        #expect(outcome.code == .usage && outcome.errors.contains(expected))
    }
}

extension Desk {
    /// - Parameter type: 3 rejects it, and 2 releases it.
    fileprivate func failFirstJob(of name: String, in group: String, as type: Int8 = 3) async throws
    {
        try await withCluster { cluster in
            let topic = try await cluster.describe(topics: [name]).topic(name)
            var request = ShareFetchRequest()
            (request.groupId, request.memberId, request.topics) = (group, "m", [.init()])
            (request.maxWaitMs, request.minBytes, request.maxRecords) = (20_000, 1, 1)
            (request.topics[0].topicId, request.topics[0].partitions) = (topic.id, [.init()])
            request.shareAcquireMode = 1
            let fetched = try await cluster.callLeader(of: topic.partitionIDs[0], request)
            let first = try #require(
                fetched.responses.first?.partitions.first?.acquiredRecords.first)
            request.shareSessionEpoch = -1
            request.topics[0].partitions[0].acknowledgementBatches = [
                .with {
                    ($0.firstOffset, $0.lastOffset) = (first.firstOffset, first.firstOffset)
                    $0.acknowledgeTypes = [type]
                }
            ]
            let response = try await cluster.callLeader(of: topic.partitionIDs[0], request)
            try #require(response.responses.first?.partitions.first?.acknowledgeErrorCode == 0)
        }
    }
}
