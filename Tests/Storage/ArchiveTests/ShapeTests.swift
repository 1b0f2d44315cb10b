import ApusArchive
import ApusLogEngine
import ApusLogShapes
import ApusPrimitives
import ApusRecordFormat
import Testing

@testable import LogCore

@Suite("Generated logs read the same across the border between archive and disk")
struct ShapeTests {
    /// Even the largest batch spans only a few ranges.
    private func sizes(_ shape: LogShape) -> ArchiveSizes {
        let largest = shape.partitions.flatMap(\.batches).map(\.count).max() ?? 0
        return ArchiveSizes(
            pieceBytes: 600, smallPieceBytes: 200, pageEntries: 2, rangeBytes: max(largest / 3, 256)
        )
    }

    @Test("batches, aborts, lookups and producers are the log's", arguments: shapeSeeds(24))
    func engine(seed: UInt64) throws {
        let (scene, shape) = (Scene(), try LogShape(seed: seed))
        var dice = Dice(seed: seed)
        try shape.write(to: "/store", world: scene.world)
        let directory = try LogDirectory.open("/store", world: scene.world)
        for log in directory.logs where log.topicPartition.topic == LogShape.topic {
            let partition = shape.partitions[Int(log.topicPartition.partition.rawValue)]
            let leader = try Leader(
                scene, log: log, sizes: sizes(shape), cacheBytes: dice.pick([0, 1 << 20]))
            for batch in partition.batches where dice.oneIn(2) {
                try leader.upload(upTo: RecordBatchHeader(reading: batch).nextOffset)
                if dice.oneIn(2) { leader.elect() }
                try compareEnd(leader, partition)
            }
            if dice.oneIn(2) { try leader.upload() }
            for offset in partition.model.offsets(limit: 40) where offset < leader.head.end.rawValue
            {
                try compare(leader, at: Offset(offset), maxBytes: dice.pick([1, 300, 1 << 20]))
            }
        }
    }

    private func compare(_ leader: Leader, at offset: Offset, maxBytes: Int) throws {
        let log = leader.log
        let archived = try leader.read(from: offset.rawValue, maxBytes: maxBytes)
        let slice = try #require(try archived.addingAborts(of: log))
        var (next, bytes) = (offset, [UInt8]())
        while let region = try log.read(from: next, upTo: slice.end, maxBytes: 1).region {
            let batch = try region.file.read(count: region.count, at: region.position)
            (next, bytes) = (try RecordBatchHeader(reading: batch).nextOffset, bytes + batch.array)
        }
        #expect(slice.end > offset && slice.records.array == bytes)
        #expect(try slice.aborted == log.abortedTransactions(from: offset, upTo: slice.end))

        let time = Timestamp(LogShape.timestamp(of: offset.rawValue))
        let found = try finished {
            leader.reader.offset(forTimestamp: time, in: leader.archive, then: $0)
        }
        let local = try log.offset(forTimestamp: time)
        #expect(found == local.flatMap { $0.offset < leader.head.end ? $0 : nil })
    }

    /// The producers of an install are those of a log that ends where the archive does.
    private func compareEnd(_ leader: Leader, _ partition: PartitionShape) throws {
        if leader.head.isEmpty { return }
        let model = try Leader().log
        model.configuration.segmentBytes = 1 << 20
        for batch in partition.batches
        where try RecordBatchHeader(reading: batch).baseOffset < leader.head.end {
            try model.appendAsFollower(batch)
        }
        let installation = try finished { leader.reader.installation(of: leader.archive, then: $0) }
        let found = try ProducerSnapshot.decode(installation.producers).map {
            "\($0) \($1.lastSequence) \($1.transactionStart ?? .none)"
        }
        #expect(
            try found
                == model.producerStates.map { "\($0.id) \($0.lastSequence) \($0.transactionStart)" }
        )
    }

    @Test(
        "a store that has evicted, and its restored copies, read as the model says",
        arguments: shapeSeeds(24))
    func store(seed: UInt64) throws {
        let (scene, shape) = (Scene(), try LogShape(seed: seed))
        let evicting = scene.settings(localBytes: 0, sizes: sizes(shape))
        try shape.write(to: "/store", world: scene.world)
        var store = try scene.open("/store", evicting)
        try store.archiveNow()
        try compare(scene.restored(sizes: sizes(shape)), with: shape)

        var settings = shape.settings
        (settings.cleanup, settings.indexesKeys) = (.delete, false)
        let topic = try store.topic(LogShape.topic)
        try topic.update(settings)
        for partition in topic.partitions where seed % 3 > 0 {
            try partition.core.log.roll(now: scene.clock.wall())
        }
        try store.archiveNow()
        try store.runHousekeeping()
        for (partition, shape) in zip(topic.partitions, shape.partitions)
        where seed % 3 > 0 && shape.model.openTransaction == nil {
            #expect(try partition.core.log.sizeInBytes == 0 || shape.model.start == shape.model.end)
        }
        try store.close()
        store = try scene.open("/store", evicting)
        try compare(store, with: shape)
        try LogStore.restore(from: evicting, to: "/thin", world: scene.world)
        try compare(scene.open("/thin", evicting), with: shape)
    }

    private func compare(_ store: LogStore, with shape: LogShape) throws {
        for (partition, model) in zip(
            try store.topic(LogShape.topic).partitions, shape.partitions.map(\.model))
        {
            let all = Array(model.records())
            #expect(try partition.startOffset == model.start && partition.endOffset == model.end)
            #expect(try partition.all() == all)
            var lent: [Int64] = []
            try partition.forEachRecord { record, _, _, _ in lent.append(record.offset) }
            #expect(lent == all.map(\.offset))
            #expect(try partition.lastRecords(9) == all.suffix(9).reversed())
            #expect(try partition.newestRecord(forKey: "ann") == all.last { $0.key == "ann" })
            for offset in model.offsets(limit: 12).prefix(20) {
                let expected = Array(model.records(from: offset).prefix(2))
                #expect(try partition.read(from: .offset(offset), maxRecords: 2) == expected)
                let time = LogShape.timestamp(of: offset)
                #expect(try partition.read(from: .time(time), maxRecords: 2) == expected)
            }
        }
    }
}
