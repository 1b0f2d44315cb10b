import ApusPrimitives
import Synchronization
import Testing

@testable import ApusLogEngine
@testable import LogCore

@Suite("Reading backwards")
struct BackwardReadingTests {
    private let scene: Scene

    init() throws { scene = try Scene() }

    private func partition(_ settings: TopicSettings = TopicSettings()) throws -> LogPartition {
        try LogStore.open(scene.path, world: scene.world).createTopic("t", settings: settings)
            .partition(0)
    }

    private func expectMirror(
        of partition: LogPartition, sourceLocation: SourceLocation = #_sourceLocation
    ) throws {
        let expected = Array(try partition.allRecords.reversed())
        var (reader, found): (ReverseLogReader, [LogRecord]) = (partition.reverseReader(), [])
        while let record = try reader.next() { found.append(record) }
        #expect(found.map(\.offset) == expected.map(\.offset), sourceLocation: sourceLocation)
        #expect(try partition.lastRecord() == expected.first, sourceLocation: sourceLocation)
        #expect(try partition.lastRecords(.max) == expected, sourceLocation: sourceLocation)
        var paged: [LogRecord] = []
        for _ in 0...expected.count / 7 {
            paged += try partition.lastRecords(7, before: paged.last?.offset)
        }
        #expect(paged == expected, sourceLocation: sourceLocation)
    }

    @Test("markers, aborted and open transactions are passed over")
    func transactions() throws {
        let partition = try partition()
        try expectMirror(of: partition)
        try partition.appendUncommitted(NewRecord("aborted"))
        #expect(try partition.lastRecord() == nil)
        try partition.fill(23)
        try partition.topic.store.transaction { try $0.append("committed", to: partition) }
        for _ in 0..<20 { try partition.appendUncommitted(NewRecord("aborted")) }
        try partition.appendUncommitted(NewRecord("open"), isAborted: false)
        #expect(try partition.lastRecords(2).map(\.value) == ["committed", "v22"])
        try expectMirror(of: partition)
        try partition.topic.store.close()
    }

    @Test("it crosses segments and the gaps of compaction, and ends at the partition's start")
    func gaps() throws {
        let partition = try partition(.keyed(.compact))
        try partition.append("once", key: "first")
        try partition.append("once", key: "second")
        try partition.fill(600)
        try expectMirror(of: partition)
        try partition.topic.store.runHousekeeping()
        #expect(try partition.allRecords.count < 300)
        try expectMirror(of: partition)
        var reader = partition.reverseReader(before: 50)
        try partition.deleteRecords(before: 1)
        #expect(try reader.next()?.key == "second")
        #expect(try reader.next() == nil)
    }

    @Test("large records after many small ones do not make a chunk large")
    func largeRecords() throws {
        let partition = try partition()
        let large = RecordBytes([UInt8](repeating: 1, count: 200_000))
        for _ in 0..<20 { try partition.append(large) }
        try partition.fill(300)
        var (puller, count) = (BackwardPuller(partition.core, before: nil), 0)
        while case let chunk = try puller.pull(), !chunk.isEmpty {
            #expect(chunk.reduce(0) { $0 + ($1.value?.count ?? 0) } < 1_300_000)
            count += chunk.count
        }
        #expect(count == 320)
    }

    @Test("the last record costs a few reads, and odd arguments give nothing")
    func cheap() throws {
        let partition = try partition(.keyed())
        try partition.fill(1000)
        let before = scene.faults.reads.load(ordering: .relaxed)
        #expect(try partition.lastRecord()?.value == "v999")
        #expect(scene.faults.reads.load(ordering: .relaxed) - before <= 4)
        #expect(try partition.lastRecords(-1).isEmpty)
        #expect(try partition.lastRecords(3, before: .min).isEmpty)
        #expect(try partition.lastRecords(1, before: .max).first?.offset == 999)
    }

    @Test("async code gets the same records")
    func asynchronously() async throws {
        let partition = try partition()
        try partition.fill(100)
        var offsets: [Int64] = []
        for try await record in partition.reversedRecords(before: 90) {
            offsets.append(record.offset)
        }
        #expect(offsets == (0..<90).reversed())
        #expect(try await partition.lastRecord()?.offset == 99)
    }
}
