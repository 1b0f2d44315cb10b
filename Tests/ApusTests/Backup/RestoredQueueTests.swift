internal import ApusBrokerHarness
internal import ApusClient
internal import ApusLogEngine
internal import ApusLogShapes
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol
internal import LogCore
internal import Testing

@testable internal import ApusClusterBackup
@testable internal import apus

@Suite("A restore keeps batches, and where groups of both kinds go on") struct RestoredQueueTests {
    @Test("a share group goes on at the job that was waiting")
    func shareProgress() async throws {
        let source = try Desk()
        let path = source.place.path + "/backup"
        await source("produce jobs", input: "a\nb\nc\nd\n")
        await source("topic delete-records jobs --before 1 --execute")
        await source("group reset-offsets w --share --topic jobs --to-earliest --execute")
        #expect(await source("consume jobs --share-group w --exactly 1") == ["b"])
        await source("backup \(path)")

        let target = try Desk()
        let restored = await target("restore \(path)")
        try #require(restored.first?.hasPrefix("1 topic, 3 records and 1 group restored") == true)
        #expect(await target("consume jobs --share-group w --exactly 2") == ["c", "d"])

        // A kept copy has the progress too, and another name gets it.
        await source("topic create other")
        await source("topic delete jobs --execute")
        await source("backup \(path)")
        await source("restore \(path) --topic jobs --as old")
        await source("restore \(path) --topic jobs --as bare --no-offsets")
        #expect(await source("group describe w").dropFirst(2) == ["old 0 1 3 2 - - -"])
    }

    @Test("a backup keeps the progress that the cluster has lost")
    func lostProgress() async throws {
        let (source, target) = (try Desk(), try Desk())
        let path = source.place.path + "/backup"
        await source("produce jobs", input: "a\nb\n")
        await source("group reset-offsets w --share --topic jobs --to-earliest --execute")
        await source("backup \(path)")
        await source("topic delete __share_group_state --execute")
        #expect(await source.run("backup \(path)").errors.contains("keeps its last start offset"))
        await target("restore \(path)")
        #expect(await target("group describe w").contains("jobs 0 0 2 2 - - -"))
    }

    @Test("jobs in a partition that was added while the group had no members are not skipped")
    func addedPartition() async throws {
        let (source, target) = (try Desk(), try Desk())
        await source("topic create jobs")
        await source("group reset-offsets w --share --topic jobs --to-earliest --execute")
        await source("topic alter jobs --partitions 2")
        await source("produce jobs --partition 1", input: "a\n")
        await source("backup \(source.place.path)/backup")
        await target("restore \(source.place.path)/backup")
        #expect(await target("group describe w").contains("jobs 1 0 1 1 - - -"))
    }

    @Test(
        "every shape of log is restored as a plain model has it",
        arguments: 1...10 as ClosedRange<UInt64>)
    func shapes(seed: UInt64) async throws {
        let (shape, place) = (try LogShape(seed: seed), try Place())
        defer { withExtendedLifetime(place) {} }
        try shape.write(to: place.path + "/data", world: .posix(log: Silence()))
        let source = try Desk.forBackups([
            "log.dirs=\(place.path)/data", "log.cleaner.enable=false",
        ])
        let target = try Desk.forBackups(["log.cleaner.enable=false"])
        var models = shape.partitions.map(\.model)
        if models.contains(where: { $0.openTransaction != nil }) {
            await source("transaction abort --hanging --execute")
            for index in models.indices { models[index].openTransaction = nil }
        }
        let middles = models.map { ($0.start + $0.end) / 2 }
        let starts = Dictionary(
            uniqueKeysWithValues: zip(models, middles).map { (Self.partition($0), Offset($1)) })
        let refused = try await source.withCluster {
            try await Admin($0).setShareOffsets(of: "share", to: starts).count
                + Admin($0).setOffsets(of: "plain", to: starts).count
        }
        try #require(refused == 0)
        await source("backup \(place.path)/backup")
        await target("restore \(place.path)/backup")

        let (shared, plain) = try await target.withCluster {
            try await (Admin($0).shareOffsets(of: "share"), Admin($0).committedOffsets(of: "plain"))
        }
        for (index, model) in models.enumerated() {
            let (partition, records) = (Self.partition(model), model.records())
            let batches = try await target.batches(of: partition)
            #expect(
                batches.joined().map {
                    "\($0.timestamp.rawValue) \($0.key?.text ?? "-") \($0.value?.text ?? "-")"
                }
                    == records.map {
                        "\($0.timestamp) \($0.key?.string ?? "-") \($0.value?.string ?? "-")"
                    })
            let sizes = try shape.partitions[index].batches.map { bytes in
                let header = try RecordBatchHeader(reading: bytes)
                let offsets = header.baseOffset.rawValue...header.lastOffset.rawValue
                return records.count { offsets.contains($0.offset) }
            }
            #expect(batches.map(\.count) == sizes.filter { $0 > 0 })
            let next = Offset(Int64(model.records(before: middles[index]).count))
            #expect(shared[partition]?.offset == next && plain[partition]?.offset == next)
        }
        source.broker.stop()
    }

    private static func partition(_ model: PartitionModel) -> TopicPartition {
        TopicPartition(topic: LogShape.topic, partition: PartitionIndex(Int32(model.index)))
    }
}

extension Desk {
    /// The records of each batch of a partition that fits one response.
    fileprivate func batches(of partition: TopicPartition) async throws -> [[Record]] {
        try await withCluster { cluster in
            let id = try await cluster.describe(topics: [partition.topic]).topic(partition.topic).id
            var batches = try await cluster.fetch([
                .init(partition: partition, topicID: id, offset: .zero)
            ])[partition]?.batches
            var found: [[Record]] = []
            while let batch = try batches?.next() {
                var cursor = try batch.records(decompressionLimit: 1 << 24)
                found.append([])
                while let record = try cursor.next() { found[found.count - 1].append(record) }
            }
            return found
        }
    }
}
