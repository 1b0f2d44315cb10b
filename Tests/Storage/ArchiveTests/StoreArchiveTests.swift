import ApusArchive
import ApusLogEngine
import ApusObjectStorage
import ApusPrimitives
import ApusTestDoubles
import ApusTestSupport
import Foundation
import Testing

@testable import LogCore

@Suite("A store and its archive")
struct StoreArchiveTests {
    private let scene = Scene()

    private func fill(
        _ store: LogStore, _ count: Int = 30, _ change: (inout TopicSettings) -> Void = { _ in }
    )
        throws -> LogPartition
    {
        var settings = TopicSettings()
        settings.segmentBytes = 1024
        change(&settings)
        let topic = try store.openTopic("t", settings: settings)
        for number in 0..<count {
            try topic.append(
                RecordBytes(String(repeating: "x", count: 100)), key: RecordBytes("\(number % 3)"))
        }
        return try topic.partition(0)
    }

    private func restoredOffsets() throws -> [Int64] {
        try scene.restored().topic("t").partition(0).all().map(\.offset)
    }

    @Test("without the option there is no new file, and the calls say so")
    func off() throws {
        let store = try scene.open("/store", nil)
        _ = try fill(store)
        try store.runHousekeeping()
        #expect(store.archiveStatus == nil && failure(store.archiveNow).contains("Options.archive"))
        try store.close()
        #expect(try !scene.world.files.list("/store").contains { $0.contains("archive") })
    }

    @Test("while the bucket is away the lag shows, and nothing unarchived is evicted")
    func outage() throws {
        let store = try scene.open("/store", scene.settings(localBytes: 0))
        let partition = try fill(store)
        try store.archiveNow()
        _ = scene.objects.takeCalls()
        try store.runArchivePass()
        #expect(scene.objects.takeCalls() == [] && store.archiveStatus?.lag == .zero)

        scene.objects.fail { _ in true }
        _ = try fill(store)
        scene.clock.advance(5000)
        #expect(failure(store.archiveNow) == "the bucket is away")
        try store.runHousekeeping()
        let status = ArchiveStatus(
            pendingRecords: 30, lag: .seconds(5), problem: "the bucket is away")
        #expect(store.archiveStatus == status)
        #expect(try partition.all(from: .offset(30)).count == 30)
        #expect(failure { _ = try partition.all() } == "the bucket is away")

        scene.objects.fail { _ in false }
        try store.close()
        #expect(try restoredOffsets() == Array(0..<60))
    }

    @Test(
        "a disk that has filled while the bucket was away gets room when it is back",
        arguments: [0, 5000], [false, true])
    func fullDisk(localBytes: Int, isReopened: Bool) throws {
        let small = Scene(diskBytes: 400_000)
        let sizes = ArchiveSizes(
            pieceBytes: 16_000, smallPieceBytes: 200, pageEntries: 2, rangeBytes: 256)
        let settings = scene.settings(localBytes: localBytes, sizes: sizes)
        scene.objects.fail { _ in true }
        var store = try small.open("/store", settings, reserveBytes: 32 << 10)
        #expect(failure { _ = try fill(store, 10_000) }.contains("no space"))
        let end = try store.topic("t").partition(0).endOffset
        try store.runHousekeeping()
        #expect(failure(store.archiveNow) == "the bucket is away")
        if isReopened {
            try store.close()
            store = try small.open("/store", settings, reserveBytes: 32 << 10)
        }

        scene.objects.fail { _ in false }
        try store.archiveNow()
        try store.runHousekeeping()
        let partition = try fill(store, 500)
        #expect(try partition.all().map(\.offset) == Array(0..<end + 500))
        try store.close()
        #expect(try restoredOffsets() == Array(0..<end + 500))
    }

    @Test("a catalog that is written while the volume is not mounted does not count")
    func unmounted() throws {
        let store = try scene.open("/store", scene.settings(localBytes: 0))
        let log = try fill(store).core.log
        scene.objects.fail { [files = scene.world.files] call in
            if call.hasPrefix("PUT store/catalogs") { try? files.rename("/bucket", to: "/volume") }
            return false
        }
        #expect(try failure(store.archiveNow).contains("gone away") && log.logStartOffset == .zero)
    }

