internal import ApusBrokerHarness
internal import ApusClient
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusTestSupport
internal import Testing

@testable internal import ApusClusterBackup
@testable internal import apus

@Suite("What a backup or a restore could lose unnoticed") struct BackupLossTests {
    @Test("a topic that the user may no longer see is not dropped as if it was deleted")
    func hiddenTopic() async throws {
        let source = try Desk([
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "allow.everyone.if.no.acl.found=true",
        ])
        let path = source.place.path + "/backup"
        await source("topic create a")
        await source("produce a", input: "1\n")
        await source("backup \(path)")
        await source("acl add --allow User:bob --operation read --topic a")
        try await eventually { await source("topic list --names").isEmpty }

        for flag in ["", "--full", "--accept-loss"] {
            let refused = await source.run("backup \(path) \(flag)")
            #expect(refused.code == .failed && refused.errors.contains("may not describe"))
        }
        #expect(try await checkedRecords(in: path) == 1)
        let forced = await source.run("backup \(path) --exclude-topic a")
        #expect(forced.code == .success && !forced.errors.contains("was deleted"))
        #expect(try await checkedRecords(in: path) == 0)
        #expect(try await checkedRecords(in: path, "--kept", "1") == 1)
    }

    @Test("a first backup fails if it lacks a chosen topic that its user may not see")
    func neverSeenTopic() async throws {
        let source = try Desk([
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "allow.everyone.if.no.acl.found=true",
        ])
        let path = source.place.path + "/backup"
        await source("topic create open")
        await source("topic create secret")
        await source("acl add --allow User:bob --operation read --topic secret")
        try await eventually { await !source("topic list --names").contains("secret") }

        let plain = await source.run("backup \(path)")
        #expect(plain.code == .failed)
        #expect(try await listed(path) == ["open"])
        #expect(plain.errors.contains("lacks 1 topic that this user may not describe: secret;"))
        let object = try #require(await source.run("backup \(path) --json").objects().first)
        #expect(object["hiddenTopics"] as? [String] == ["secret"])
        #expect((object["warnings"] as? [String])?.count == 1)

        let excluded = await source.run("backup \(path) --exclude-topic secret --json")
        #expect(excluded.code == .success && excluded.errors.isEmpty)
        #expect(try excluded.objects().first?["warnings"] as? [String] == [])
        await source("backup \(path) --topic open")
        #expect(await source.run("backup \(path) --topic *e*").code == .failed)
    }

    @Test("a batch larger than its topic's segments is restored, and so are the compaction delays")
    func topicSettings() async throws {
        let source = try Desk(["log.cleaner.max.compaction.lag.ms=90000000"])
        let path = source.place.path + "/backup"
        await source("topic create a --config max.message.bytes=2000000")
        try await source.withCluster { cluster in
            var builder = RecordBatchBuilder()
            builder.append(
                timestamp: cluster.clock.wall(), key: nil,
                value: Bytes(String(repeating: "x", count: 1_100_000)))
            _ = try await cluster.produce(
                [builder.build()], to: TopicPartition(topic: "a", partition: PartitionIndex(0)))
        }
        await source("config set --topic a segment.bytes=1048576")
        await source("backup \(path)")

        let target = try Desk()
        #expect(await target("restore \(path)").first?.hasPrefix("1 topic, 1 record") == true)
        let settings = try await target.withCluster {
            try await Admin($0).settings(of: .topic("a"))
        }
        #expect(
            settings.values { $0.source == .own } == [
                "max.message.bytes": "2000000", "segment.bytes": "1048576",
                "max.compaction.lag.ms": "90000000",
            ])
    }

    @Test("a backup of a cluster with an unfinished restore says so")
    func unfinishedRestore() async throws {
        let source = try Desk()
        let marker = RestoreMarker(backup: .random(PosixRandom()), producer: ProducerID(1))
        await source("topic create \(marker.topic)")
        let outcome = await source.run("backup \(source.place.path)/backup")
        #expect(outcome.code == .success && outcome.errors.contains("an unfinished restore"))
    }

    @Test("compaction that overtakes a copy is reported once a tombstone may have expired")
    func overtakenByCompaction() async throws {
        let source = try Desk(["log.cleaner.backoff.ms=10"])
        let path = source.place.path + "/backup"
        await source(
            "topic create a --config cleanup.policy=compact --config segment.ms=1 "
                + "--config min.cleanable.dirty.ratio=0")
        await source("produce a -K :", input: "kept:1\n")
        await source("backup \(path)")
        await source("produce a -K :", input: "k:old\n")
        try await eventually {
            guard await source("consume a").contains("old") else { return true }
            await source("produce a -K :", input: "k:new\n")
            return false
        }
        let directory = try ClusterBackupDirectory(writing: path, PosixFileSystem())
        let backup = try #require(try directory.manifest())
        let topic = try #require(backup.userTopics.first)
        try await source.withCluster { cluster in
            let session = BackupSession(cluster: cluster) { _ in }
            var copier = RecordCopier(backup, directory, transactionWait: 0, session)
            let dayLater = Timestamp(topic.copiedSince.rawValue + 86_400_000)
            #expect(copier.topicsThatMayLackTombstones(at: dayLater).isEmpty)
            try await copier.copy(to: cluster.offsets(of: topic.partitions, at: .latest))
            #expect(copier.topicsThatMayLackTombstones(at: topic.copiedSince).isEmpty)
            #expect(copier.topicsThatMayLackTombstones(at: dayLater) == ["a"])
            let shortlyBefore = Timestamp(dayLater.rawValue - 60_000)
            #expect(topic.mayLackTombstones(at: shortlyBefore, isAtStart: true))
            #expect(!topic.mayLackTombstones(at: shortlyBefore))
        }
    }

    @Test("old gaps do not fail a backup, and compaction during its copy does")
    func shortTombstoneRetention() async throws {
        let source = try Desk(["log.cleaner.backoff.ms=10"])
        let path = source.place.path + "/backup"
        await source(
            "topic create a --config cleanup.policy=compact --config segment.ms=1 "
                + "--config min.cleanable.dirty.ratio=0 --config delete.retention.ms=0")
        var fillers = 0
        func replace(_ key: String) async throws {
            await source("produce a -K :", input: "\(key):new\n")
            try await eventually {
                fillers += 1
                await source("produce a -K :", input: "filler-\(fillers):1\n")
                return await !source("consume a -K :").contains("\(key):old")
            }
        }
        await source("produce a -K :", input: "first:old\n")
        await source("produce a -K :", input: "second:old\n")
        try await replace("second")
        await source("backup \(path)")
        let directory = try ClusterBackupDirectory(writing: path, PosixFileSystem())
        let backup = try #require(try directory.manifest())
        let partition = try #require(backup.userTopics.first).partitions[0]
        for compacts in [false, true] {
            try await source.withCluster { cluster in
                let session = BackupSession(cluster: cluster) { _ in }
                var copier = RecordCopier(backup, directory, transactionWait: 0, session)
                copier.forgetRecords(of: partition)
                try await copier.copy(to: [partition: Offset(1)])
                if compacts { try await replace("first") }
                try await copier.copy(to: cluster.offsets(of: [partition], at: .latest))
                let now = cluster.clock.wall()
                #expect(copier.topicsThatMayLackTombstones(at: now) == ["a"])
                await copier.recountOvertaken(at: now)
                #expect(copier.topicsThatMayLackTombstones(at: now) == (compacts ? ["a"] : []))
            }
        }
    }
}
