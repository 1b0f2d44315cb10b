internal import ApusBrokerHarness
internal import ApusClient
internal import ApusPrimitives
internal import Foundation
internal import Testing

@testable internal import ApusClusterBackup
@testable internal import apus

@Suite("apus backup and apus restore, against brokers") struct ClusterBackupTests {
    private let source: Desk
    private var path: String { source.place.path + "/backup" }

    init() throws { source = try Desk.forBackups(["log.cleaner.delete.retention.ms=90000000"]) }

    @Test("records, offsets, settings and ACLs come back, and a second backup copies what is new")
    func roundTrip() async throws {
        await source("topic create a --partitions 2")
        await source("topic create stamped --config message.timestamp.type=LogAppendTime")
        await source("topic create again")
        await source("topic create gone")
        await source("produce a --partition 0 -z zstd -H h=1", input: "deleted\n1\n")
        await source("produce stamped", input: "s\n")
        await source("produce again", input: "old\nolder\n")
        await source("produce gone", input: "gone\n")
        await source("group reset-offsets g --topic again --to-latest --execute")
        try await source.withCluster { cluster in
            var producer = try await ScriptedProducer("p", bumpsEpoch: true, cluster)
            try await producer.send("aborted", to: "a")
            try await producer.commit(1, of: "stamped")
            try await producer.end(commits: false)
            try await producer.send("2", to: "a")
            try await producer.send("other", to: "a", 1)
            // The offset of the marker that aborts.
            try await producer.commit(3, of: "a")
            try await producer.end()
        }
        #expect(await source("backup \(path)")[0].hasPrefix("4 topics backed up"))
        #expect(
            try await source.run("backup \(path) --json").objects()[0]["copiedBytes"] as? Int == 0)

        await source("produce a --partition 0", input: "3\n")
        await source("topic delete-records a:0 --before 1 --execute")
        await source("topic delete again gone --execute")
        await source("topic create again")
        await source("produce again", input: "new\n")
        await source("group reset-offsets g --topic a --to-latest --execute")
        await source("config set --topic a min.insync.replicas=2 retention.bytes=1000000")
        await source("config set --all-brokers log.segment.bytes=2000000")
        await source("config set --group g consumer.session.timeout.ms=50000")
        await source("acl add --allow User:bob --operation read --topic a")
        await source("quota set --user bob producer_byte_rate=1000")
        await source("user set bob", input: "hush\n")
        #expect(await source.run("backup \(path)").errors.contains("topic \"gone\" was deleted"))

