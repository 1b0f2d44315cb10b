import ApusArchive
import ApusLogEngine
import ApusObjectStorage
import ApusPrimitives
import ApusRecordFormat
import ApusTestDoubles
import Testing

@testable import LogCore

@Suite("A store whose archive or disk has had an accident")
struct StoreRecoveryTests {
    private let scene = Scene()
    private var files: any FileSystem { scene.world.files }

    /// Each record is a transaction, so its offset is even.
    @discardableResult
    private func fill(_ store: LogStore, _ count: Int = 20) throws -> LogPartition {
        var settings = TopicSettings()
        settings.segmentBytes = 1024
        let topic = try store.openTopic("t", settings: settings)
        for _ in 0..<count {
            let value = RecordBytes(String(repeating: "x", count: 150))
            try store.transaction { try $0.append(value, to: topic) }
        }
        return try topic.partition(0)
    }

    private func offsets(_ store: LogStore) throws -> [Int64] {
        try store.topic("t").partition(0).all().map(\.offset)
    }

    private func evens(_ count: Int) -> [Int64] { (0..<Int64(count)).map { 2 * $0 } }

    /// The paths of the objects of topic `t` with that ending.
    private func objects(_ ending: String, of store: LogStore) throws -> [String] {
        let log = try store.topic("t").partition(0).core.log
        let prefix = try #require(store.archiver?.archive.entry(of: log)).archive.prefix
        return try scene.objects.keys(prefix).filter { $0.hasSuffix(ending) }.map {
            "/bucket/" + $0
        }
    }

    private func passDelays(_ store: LogStore) throws {
        for _ in 0..<4 {
            scene.clock.advance(3_600_000)
            try store.archiveNow()
        }
    }

    private func restore(_ path: String, _ change: (inout RestoreOptions) throws -> Void) throws
        -> RestoreSummary
    {
        var options = RestoreOptions()
        try change(&options)
        return try LogStore.restore(
            from: scene.settings(), to: path, options: options, world: scene.world)
    }

    @Test(
        "the last local copy is evicted only once the archive has a sound one",
        arguments: [true, false])
    func eviction(isRemoved: Bool) throws {
        var store = try scene.open("/store", scene.settings())
        try fill(store)
        try store.archiveNow()
        let pieces = try objects(".piece", of: store)
        try store.close()
        for path in pieces {
            if isRemoved { try files.remove(path) } else { try scene.flip(path, at: 70) }
        }
        store = try scene.open("/store", scene.settings(localBytes: 0))
        for _ in 0..<2 { try store.archiveNow() }
        try store.runHousekeeping()
        #expect(try store.topic("t").partition(0).core.log.logStartOffset > .zero)
        #expect(try offsets(store) == evens(20) && store.verifyArchive() == [])
        #expect(try offsets(scene.restored()) == evens(20))
    }

    @Test("an idle store evicts nothing once its bucket is gone")
    func goneBucket() throws {
        let store = try scene.open("/store", scene.settings(localBytes: 0))
        let log = try fill(store, 2).core.log
        try store.archiveNow()
        try files.rename("/bucket", to: "/gone")
        try log.roll(now: scene.clock.wall())
        #expect(failure(store.archiveNow).contains("does not have this store's archive"))
        #expect(try log.logStartOffset == .zero)
    }

    @Test("what a takeover replaces can be restored until it is discarded")
    func takeover() throws {
        let first = try scene.open("/first", scene.settings())
        try fill(first)
        try first.close()
        let empty = try scene.open("/empty", scene.settings())
        try empty.takeOverArchive()
        try passDelays(empty)
        let points = try LogStore.restorePoints(in: scene.settings(), world: scene.world)
        #expect(points.map(\.isReplaced) == [true, false] && points.map(\.topics) == [["t"], []])
        _ = try restore("/back") { $0.point = points.first }
        #expect(try offsets(scene.open("/back", nil)) == evens(20))
        try empty.discardReplacedArchives()
        try passDelays(empty)
        #expect(try scene.objects.keys("store/logs/") == [])
    }

    @Test(
        "a restore has every record although an object without records is lost",
        arguments: ["identity", "catalog", ".manifest", ".page"])
    func lostDescription(kind: String) throws {
        let store = try scene.open("/store", scene.settings())
        try fill(store)
        try store.archiveNow()
        let key = try #require(try scene.objects.keys().first { $0.contains(kind) })
        let paths = kind.hasPrefix(".") ? try objects(kind, of: store) : ["/bucket/" + key]
        for path in paths { try files.remove(path) }
        #expect(try !paths.isEmpty && restore("/new") { _ in }.losses == [])
        let restored = try scene.open("/new", scene.settings())
        try fill(restored, 1)
        try passDelays(restored)
        #expect(try offsets(scene.restored()) == evens(21))
    }

