import ApusPrimitives
import ApusTestDoubles
import Glibc
import LogCore
import Synchronization
import Testing

@testable import ApusLogEngine

@Suite("Writing segments behind") struct WriteBehindTests {
    @Test("each step is written back once, on the lane, and nothing counts as synced")
    func steps() throws {
        let test = try PageCacheScene()
        let syncs = test.scene.faults.syncs.load(ordering: .relaxed)
        try test.append(7, keepsUp: false)
        #expect(test.lane.count == 0)
        try test.append(20, keepsUp: false)
        #expect(test.lane.count == 1 && test.cache.written.isEmpty)
        test.lane.run()
        #expect(test.cache.written.map(\.range) == [0..<8000, 8000..<16000, 16000..<24000])
        #expect(try test.log.recoveryPoint == .zero)
        #expect(test.scene.faults.syncs.load(ordering: .relaxed) == syncs)
    }

    @Test(
        "a burst is held back, unless writers of any log have waited for a sync lately",
        arguments: [9000, 10_000])
    func burst(millisecondsSinceSync: Int64) throws {
        let test = try PageCacheScene()
        let other = try test.createLog(1)
        try test.append(1, to: other)
        try other.commit(upTo: Offset(1))
        test.scene.clock.advance(by: millisecondsSinceSync)
        try test.append(8)
        let lingers = test.scene.clock.lingers.load(ordering: .relaxed)
        #expect(lingers == (millisecondsSinceSync < 10_000 ? 0 : 1))
        #expect(!test.cache.written.isEmpty)
    }

    @Test("many small logs share a step")
    func manyLogs() throws {
        let test = try PageCacheScene()
        for partition: Int32 in 1...20 { try test.append(1, to: test.createLog(partition)) }
        #expect(Set(test.cache.written.map(\.path)).count == 16)
        #expect(test.cache.written.allSatisfy { $0.range == 0..<1000 })
    }

    @Test("a leader keeps all its pages, and a follower its tail", arguments: [false, true])
    func tail(isFollower: Bool) throws {
        let test = try PageCacheScene()
        try test.append(80, asFollower: isFollower)
        #expect(test.droppedEnd() == (isFollower ? 48_000 : 0))
        let trusted = try [0, 48].map {
            try test.log.read(from: Offset($0), maxBytes: 1000).trust.byteCount
        }
        #expect(trusted == [isFollower ? 0 : 1000, 1000])
    }

    @Test("a follower's tail reaches across segments")
    func smallSegments() throws {
        let test = try PageCacheScene { $0.segmentBytes = 10_000 }
        try test.append(80, asFollower: true)
        let ends = stride(from: 0, to: 80, by: 10).map { test.droppedEnd(ofSegment: $0) }
        // The fifth segment waits for the next round.
        #expect(ends == [10_000, 10_000, 10_000, 10_000, 0, 0, 0, 0])
        try test.append(16, asFollower: true)
        #expect(test.droppedEnd(ofSegment: 40) == 10_000 && test.droppedEnd(ofSegment: 70) == 0)
    }

    @Test("a follower keeps its pages until nobody has read for five minutes")
    func reader() throws {
        let test = try PageCacheScene()
        try test.append(1, asFollower: true)
        _ = try test.log.read(from: .zero, maxBytes: 1000)
        try test.append(39, asFollower: true)
        test.scene.clock.advance(by: 299_000)
        try test.append(8, asFollower: true)
        #expect(test.droppedEnd() == 0)
        test.scene.clock.advance(by: 1000)
        try test.append(8, asFollower: true)
        #expect(test.droppedEnd() == 24_000)
    }

    @Test("a reader keeps the pages that wait to be freed, also in earlier segments")
    func lateReader() throws {
        let test = try PageCacheScene { $0.segmentBytes = 10_000 }
        try test.append(80, asFollower: true, keepsUp: false)
        _ = try test.log.read(from: .zero, maxBytes: 1000)
        test.lane.run()
        #expect(!test.cache.written.isEmpty && test.cache.dropped.isEmpty)
    }

    @Test("a follower of a compacted log keeps its pages")
    func compacted() throws {
        let test = try PageCacheScene { $0.cleanup = .compact }
        try test.append(80, asFollower: true)
        #expect(test.cache.written.count == 10 && test.cache.dropped.isEmpty)
    }

    @Test("on a slow disk no page is freed before it is written, or after a change of leader")
    func slowDisk() throws {
        let test = try PageCacheScene()
        try test.append(80, asFollower: true, keepsUp: false)
        test.lane.run()
        let ends = test.cache.dropped.map(\.range.upperBound)
        #expect(ends.prefix(3) == [8000, 16_000, 24_000] && ends.last == 48_000)
        try test.append(80, asFollower: true, keepsUp: false)
        try test.append(1, keepsUp: false)
        test.lane.run()
        #expect(test.droppedEnd() == 48_000)
    }

    @Test("records that replace truncated ones are written back again")
    func truncation() throws {
        let test = try PageCacheScene()
        try test.append(20)
        try test.log.truncate(to: Offset(3))
        try test.append(8)
        #expect(test.cache.written.last?.range == 3000..<11_000)
    }

    @Test("a failed write-back takes the directory offline", arguments: [EIO, ENOSPC])
    func failure(code: CInt) throws {
        let test = try PageCacheScene()
        test.cache.state.withLock { $0.failure = code }
        try test.append(8)
        #expect(test.directory.failure?.code == code)
        #expect(throws: LogError.self) { try test.log.flush() }
    }

    @Test("a deleted log, a shortage of descriptors and a full lane are no failures")
    func harmless() throws {
        let test = try PageCacheScene()
        let other = try test.createLog(1)
        try test.append(8, to: other, keepsUp: false)
        #expect(test.directory.deleteLogs([other.topicPartition]).isEmpty)
        test.lane.run()
        try test.append(8, keepsUp: false)
        test.scene.faults.plan.withLock { $0.refusedOpens = 1 }
        test.lane.run()
        test.lane.refuses.store(true, ordering: .relaxed)
        try test.append(8)
        #expect(test.cache.written.isEmpty && !test.directory.isOffline)
        test.lane.refuses.store(false, ordering: .relaxed)
        try test.append(1)
        #expect(test.cache.written.map(\.range) == [8000..<16_000])
    }

    @Test("a closed directory's files are left alone")
    func closed() throws {
        let test = try PageCacheScene()
        try test.append(8, keepsUp: false)
        try test.directory.close()
        test.lane.run()
        #expect(test.cache.written.isEmpty)
    }

    @Test("a store writes behind unless its option is off", arguments: [true, false])
    func store(isManaged: Bool) throws {
        var scene = try Scene()
        let lane = PageCacheScene.HeldWriteBack()
        scene.background = lane
        var options = LogStore.Options()
        options.managesPageCache = isManaged
        let store = try LogStore.open(scene.path, options: options, world: scene.world)
        let topic = try store.createTopic("t")
        for _ in 0..<9 {
            try topic.append(RecordBytes(String(repeating: "x", count: 1_000_000)))
        }
        lane.run()
        #expect(scene.faults.recordedCache.written.map(\.range) == (isManaged ? [0..<8 << 20] : []))
        try store.close()
    }
}
