import ApusPrimitives
import Testing

@testable import ApusLogEngine
@testable import LogCore

@Suite("The cursors of a store, as a broker reads them")
struct StoredCursorsTests {
    private let scene: Scene

    init() throws { scene = try Scene() }

    /// Runs `body` with the topic `t`, which has two partitions of at least five records.
    private func withTopic(_ body: (Topic) throws -> Void) throws {
        let store = try LogStore.open(scene.path, world: scene.world)
        let topic = try store.openTopic("t", partitions: 2)
        for _ in 0..<10 { try topic.append("x") }
        try body(topic)
        try store.close()
    }

    private func commit(_ name: String, _ offset: Int64, _ topic: Topic, partition: Int = 0) throws
    {
        try topic.store.cursor(named: name).commit(offset, in: topic.partition(partition))
    }

    private func read(for cluster: String = "one", noting: Bool = false) throws -> [String]? {
        let directory = try scene.open()
        let cursors = try StoredCursors(in: directory, newTo: cluster)
        if noting { try cursors?.noteAdoption() }
        try directory.close()
        return cursors?.positions.map { "\($0.cursor) \($0.partition) \($0.offset)" }
    }

    @Test("each cluster gets a position until it has noted it, and again when it has moved")
    func once() throws {
        try withTopic { _ in }
        #expect(try read() == nil)
        try withTopic { topic in
            for offset in 1...2 as ClosedRange<Int64> { try commit("a", offset, topic) }
            try commit("a", 3, topic, partition: 1)
            try commit("deleted", 1, topic)
            try topic.store.cursor(named: "deleted").delete()
            try topic.store.transaction { try $0.append("x", to: topic) }
        }
        #expect(try read() == ["a t-0 2", "a t-1 3"])
        #expect(try read(noting: true) == ["a t-0 2", "a t-1 3"])
        #expect(try read() == nil)
        try withTopic { try commit("a", 4, $0) }
        #expect(try read() == ["a t-0 4"])
        #expect(try read(for: "two") == ["a t-0 4", "a t-1 3"])
    }

    @Test("a note that makes no sense counts as missing")
    func damagedNote() throws {
        try withTopic { try commit("a", 1, $0) }
        _ = try read(noting: true)
        let (files, path) = (PosixFileSystem(), scene.path + "/apus-groups")
        let head = try #require(files.readAll(path, limit: 1000).text).dropLast(2)
        for text in ["?", head + "99\n", head + "-5\n", head + String(repeating: "1", count: 99)] {
            try files.open(path, .replace).write(Bytes(String(text)), at: 0)
            #expect(try read() == ["a t-0 1"])
        }
    }
}