        let target = try Desk.forBackups()
        let restored = await target.run("restore \(path)")
        #expect(restored.code == .success, "\(restored.errors)")
        #expect(restored.output.hasPrefix("3 topics, 6 records and 2 groups restored"))
        #expect(restored.errors.contains("the SCRAM password of user \"bob\""))
        #expect(await target("topic list --names") == ["a", "again", "stamped"])
        #expect(await target("consume a --partition 0") == ["1", "2", "3"])
        for line in ["a --partition 0", "a --partition 1", "again", "stamped"] {
            var records: [NSArray] = []
            for desk in [source, target] {
                let objects = try await desk.run("consume \(line) --committed --json").objects()
                records.append(objects.map { $0.filter { $0.key != "offset" } } as NSArray)
            }
            #expect(records[0] == records[1])
        }
        #expect(
            try await target.offsets(of: "p") == [
                "a-0": CommittedOffset(offset: Offset(1), metadata: "at 3")
            ])
        #expect(
            try await target.offsets(of: "g").mapValues(\.offset.rawValue) == ["a-0": 3, "a-1": 1])
        for line in ["acl list", "quota list", "config get --all-brokers", "config get --group g"] {
            #expect(await target(line) == source(line))
        }
        let settings = try await target.withCluster {
            try await Admin($0).settings(of: .topic("a"))
        }
        #expect(
            settings.values { $0.source == .own } == [
                "min.insync.replicas": "2", "retention.bytes": "1000000",
                "delete.retention.ms": "90000000",
            ])

        #expect(await target.run("restore \(path)").errors.contains("the cluster is not empty"))
        #expect(await target.run("backup \(path)").errors.contains("is a backup of cluster"))
    }

    @Test("a backup under transactional load has whole transactions, and offsets that fit them")
    func underLoad() async throws {
        await source("topic create a --partitions 2")
        for name in ["b", "input"] { await source("topic create \(name)") }
        await source("produce input", input: String(repeating: "x\n", count: 500))
        let names = ["p0", "p1", "p2"]
        let (started, didStart) = AsyncStream.makeStream(of: Void.self)
        let stop = StopRequest()
        try await withThrowingTaskGroup(of: Void.self) { group in
            for name in names {
                group.addTask { [broker = source.broker] in
                    defer { didStart.finish() }
                    let cluster = try Cluster.of(broker)
                    var producer = try await ScriptedProducer(
                        name, bumpsEpoch: name == "p0", cluster)
                    for number in 1...Int64(500) where !stop.isMade {
                        try await producer.send("\(name):\(number)", to: "a", 0)
                        try await producer.send("\(name):\(number)", to: "b")
                        try await producer.commit(number, of: "input")
                        try await producer.send("\(name):\(number)", to: "a", 1)
                        try await producer.end(commits: number % 5 != 0)
                        if number == 1 { didStart.yield() }
                    }
                    await cluster.close()
                }
            }
            for await _ in started.prefix(names.count) {}
            for _ in 0..<2 { await source("backup \(path)") }
            stop.make()
            try await group.waitForAll()
        }

        let target = try Desk.forBackups()
        await target("restore \(path)")
        var partitions: [[String]] = []
        for line in ["a --partition 0", "a --partition 1", "b"] {
            partitions.append(await target("consume \(line)"))
        }
        for name in names {
            let last = try #require(try await target.offsets(of: name)["input-0"]).offset.rawValue
            let expected = (1...last).filter { $0 % 5 != 0 }.map { "\(name):\($0)" }
            for values in partitions { #expect(values.filter { $0.hasPrefix(name) } == expected) }
        }
    }

    @Test("a transaction that stays open fails the backup, and is in the next one after its commit")
    func openTransaction() async throws {
        await source("topic create a")
        await source("produce a", input: "1\n")
        await source("backup \(path)")
        try await source.withCluster { cluster in
            var producer = try await ScriptedProducer("p", bumpsEpoch: false, cluster)
            try await producer.send("2", to: "a")
            let blocked = await source.run("backup \(path) --transaction-wait 1ms")
            #expect(blocked.code == .failed)
            #expect(blocked.errors.contains("an open transaction in a-0 at offset 1"))
            #expect(try await checkedRecords(in: path) == 1)
            try await producer.end()
        }
        await source("backup \(path)")
        #expect(try await checkedRecords(in: path) == 2)
    }

    @Test("a compacted topic is copied again once a tombstone may have come and gone")
    func tombstones() async throws {
        await source("topic create a --config cleanup.policy=compact")
        await source("produce a -K :", input: "k:1\n")
        func copiedBytes() async throws -> Int {
            try #require(
                await source.run("backup \(path) --json").objects().first?["copiedBytes"] as? Int)
        }
        let size = try await copiedBytes()
        await source("config set --topic a delete.retention.ms=0")
        // The setting that applied since the last backup may have been either one.
        #expect(try await copiedBytes() == size)
        await source("config unset --topic a delete.retention.ms")
        #expect(try await copiedBytes() == size)
        #expect(try await copiedBytes() == 0)
        #expect(try await checkedRecords(in: path) == 1)
    }

    @Test(
        "records that are deleted before they are copied are skipped, unless they are near the cut")
    func deletedMeanwhile() async throws {
        await source("topic create a")
        await source("produce a", input: "1\n2\n")
        await source("backup \(path)")
        await source("produce a", input: "3\n4\n")
        await source("topic delete-records a --before 3 --execute")
        let directory = try ClusterBackupDirectory(writing: path, PosixFileSystem())
        let backup = try #require(try directory.manifest())
        let (partition, end) = (backup.topics[0].partitions[0], Offset(4))
        try await source.withCluster { cluster in
            let session = BackupSession(cluster: cluster) { _ in }
            var copier = RecordCopier(backup, directory, transactionWait: 0, session)
            await #expect(throws: BackupRun.Interference.self) {
                _ = try await copier.copy(
                    through: LogSamples(ends: [partition: [end, end]], phases: [[:]]))
            }
            try await copier.copy(to: [partition: end])
            #expect(try BackupRestorePlan(copier.backup, in: directory).counts == [partition: 1])
        }
    }

    @Test(
        "a backup that stops at any change to the disk leaves the last one, or the new one, whole")
    func interruptedBackup() async throws {
        for name in ["a", "b"] { await source("topic create \(name)") }
        await source("produce a", input: "1\n")
        await source("produce b", input: "1\n")
        await source("backup \(path)")
        // One file grows, one is kept and one is new.
        await source("produce a", input: "2\n")
        await source("topic delete b --execute")
        await source("topic create c")
        await source("produce c", input: "1\n2\n")
        var found: [Int?] = []
        for limit in 0... {
            let copy = try Place(copying: path)
            let files = FailingFiles { $0.count { !$0.hasPrefix("read") } > limit }
            let outcome = await source.run("backup \(copy.path)", files: files)
            found.append(try await checkedRecords(in: copy.path))
            let changes = files.history.filter { !$0.hasPrefix("read") }
            if changes.count <= limit {
                let commit = try #require(changes.firstIndex { $0.hasPrefix("rename") })
                // Only the second manifest is written after the first.
                for write in changes where write.hasPrefix("write") && !write.contains(".copy") {
                    #expect(changes[..<commit].contains("sync" + write.dropFirst(5)))
                }
                break
            }
            #expect(outcome.code == .io || found.last == 4)
            await source("backup \(copy.path)")
            #expect(try await checkedRecords(in: copy.path) == 4)
            #expect(try copy.names(in: "records").count == 3)
        }
        #expect(
            found.first == 2 && found.drop { $0 == 2 }.allSatisfy { $0 == 4 } && found.last == 4)
    }

    @Test("a damaged backup is refused before the cluster changes, and the next backup repairs it")
    func damage() async throws {
        await source("topic create a")
        await source("produce a", input: "1\n2\n")
        await source("backup \(path)")
        let target = try Desk.forBackups()
        let file = "records/0.batches"
        let manifests = ["apus-cluster-backup", "apus-cluster-backup.copy"]
        let damages: [(Place) throws -> Void] = [
            // The offset and the length are outside a batch's own checksum.
            { try $0.flip(file, at: 7) }, { try $0.flip(file, at: 8) },
            { try $0.flip(file, at: 65) },
            { try $0.cut(file, to: 30) }, { try $0.remove(file) },
            { for name in manifests { try $0.flip(name, at: 40) } },
            { for name in manifests { try $0.cut(name, to: 0) } },
        ]
        for (number, damage) in damages.enumerated() {
            let copy = try Place(copying: path)
            try damage(copy)
            let outcome = await target.run("restore \(copy.path)")
            #expect(outcome.code == .failed && outcome.errors.contains("is damaged"), "\(number)")
            _ = await source.run("backup \(copy.path)" + (number < 3 ? " --full" : ""))
            #expect(try await checkedRecords(in: copy.path) == (number < 5 ? 2 : nil), "\(number)")
        }
        #expect(await target("topic list --names").isEmpty)
    }

    @Test(
        "a directory that is in use, has other files, or has records that the cluster lost is kept")
    func guards() async throws {
        await source("topic create a")
        await source("produce a", input: "1\n")
        await source("backup \(path)")
        #expect(await source.run("backup \(source.place.path)").errors.contains("is not empty"))
        #expect(
            await source.run("restore \(source.place.path)").errors.contains("no complete backup"))
        let changes: [(inout ClusterBackup.Partition) -> Void] = [
            { $0.end = Offset(2) }, { $0.lastBatch?.checksum ^= 1 },
        ]
        for change in changes {
            let copy = try Place(copying: path)
            do {
                let directory = try ClusterBackupDirectory(writing: copy.path, PosixFileSystem())
                var backup = try #require(try directory.manifest())
                change(&backup[backup.topics[0].partitions[0]])
                #expect(await source.run("backup \(copy.path)").errors.contains("another backup"))
                try directory.commit(backup, written: [])
            }
            #expect(await source.run("backup \(copy.path)").errors.contains("the cluster has lost"))
            await source("backup \(copy.path) --full")
        }
    }

    @Test(
        "an interrupted restore continues without duplicates, and notices another client's records")
    func interruptedRestore() async throws {
        let values = (0..<12).map { "\($0)" + String(repeating: "x", count: 100_000) }
        await source("topic create a --config retention.ms=86400000")
        await source("produce a --batch-size 1", input: values.joined(separator: "\n"))
        await source("backup \(path)")
        let target = try Desk.forBackups()
        func interrupt() async {
            // The file is read in two pieces, once to check it and once to restore it.
            let files = FailingFiles { $0.count { $0.hasSuffix(".batches") } == 4 }
            #expect(await target.run("restore \(path)", files: files).code == .io)
            #expect(await (1..<12).contains(target("consume a").count))
        }
        await interrupt()
        await target("produce a", input: "foreign\n")
        #expect(
            await target.run("restore \(path)").errors.contains("another client has changed a-0"))
        await target("topic delete a --execute")
        await interrupt()
        await target("restore \(path)")
        #expect(await target("consume a") == values)
        #expect(await target("topic list --names") == ["a"])
    }

    @Test(
        "fewer brokers lower the replication factor, and a refused setting does not stop the rest")
    func otherCluster() async throws {
        await source("topic create a --config retention.bytes=5000000")
        await source("produce a", input: "1\n")
        await source("acl add --allow User:bob --operation read --topic a")
        await source("backup \(path)")
        do {
            let directory = try ClusterBackupDirectory(writing: path, PosixFileSystem())
            var backup = try #require(try directory.manifest())
            backup.topics[0].replicationFactor = 3
            backup.topics[0].settings["no.such.setting"] = "1"
            backup.topics[0].settings["min.insync.replicas"] = "2"
            try directory.commit(backup, written: [])
        }
        let target = try Desk()
        let outcome = await target.run("restore \(path)")
        #expect(outcome.code == .failed)
        for words in ["only 1 broker", "no.such.setting", "SECURITY_DISABLED", "apus topic delete"]
        {
            #expect(outcome.errors.contains(words))
        }
        #expect(await target("consume a") == ["1"])
        let settings = try await target.withCluster {
            try await Admin($0).settings(of: .topic("a"))
        }
        #expect(
            settings.values { $0.source == .own } == [
                "retention.bytes": "5000000", "delete.retention.ms": "90000000",
                "min.insync.replicas": "2",
            ])
    }
}