    @Test(
        "uploads go on after a loss is accepted, and the archive keeps its records",
        arguments: [1, 3], [false, true])
    func acceptedLoss(archived: Int, isRemoved: Bool) throws {
        let settings = scene.settings(sizes: ArchiveSizes())
        var store = try scene.open("/store", settings)
        _ = try fill(store, archived)
        try store.archiveNow()
        scene.objects.fail { _ in true }
        _ = try fill(store, 3 - archived)
        try store.close()
        scene.objects.fail { _ in false }
        let path = "/store/t-0/" + LogFileName.name(.zero, .log)
        if isRemoved {
            try scene.world.files.remove(path)
        } else {
            let file = try scene.world.files.open(path, .readWrite)
            try file.write(Bytes("?"), at: file.size() / 2)
        }
        let lost = try LogStore.acceptLoss("/store", world: scene.world).map(\.offsets)
        #expect(lost == [isRemoved ? 0..<3 : 1..<2])
        store = try scene.open("/store", settings)
        _ = try fill(store, 1)
        try store.archiveNow()
        try store.close()
        #expect(try restoredOffsets() == (0...3).filter { $0 < archived || !lost[0].contains($0) })
    }

    @Test("close ends a wait for a store that hangs, and warns")
    func hanging() throws {
        var settings = scene.settings()
        settings.closeTimeout = .zero
        let store = try scene.open("/store", settings)
        _ = try fill(store, 1)
        scene.objects.hold()
        try store.close()
        #expect(scene.messages.withLock { $0.last }?.contains("closeTimeout") == true)
        #expect(store.archiveStatus == nil)
    }

    @Test("a program that runs only briefly leaves no growing garbage")
    func brief() throws {
        var counts: [Int] = []
        for _ in 0..<12 {
            let store = try scene.open("/store", scene.settings(sizes: ArchiveSizes()))
            try store.openTopic("t").append("one more")
            try store.close()
            scene.clock.advance(3_600_000)
            counts.append(try scene.objects.keys().count)
        }
        #expect(try counts[11] == counts[3] && restoredOffsets().count == 12)
    }

    @Test("whatever would miss evicted records refuses")
    func evicted() throws {
        let store = try scene.open("/store", scene.settings(localBytes: 1000))
        let partition = try fill(store)
        try store.archiveNow()
        try store.runHousekeeping()
        #expect(
            try (1000..<2024).contains(partition.core.log.sizeInBytes) && partition.startOffset == 0
        )
        let reader = try ReadOnlyStore.open("/store", files: scene.world.files).topic("t")
        func first(_ position: ReadPosition) throws -> Int64? {
            var records = reader.reader(from: position)
            return try records.next()?.offset
        }
        #expect(try first(.offset(29)) == 29)
        var refusals = [
            failure { _ = try first(.earliest) },
            failure { _ = try first(.time(0)) }, failure { try partition.topic.update(.compacted) },
        ]
        try store.close()
        refusals.append(failure { _ = try scene.open("/store", nil) })
        refusals.append(
            failure {
                _ = try LogDirectory.open("/store", world: scene.world, hooks: StoreDirectory.hooks)
            })
        for refusal in refusals { #expect(refusal.contains("only in the")) }

        // Once they are deleted, the store is an ordinary one again.
        let again = try scene.open("/store", scene.settings())
        try again.topic("t").partition(0).deleteRecords(before: 28)
        try again.close()
        #expect(try scene.open("/store", nil).topic("t").partition(0).all().count == 2)
    }

    @Test("retention goes from the oldest evicted record on", arguments: [true, false])
    func retention(byAge: Bool) throws {
        let store = try scene.open("/store", scene.settings(localBytes: 1000))
        let partition = try fill(store, 9) {
            if byAge { $0.retention = .seconds(100) } else { $0.retentionBytes = 6000 }
        }
        scene.clock.advance(60_000)
        _ = try fill(store, 12)
        // Old timestamps on the disk must not expire what is in the archive.
        for _ in 0..<15 {
            try partition.append(RecordBytes(String(repeating: "y", count: 100)), timestamp: 5)
        }
        try store.archiveNow()
        try store.runHousekeeping()
        #expect(try partition.startOffset == 0)
        scene.clock.advance(60_000)
        _ = try fill(store, 9)
        try store.archiveNow()
        #expect(try partition.startOffset == 9 && partition.all().count == 36)
        try store.archiveNow()
        #expect(try restoredOffsets() == Array(9..<45))
    }

    @Test("a key that is deleted and compacted away between two uploads stays deleted")
    func tombstone() throws {
        let store = try scene.open("/store", scene.settings())
        let partition = try fill(store, 1) {
            ($0.cleanup, $0.compaction.deletedKeyRetention, $0.compaction.dirtyRatio) = (
                .compact, .zero, 0
            )
        }
        try partition.append("old", key: "gone")
        try store.archiveNow()
        try partition.append(nil, key: "gone")
        for _ in 0..<3 {
            _ = try fill(store, 8)
            scene.clock.advance(70_000)
            try store.runHousekeeping()
        }
        try #require(try partition.newestRecord(forKey: "gone") == nil)
        try store.archiveNow()
        #expect(try scene.restored().topic("t").partition(0).all() == partition.all())
    }

