import ApusPrimitives
import Synchronization
import Testing

@testable import ApusLogEngine
@testable import LogCore

@Suite("Retention that follows the cursors")
struct CursorRetentionTests {
    private let scene: Scene
    private var settings = TopicSettings()

    init() throws {
        scene = try Scene()
        settings.deletesAfterCursors = ["billing", "mail"]
        settings.segmentBytes = 1024
    }

    private func open() throws -> LogStore { try LogStore.open(scene.path, world: scene.world) }

    /// A topic of two partitions with 30 records each.
    private func filled(_ store: LogStore) throws -> Topic {
        let topic = try store.createTopic("t", partitions: 2, settings: settings)
        for number in 0..<60 { try topic.partition(number % 2).append("record \(number)") }
        return topic
    }

    private func commit(_ name: String, _ offset: Int64, _ topic: Topic, partition: Int = 0) throws
    {
        try topic.store.cursor(named: name).commit(offset, in: topic.partition(partition))
    }

    private func starts(_ topic: Topic) throws -> [Int64] {
        try topic.store.runHousekeeping()
        return try topic.partitions.map { try $0.startOffset }
    }

    @Test("each partition starts at its slowest cursor, and its old segments go")
    func slowest() throws {
        var topic = try filled(open())
        #expect(try starts(topic) == [0, 0])
        try commit("billing", 30, topic)
        try commit("billing", 30, topic, partition: 1)
        #expect(try starts(topic) == [0, 0], "mail has not begun")
        try commit("mail", 20, topic)
        #expect(try starts(topic) == [20, 0])
        #expect(try !scene.names().contains("00000000000000000000.log"))
        try topic.store.close()
        topic = try open().topic("t")
        #expect(topic.settings == settings)
        #expect(try topic.partition(0).startOffset == 20)
        try commit("mail", 30, topic, partition: 1)
        #expect(try starts(topic) == [20, 30])
        var reader = topic.reader()
        #expect(try reader.values().count == 10)
    }

    @Test("a cursor that the settings do not name counts too, until it is deleted")
    func unnamed() throws {
        let store = try open()
        let (topic, other) = (try filled(store), try store.createTopic("other"))
        try other.append("kept")
        for name in settings.deletesAfterCursors {
            for partition in 0..<2 { try commit(name, 25, topic, partition: partition) }
            try commit(name, 1, other)
        }
        try commit("elsewhere", 0, other)
        try commit("audit", 5, topic)
        #expect(try starts(topic) == [5, 0])
        try store.cursor(named: "audit").delete()
        #expect(try starts(topic) == [25, 25])
        try store.cursor(named: "elsewhere").delete()
        #expect(try starts(other) == [0], "it does not have the setting")
    }

    @Test("cursors that transactions move count, and the transactions' own notes do not")
    func transactions() throws {
        let store = try open()
        let topic = try filled(store)
        let records = try topic.partition(0).read(from: .earliest, maxRecords: 7)
        try store.transaction { transaction in
            try transaction.append("more", to: topic.partition(1))
            for name in settings.deletesAfterCursors {
                try transaction.commit(store.cursor(named: name), after: records, in: topic)
            }
        }
        #expect(try starts(topic) == [7, 0])
    }

    @Test("a position that could not be synced deletes nothing")
    func unsynced() throws {
        let store = try open()
        let topic = try filled(store)
        try commit("billing", 30, topic)
        scene.faults.plan.withLock { $0.syncFails = true }
        #expect(throws: LogStoreError.self) { try commit("mail", 30, topic) }
        try store.deletePassedRecords()
        #expect(topic.core.present[0].log.checkpointValues()?.start ?? .zero == .zero)
        #expect(scene.lines.contains("are kept for now"))
    }

    @Test("settings that cannot work are refused")
    func refused() throws {
        let store = try open()
        var settings = settings
        settings.cleanup = .compact
        func refusal() -> String {
            storeError { try store.createTopic("t", settings: settings) }?.description ?? ""
        }
        #expect(refusal().contains("needs a cleanup of delete"))
        settings.cleanup = .delete
        for name in ["", "a,b", "a b"] {
            settings.deletesAfterCursors = [name]
            #expect(refusal() == LogStoreError.invalidCursorName(name).description)
        }
        settings.deletesAfterCursors = Set((0...1000).map { "c\($0)" })
        #expect(refusal().contains("not from 0 to 1000"))
    }
}
