import ApusPrimitives
import LogCore
import Testing

@Suite("A store that is open for less than a housekeeping interval at a time")
struct BriefRunTests {
    private static let hour: Int64 = 3_600_000
    private let rig = StoreRig()

    /// Opens the store, appends, and lets time pass afterwards. Returns how many records the opening found.
    @discardableResult
    private func run(
        _ path: String = StoreRig.path, appending count: Int, closes: Bool = true,
        settings: TopicSettings = TopicSettings(), thenWaits pause: Int64 = hour
    ) throws -> Int {
        var options = LogStore.Options()
        options.housekeepingInterval = .milliseconds(Self.hour)
        let store = try LogStore.open(path, options: options, world: rig.world)
        let topic = try store.openTopic("t", settings: settings.withSmallSegments)
        let found = try topic.values.count
        for _ in 0..<count {
            try topic.append(RecordBytes(String(repeating: "x", count: 600)), key: "k")
        }
        if closes { try store.close() }
        rig.clock.advance(by: pause)
        return found
    }

    private var keepingADay: TopicSettings {
        var settings = TopicSettings()
        settings.retention = .milliseconds(24 * Self.hour)
        return settings
    }

    @Test("it gets retention and compaction once in each interval", arguments: [true, false])
    func bounded(isCompacted: Bool) throws {
        var settings = isCompacted ? TopicSettings.compacted : TopicSettings()
        if !isCompacted { settings.retentionBytes = 1000 }
        let found = try (0..<6).map { _ in
            try run(appending: 5, settings: settings, thenWaits: Self.hour / 2)
        }
        #expect(found == [0, 5, 10, 2, 7, 2])
    }

    @Test("without a close, the next opening deletes only what had expired during the last run")
    func neverClosed() throws {
        let found = try [5, 3, 0, 0].map {
            try run(appending: $0, closes: false, settings: keepingADay, thenWaits: 48 * Self.hour)
        }
        #expect(found == [0, 5, 3, 3])
    }

    @Test("runs that only read delete nothing", arguments: [true, false])
    func reading(closes: Bool) throws {
        try run(appending: 5, settings: keepingADay, thenWaits: 48 * Self.hour)
        for _ in 0..<4 { #expect(try run(appending: 0, closes: closes) == 5) }
    }

    @Test("a restored backup keeps its expired records for an interval after its first change")
    func restored() throws {
        try run(appending: 5, settings: keepingADay, thenWaits: 48 * Self.hour)
        try rig.open().backup(to: StoreRig.backupPath)
        let found = try (0..<3).map { _ in try run(StoreRig.backupPath, appending: 1) }
        #expect(found == [5, 6, 2])
    }
}