    @Test(
        "a second store, a copy, or a store in the wrong place writes nothing until it takes over")
    func ownership() throws {
        let first = try scene.open("/first", scene.settings())
        _ = try fill(first, 3)
        try first.archiveNow()
        let keys = try scene.objects.keys()
        let empty = try scene.open("/empty", scene.settings())
        #expect(failure(empty.archiveNow).contains("another store"))
        try empty.close()

        try LogStore.restore(from: scene.settings(), to: "/copy", world: scene.world)
        #expect(try scene.objects.keys() == keys)
        let copy = try scene.open("/copy", scene.settings())
        _ = try fill(copy, 1)
        try copy.archiveNow()
        _ = try fill(first, 5)
        #expect(failure(first.archiveNow).contains("a copy of this store"))
        #expect(try restoredOffsets().count == 4)

        try first.takeOverArchive()
        _ = try fill(copy, 1)
        #expect(
            try failure(copy.archiveNow).contains("a copy of this store")
                && restoredOffsets().count == 8)
        try first.close()
        var elsewhere = scene.settings()
        elsewhere.objects = FaultyObjectStore("/other", scene.world)
        let moved = try scene.open("/first", elsewhere)
        #expect(failure(moved.archiveNow).contains("does not have this store's archive"))
        try moved.takeOverArchive()
        #expect(
            try LogStore.restore(from: elsewhere, to: "/last", world: scene.world).copiedBytes > 800
        )
    }

    @Test("a store that has lost archived records does not replace them")
    func behind() throws {
        var store = try scene.open("/store", scene.settings())
        let log = try fill(store, 4).core.log
        try store.archiveNow()
        try log.truncate(to: Offset(2))
        scene.objects.fail { _ in true }
        try store.close()
        scene.objects.fail { _ in false }
        for _ in 0..<2 {
            store = try scene.open("/store", scene.settings())
            _ = try fill(store, 3)
            #expect(failure(store.archiveNow).contains("has lost records"))
            try store.close()
        }
        #expect(try restoredOffsets() == [0, 1, 2, 3])
    }

    @Test(
        "a restore needs an archive and an empty directory, and an unfinished one cannot be opened")
    func restoring() throws {
        func restore(_ path: String) throws {
            try LogStore.restore(from: scene.settings(), to: path, world: scene.world)
        }
        #expect(failure { try restore("/new") }.contains("has no archive"))
        let store = try scene.open("/store", scene.settings())
        _ = try fill(store)
        try store.close()
        #expect(failure { try restore("/store") }.contains("missing or empty"))
        // The files are moved aside, so that they stay as a kill would leave them.
        scene.objects.fail { [files = scene.world.files] call in
            guard call.contains(".piece 0..<") else { return false }
            try? files.rename("/new", to: "/killed")
            return true
        }
        #expect(failure { try restore("/new") } == "the bucket is away")
        try scene.world.files.rename("/killed", to: "/new")
        #expect(failure { _ = try scene.open("/new", nil) }.contains("has not finished"))
        #expect(
            failure { _ = try ReadOnlyStore.open("/new", files: scene.world.files) }.contains(
                "has not finished"))
        scene.objects.fail { _ in false }
        try restore("/new")
        #expect(try scene.open("/new", nil).topic("t").partition(0).all().count == 30)
    }

    @Test(
        "on real files and threads a store archives by itself, and a read that hangs holds up no append"
    )
    func continuous() async throws {
        let root = NSTemporaryDirectory() + "apus-archive-\(UUID())"
        defer { try? FileManager.default.removeItem(atPath: root) }
        let objects = FaultyObjectStore(root + "/bucket", .posix(log: scene.world.log))
        var settings = ArchiveSettings(objects)
        (settings.interval, settings.localBytes, settings.cacheBytes) = (.milliseconds(5), 0, 0)
        var options = LogStore.Options()
        (options.archive, options.diskThreads) = (settings, 1)
        let store = try await LogStore.open(root + "/store", options: options)
        let partition = try fill(store)
        try await eventually { try partition.core.log.logStartOffset != .zero }

        #expect(failure { try store.backup(to: root + "/backup") }.contains("only in the archive"))

        objects.hold()
        async let oldest = partition.read(from: .earliest, maxRecords: 1)
        try await eventually { objects.hasHeldCalls }
        try await partition.append("last")
        objects.release()
        #expect(try await oldest.map(\.offset) == [0])
        try await store.close()

        try await LogStore.restore(from: ArchiveSettings(objects), to: root + "/copy")
        let copy = try await LogStore.open(root + "/copy").topic("t")
        #expect(try copy.partition(0).all().count == 31)
    }
}
