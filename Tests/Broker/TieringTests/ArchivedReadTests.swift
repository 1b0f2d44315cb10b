import ApusClient
import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import LogCore
import Testing

@testable import ApusLogEngine
@testable import ApusReplication
@testable import ApusServer

@Suite("Consumers read archived records like local ones") struct ArchivedReadTests {
    @Test("fetches and lookups cross the border, also after a restart")
    func border() async throws {
        try await TieredCluster.run { cluster in
            try await cluster.create("t")
            try await cluster.write(0..<60, to: "t")
            try await cluster.evict("t")
            try await cluster.set(["remote.log.copy.disable": "true"], of: "t")
            // Its timestamp is not the largest.
            #expect(try await cluster.produce(batch(5), to: "t").logStartOffset == 0)
            let lookups: [(Int64, Int64)] = [
                (-2, 0), (-4, 60), (-5, 59), (-6, 60), (-1, 61), (-3, 59), (0, 0),
                (time(of: 5), 5), (time(of: 33) - 1, 33), (time(of: 60), -1),
            ]
            for _ in 0..<2 {
                #expect(try await cluster.read("t") == Array(0..<60) + [5])
                for (time, expected) in lookups {
                    #expect(try await cluster.offset(at: time, of: "t") == expected, "\(time)")
                }
                #expect(try await cluster.fetch([("t", 0, 60)])[0].logStartOffset == 0)
                try await cluster.restart()
            }
            let partition = try await cluster.node().partition(0, of: "t")
            var records = partition.follow(from: .earliest).makeAsyncIterator()
            #expect(try await records.next()?.offset == 0)
        }
    }

    @Test("a lookup by time that outlasts its replica is refused, and does not find nothing")
    func lateLookup() async throws {
        try await TieredCluster.run(nodes: 2) { cluster in
            try await cluster.create("t")
            try await cluster.write(0..<20, to: "t")
            try await cluster.evict("t")
            let partition = try cluster.view().replica("t", 0)
            let record = TimestampedOffset(
                offset: Offset(5), timestamp: Timestamp(time(of: 5)), leaderEpoch: LeaderEpoch(0))
            #expect(try partition.listed(record, .uncommitted)?.offset == Offset(5))
            try await cluster.assign([2])
            try await cluster.retry(until: "the replica is gone") {
                (try? partition.currentLog.logStartOffset) == nil
            }
            #expect(partition.mustSearchArchive(at: time(of: 5)))
            #expect(throws: Refusal.self) { try partition.listed(record, .uncommitted) }
        }
    }

    @Test("an open transaction in the archive holds readers back, and its abort hides it")
    func transactions() async throws {
        try await TieredCluster.run { cluster in
            try await cluster.create("t")
            try await cluster.write(0..<2, to: "t")
            try await cluster.produce(batch(2, producer: 7, inTransaction: true), to: "t")
            try await cluster.produce(batch(3, producer: 8, inTransaction: true), to: "t")
            try await cluster.write(4..<30, to: "t")
            try await cluster.endTransaction(of: 8, in: "t", commits: false)
            try await cluster.evict("t")
            try await cluster.set(["remote.log.copy.disable": "true"], of: "t")
            try await move("t", in: cluster)
            try await cluster.restart()
            #expect(try await cluster.read("t", committed: true) == [0, 1])
            #expect(try await cluster.offset(at: time(of: 9), of: "t", committed: true) == -1)
            // This marker is only on the disk.
            try await cluster.endTransaction(of: 7, in: "t", commits: false)
            #expect(try await cluster.read("t", committed: true) == [0, 1] + Array(4..<30))
            #expect(try await cluster.read("t") == Array(0..<30))
        }
    }

    private func move(_ topic: String, in cluster: TieredCluster) async throws {
        let home = try cluster.log(of: topic).rootPath
        let target = cluster.directory + (home.hasSuffix("a") ? "/1b" : "/1a")
        var request = AlterReplicaLogDirsRequest()
        request.dirs = [.init()]
        (request.dirs[0].path, request.dirs[0].topics) = (target, [.init()])
        (request.dirs[0].topics[0].name, request.dirs[0].topics[0].partitions) = (topic, [0])
        #expect(try await cluster.send(request, 2).results[0].partitions[0].errorCode == 0)
        try await cluster.retry(until: "moved") { try cluster.log(of: topic).rootPath == target }
    }

    @Test("one fetch serves several archived partitions, within its limit")
    func severalPartitions() async throws {
        try await TieredCluster.run { cluster in
            try await cluster.create("t", partitions: 3)
            for index in Int32(0)..<3 { try await cluster.write(0..<8, to: "t", index) }
            for index in Int32(0)..<3 { try await cluster.evict("t", index) }
            let places = (Int32(0)..<3).map { ("t", $0, Int64(0)) }
            try await cluster.retry(until: "all three have records") {
                try await cluster.fetch(places).allSatisfy { !$0.bytes.isEmpty }
            }
            let sizes = try await cluster.fetch(places, maxBytes: 150).map(\.bytes.count)
            #expect((1...150).contains(sizes.reduce(0, +)))
        }
    }

    @Test("a topic that was once compacted keeps its gaps")
    func onceCompacted() async throws {
        try await TieredCluster.run(["log.cleaner.backoff.ms": "1"]) { cluster in
            let policy = ["cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0"]
            try await cluster.create("t", policy)
            for number in 0..<40 {
                var builder = RecordBatchBuilder()
                let key = Bytes(number % 9 == 4 ? "\(number)" : "same")
                builder.append(
                    timestamp: Timestamp(time(of: number)), key: key, value: Bytes("\(number)"))
                try await cluster.produce(builder.build(), to: "t")
            }
            try await cluster.retry(until: "compacted") {
                try await cluster.read("t").prefix(4) == [4, 13, 22, 31]
            }
            try await cluster.set(["cleanup.policy": "delete"], of: "t")
            #expect(try await cluster.set(["remote.storage.enable": "true"], of: "t") == nil)
            try await cluster.evict("t")
            #expect(try await cluster.read("t").prefix(4) == [4, 13, 22, 31])
            #expect(try await cluster.read("t", from: 5).first == 13)
        }
    }

    @Test("a share group starts by time in the archive, and its dead letter has the record")
    func shareGroup() async throws {
        try await TieredCluster.run { cluster in
            try await cluster.create("t")
            try await cluster.create("dlq.g", ["errors.deadletterqueue.group.enable": "true"])
            try await cluster.write(0..<20, to: "t")
            try await cluster.evict("t")
            let group = [
                "share.auto.offset.reset": "by_duration:P10000D",
                "errors.deadletterqueue.topic.name": "dlq.g",
                "errors.deadletterqueue.copy.record.enable": "true",
            ]
            #expect(try await cluster.set(group, of: "g", .group) == nil)
            let seen = Guarded<Set<String>>([])
            let servers = try cluster.node().bootstrapServers
            let worker = Task {
                let topic = KafkaTopic<String?, String>("t", key: .optional(.utf8), value: .utf8)
                try await withKafka(servers) { kafka in
                    try await kafka.work(on: topic, shareGroup: "g") { record in
                        let value = try record.value
                        seen.withLock { _ = $0.insert(value) }
                        if value == "7" { throw UnprocessableRecord("seven") }
                    }
                }
            }
            defer { worker.cancel() }
            try await cluster.retry(until: "all were delivered") {
                seen.withLock { $0.count } == 20
            }
            try await cluster.retry(until: "the letter") { try await cluster.read("dlq.g") == [7] }
            worker.cancel()
            _ = await worker.result
        }
    }
}