    @Test("a lost piece is named, and all other transactions come back", arguments: 0..<3)
    func lostPiece(number: Int) throws {
        let store = try scene.open("/store", scene.settings())
        try fill(store, 6)
        try store.archiveNow()
        let piece = try objects(".piece", of: store)[number]
        try files.remove(piece)
        let refusal = failure { _ = try restore("/new") { _ in } }
        #expect(refusal.contains(piece.dropFirst(8)) && refusal.contains("acceptsLoss"))
        #expect(try files.attributes("/new") == nil)
        let losses = try restore("/new") { $0.acceptsLoss = true }.losses
        let lost = try #require(losses.first).offsets
        let restored = try scene.open("/new", scene.settings())
        try fill(restored, 1)
        #expect(
            try losses.count == 1 && offsets(restored) == evens(7).filter { !lost.contains($0) })
        #expect(failure(restored.archiveNow).contains("takeOverArchive"))
    }

    @Test("a restore passes damage that it finds in the middle of a piece", arguments: 1..<6)
    func damagedPiece(block: Int) throws {
        let settings = scene.settings(sizes: ArchiveSizes(pieceBytes: 16_000, rangeBytes: 1024))
        let store = try scene.open("/store", settings)
        try fill(store)
        try store.archiveNow()
        try scene.flip(objects(".piece", of: store)[0], at: 1024 * block + 7)
        var options = RestoreOptions()
        options.acceptsLoss = true
        let summary = try LogStore.restore(
            from: settings, to: "/new", options: options, world: scene.world)
        let lost = try #require(summary.losses.first).offsets
        let restored = try scene.open("/new", nil)
        try fill(restored, 1)
        #expect(try offsets(restored) == evens(21).filter { !lost.contains($0) })
    }

    @Test(
        "a transaction that has lost several pieces stays aborted",
        arguments: [
            ([0, 2], []), ([1, 3], []), ([5], [4]), ([5], [3, 4]), ([1], [5]), ([4], [3, 5]),
            ([3], [1, 5]),
        ]
            as [([Int64], [Int64])])
    func abortedAcrossGaps(missing: [Int64], damaged: [Int64]) throws {
        let settings = scene.settings(sizes: ArchiveSizes(pieceBytes: 1))
        let store = try scene.open("/store", settings)
        let log = try fill(store, 0).core.log
        for offset in Int64(0)...5 {
            var batch = RecordBatchBuilder(
                baseOffset: Offset(offset), leaderEpoch: LeaderEpoch(0), producer: .embeddedStore,
                isTransactional: true, isControl: offset == 5)
            if offset == 5 {
                batch.append(
                    .endTransaction(.abort, coordinatorEpoch: 0), timestamp: scene.clock.wall())
            } else {
                batch.append(timestamp: scene.clock.wall(), key: nil, value: Bytes("never"))
            }
            try log.appendAsFollower(batch.build())
        }
        try fill(store, 1)
        try store.archiveNow()
        for path in try objects(".piece", of: store) {
            let content = try files.readAll(path, limit: 1 << 20)
            let offset = try RecordBatchHeader(reading: content).baseOffset.rawValue
            if missing.contains(offset) { try files.remove(path) }
            guard damaged.contains(offset) else { continue }
            // A plain read needs neither the marker's section of aborts nor the snapshot of the producers.
            let section: ArchiveSeal.Kind = offset == 5 ? .aborts : .producers
            let seal = Array("APUS".utf8) + [section.rawValue]
            let bytes = (0..<content.count).map { content[$0] }
            let position = try #require(bytes.firstRange(of: seal)).lowerBound
            try scene.flip(path, at: position)
        }
        let losses = try restore("/new") { $0.acceptsLoss = true }.losses
        #expect(losses.map(\.offsets.lowerBound) == (missing + damaged).sorted())
        #expect(try offsets(scene.open("/new", nil)) == [6])
    }

    @Test(
        "a Kafka client's transaction that has lost a piece ends as it did",
        arguments: [
            ("1r [1a] 1r 1c", [2], false), ("1r [1c] 1r 1a", [0], false),
            ("1r [1r] 1r 1c", [0, 2], false),
            ("1r 2r [2a] 1c 2r 2c", [0, 4], true), ("1r 2r [2c] 1a 2r 2a", [1], true),
            ("1r [1r] 1r", [], false),
            ("1r [2r] 3r [1a 3a] 3r 3c 2c", [5], false),
        ] as [(String, [Int64], Bool)])
    func clientTransaction(history: String, visible: [Int64], isCrowded: Bool) throws {
        let store = try scene.open(
            "/store", scene.settings(sizes: ArchiveSizes(smallPieceBytes: 0)))
        let (log, now) = (try fill(store, 0).core.log, scene.clock.wall())
        var missing: [Int64] = []
        // A word is a producer's id, and a letter for a record, an abort or a commit. Lost pieces are in brackets.
        for (offset, text) in zip(Int64(0)..., history.split(separator: " ")) {
            if text.first == "[" {
                try store.archiveNow()
                missing.append(offset)
            }
            let word = text.filter { !"[]".contains($0) }
            let id = ProducerID(try #require(Int64(word.dropLast())))
            var batch = RecordBatchBuilder(
                baseOffset: Offset(offset), leaderEpoch: LeaderEpoch(0),
                producer: .init(id: id, epoch: ProducerEpoch(3), baseSequence: -1),
                isTransactional: true, isControl: word.last != "r")
            if word.last == "r" {
                batch.append(timestamp: now, key: nil, value: Bytes("x"))
            } else {
                batch.append(
                    .endTransaction(word.last == "a" ? .abort : .commit, coordinatorEpoch: 0),
                    timestamp: now)
            }
            try log.appendAsFollower(batch.build())
            if text.last == "]" { try store.archiveNow() }
        }
        try store.archiveNow()
        for path in try objects(".piece", of: store) {
            let first = try RecordBatchHeader(reading: files.readAll(path, limit: 1 << 20))
            if missing.contains(first.baseOffset.rawValue) { try files.remove(path) }
        }
        scene.clock.advance(1000)
        #expect(try restore("/new") { $0.acceptsLoss = true }.losses.count == missing.count)
        let restored = try scene.open("/new", nil)
        #expect(try offsets(restored) == visible)
        // A search by time must not stop at a replaced marker.
        let later = Timestamp(now.rawValue + 1)
        #expect(try fill(restored, 0).core.log.offset(forTimestamp: later) == nil)
        let hasWarned = scene.messages.withLock {
            $0.contains { $0.contains("2 transactions were open") }
        }
        #expect(hasWarned == isCrowded)
    }

    @Test("a restore gives up if an object keeps vanishing and returning")
    func flappingObject() throws {
        let store = try scene.open("/store", scene.settings())
        try fill(store, 1)
        try store.archiveNow()
        let (path, files) = (try objects(".piece", of: store)[0], files)
        let entry = store.archiver?.archive.entry(of: try fill(store, 0).core.log)
        let (listing, key) = (
            "LIST " + (try #require(entry).archive.prefix), path.dropFirst("/bucket/".count)
        )
        let counts = Locked((checks: 0, reads: 0))
        // The piece is there for the plan's check, and for every third check after it: the one that reads it all.
        scene.objects.fail { call in
            counts.withLock { counts in
                if call == listing { counts = (counts.checks + 1, 0) }
                if call.hasPrefix("GET " + key) { counts.reads += 1 }
                let isThere =
                    counts.checks % 3 == 1 && counts.reads <= min(counts.checks, 3)
                    || counts.checks > 100
                try? files.rename(isThere ? "/away" : path, to: isThere ? path : "/away")
            }
            return false
        }
        #expect(
            failure { _ = try restore("/new") { $0.acceptsLoss = true } }.contains("has no object"))
        #expect((10...30).contains(counts.withLock { $0.checks }))
    }

    @Test("evicted records that are lost are reported until they are put back or skipped")
    func lostEvicted() throws {
        let store = try scene.open("/store", scene.settings(localBytes: 0))
        try fill(store)
        try store.archiveNow()
        try store.runHousekeeping()
        let pieces = try objects(".piece", of: store)
        for path in pieces { try files.rename(path, to: path + ".away") }
        try passDelays(store)
        #expect(store.archiveStatus?.problem?.hasPrefix("t-0 lacks offsets 0 to") == true)
        #expect(failure { _ = try offsets(store) }.contains("verifyArchive"))
        #expect(failure { _ = try offsets(store) }.contains("skipLostRecords"))
        for path in pieces { try files.rename(path + ".away", to: path) }
        #expect(try store.verifyArchive() == [] && store.archiveStatus?.problem == nil)

        for path in pieces { try files.remove(path) }
        let lost = try store.skipLostRecords().map(\.offsets)
        let rest = evens(20).filter { offset in !lost.contains { $0.contains(offset) } }
        #expect(try !rest.isEmpty && offsets(store) == rest && offsets(scene.restored()) == rest)
    }
}
