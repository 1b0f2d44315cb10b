import ApusArchive
import ApusLogEngine
import ApusPrimitives
import ApusTestDoubles
import ApusTestSupport
import Testing

@testable import LogCore

@Suite("A store's archive across restarts, and after its bucket was put back")
struct StoreLifetimeTests {
    private let scene = Scene()
    private var files: any FileSystem { scene.world.files }

    private func append(_ count: Int, to name: String = "t", in store: LogStore) throws {
        var settings = name == "table" ? TopicSettings.compacted : TopicSettings()
        settings.segmentBytes = 1024
        let topic = try store.openTopic(name, settings: settings)
        for _ in 0..<count {
            try topic.append(RecordBytes(String(repeating: "x", count: 100)), key: "k")
        }
    }

    private func counts(in store: LogStore) throws -> [Int] {
        try store.topics().map { try $0.partition(0).all().count }
    }

    /// Returns a function that puts the bucket back to what it has now.
    private func saveBucket() throws -> () throws -> Void {
        let saved = try scene.objects.keys().map {
            (path: "/bucket/" + $0, bytes: try files.readAll("/bucket/" + $0, limit: 1 << 20))
        }
        return {
            for key in try scene.objects.keys() { try files.remove("/bucket/" + key) }
            for (path, bytes) in saved { try files.replace(path, with: bytes) }
        }
    }

    @Test(
        "the next upload makes a bucket whole that was put back",
        arguments: [nil, "t", "u"], [true, false])
    func putBack(growing: String?, isReopened: Bool) throws {
        var store = try scene.open("/store", scene.settings())
        for name in ["t", "table", "u"] { try append(1, to: name, in: store) }
        try store.archiveNow()
        let putBack = try saveBucket()
        for _ in 0..<3 {
            for name in ["t", "table"] { try append(4, to: name, in: store) }
            try store.archiveNow()
        }
        if isReopened {
            try store.close()
            store = try scene.open("/store", scene.settings())
        }
        try putBack()
        if let growing { try append(1, to: growing, in: store) }
        let expected = try counts(in: store)
        if isReopened { try store.close() } else { try store.archiveNow() }
        #expect(try counts(in: scene.restored()) == expected)
    }

    @Test(
        "pieces of a failed upload are not relied on after the bucket was put back",
        arguments: [false, true])
    func putBackAfterFailure(closes: Bool) throws {
        let store = try scene.open("/store", scene.settings())
        try append(1, in: store)
        try store.archiveNow()
        let putBack = try saveBucket()
        try append(20, in: store)
        try append(1, to: "u", in: store)
        let log = try store.topic("t").partition(0).core.log
        let prefix = try #require(store.archiver?.archive.entry(of: log)).archive.prefix
        scene.objects.fail { $0.hasPrefix("PUT") && !$0.contains(prefix) }
        #expect(failure(store.archiveNow) == "the bucket is away")
        scene.objects.fail { _ in false }
        try putBack()
        if closes { try store.close() } else { try store.archiveNow() }
        #expect(try counts(in: scene.restored()) == [21, 1])
    }

    @Test(
        "the lag goes on across a restart", arguments: ["", "PUT store/catalogs"], [true, false])
    func lag(failing: String, closes: Bool) throws {
        try scene.open("/store", scene.settings()).close()
        // Nothing is pending, so this time does not count.
        scene.clock.advance(100_000)
        scene.objects.fail { $0.hasPrefix(failing) }
        for run in Int64(0)..<3 {
            let store = try scene.open("/store", scene.settings())
            #expect(store.archiveStatus?.pendingRecords == run)
            #expect(store.archiveStatus?.lag == .seconds(5 * run))
            try append(1, in: store)
            if closes { try store.close() }
            scene.clock.advance(5000)
        }
    }

    @Test("a program that runs only briefly evicts")
    func briefEviction() throws {
        var options = LogStore.Options()
        options.archive = scene.settings(localBytes: 0)
        options.housekeepingInterval = .seconds(3600)
        for _ in 0..<3 {
            let store = try LogStore.open("/store", options: options, world: scene.world)
            try append(20, in: store)
            try store.close()
            scene.clock.advance(3_600_000)
        }
        #expect(try files.list("/store/t-0").count { $0.contains(".log") } == 1)
        #expect(try counts(in: scene.open("/store", options.archive)) == [60])
    }

    @Test("an upload that is overdue after a crash begins at once")
    func overdueUpload() async throws {
        var settings = scene.settings()
        settings.interval = .seconds(3600)
        try append(3, in: scene.open("/store", settings))
        scene.clock.advance(3_600_000)
        let store = try scene.open("/store", settings)
        try await eventually { store.archiveStatus?.pendingRecords == 0 }
        #expect(try counts(in: scene.restored()) == [3])
    }

    @Test("a restore that fails leaves its directory as it was", arguments: [true, false])
    func failedRestore(exists: Bool) throws {
        let store = try scene.open("/store", scene.settings())
        try append(200, in: store)
        try store.close()
        let small = Scene(diskBytes: 20_000).world
        if exists { try small.files.createDirectory("/new") }
        let error = failure {
            try LogStore.restore(from: scene.settings(), to: "/new", world: small)
        }
        #expect(error.contains("no space"))
        #expect(try small.files.list(exists ? "/new" : "/") == [])
    }
}
