import ApusArchive
import ApusLogEngine
import ApusPrimitives
import ApusRecordFormat
import ApusTestDoubles
import Testing

@Suite("Many readers share the cache")
struct ReplayTests {
    /// An archive of batches of 100 kB.
    private func archived(batches: Int, cacheBytes: Int) throws -> Leader {
        let scene = Scene()
        var configuration = LogConfiguration()
        configuration.segmentBytes = 4 << 20
        let log = try LogDirectory.open("/logs", world: scene.world).createLog(
            TopicPartition(topic: "t", partition: PartitionIndex(0)),
            topicID: .random(scene.world.random), configuration: configuration)
        let leader = try Leader(scene, log: log, sizes: ArchiveSizes(), cacheBytes: cacheBytes)
        var value = ByteWriter()
        var builder = RecordBatchBuilder()
        value.writeZeros(100_000)
        builder.append(timestamp: scene.clock.wall(), key: nil, value: value.finish())
        let batch = try builder.build()
        for _ in 0..<batches {
            try log.append(batch.detached, leaderEpoch: LeaderEpoch(0), now: scene.clock.wall())
        }
        try leader.upload()
        return leader
    }

    /// Returns the offset after the records.
    private func fetch(from offset: Offset, upTo end: Offset, _ leader: Leader) throws -> Offset {
        var read = ArchiveRead(from: offset, maxBytes: 1 << 20)
        read.upTo = end
        let slice = try finished { leader.reader.read(read, in: leader.archive, then: $0) }
        var (batches, next) = (RecordBatches(slice.records), offset)
        while let batch = try batches.next() {
            try batch.validate(from: .log)
            #expect(batch.header.baseOffset == next)
            next = batch.header.nextOffset
        }
        try #require(next > offset && next == slice.end)
        return next
    }

    @Test(
        "readers that take turns download their bytes about once, however small the cache is",
        arguments: [0, 8 << 20, 16 << 20])
    func turns(cacheBytes: Int) throws {
        let (readers, each) = (4, 50 as Int64)
        let leader = try archived(batches: readers * Int(each), cacheBytes: cacheBytes)
        var places = (0..<Int64(readers)).map { Offset($0 * each)..<Offset($0 * each + each) }
        while !places.isEmpty {
            places = try places.map { place in
                try fetch(from: place.lowerBound, upTo: place.upperBound, leader)..<place.upperBound
            }
            places.removeAll(where: \.isEmpty)
        }
        #expect(leader.reader.counts.bytes < leader.head.size * 5 / 4)
        #expect(leader.reader.counts.cachedBytes <= cacheBytes / 2)
    }

    @Test("a reader gets full ranges again once the others have gone")
    func alone() throws {
        let leader = try archived(batches: 130, cacheBytes: 32 << 20)
        for offset in [0, 20, 40] as [Int64] {
            _ = try fetch(from: Offset(offset), upTo: leader.head.end, leader)
        }
        leader.scene.clock.advance(30_000)
        _ = leader.scene.objects.takeCalls()
        _ = try fetch(from: Offset(110), upTo: leader.head.end, leader)
        let full = "\(8 << 20)..<\(12 << 20)"
        #expect(leader.scene.objects.takeCalls().contains { $0.hasSuffix(full) })
    }
}
