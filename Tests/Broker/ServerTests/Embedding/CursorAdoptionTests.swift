import ApusLogEngine
import ApusPrimitives
import ApusWireProtocol
import LogCore
import Testing

@Suite("The cursors of an embedded store become consumer groups")
struct CursorAdoptionTests {
    private let fixture: BrokerFixture
    private let directory: String
    private let files = PosixFileSystem()

    /// A store with ten records in `t`, whose cursors `billing` and `mail` are at 4 and 6.
    init() throws {
        fixture = try BrokerFixture()
        directory = "\(fixture.directory)/store"
        let store = try LogStore.open(directory)
        let topic = try store.createTopic("t")
        try topic.append((0..<10).map { NewRecord("\($0)") })
        try store.cursor(named: "billing").commit(4, in: topic.partition(0))
        let records = try topic.partition(0).read(from: .earliest, maxRecords: 6)
        try store.transaction {
            try $0.commit(store.cursor(named: "mail"), after: records, in: topic)
        }
        try store.close()
    }

    private func serve() throws {
        try fixture.restart(with: ["log.dirs=\(directory)", "offsets.topic.num.partitions=3"])
    }

    private func offsets(_ groups: String...) throws -> [Int64] {
        try groups.map { try GroupClient(fixture, group: $0).committed() }
    }

    private func commit(_ offset: Int64, _ group: String) throws {
        let client = try GroupClient(fixture, group: group)
        _ = try client.committed()
        #expect(try client.commit(offset) == 0)
    }

    /// Stops the broker, and lets the program move its cursors.
    private func move(_ cursors: KeyValuePairs<String, Int64>) throws {
        fixture.stop()
        let store = try LogStore.open(directory)
        for (name, offset) in cursors {
            try store.cursor(named: name).commit(offset, in: store.topic("t").partition(0))
        }
        try store.close()
    }

    @Test("the first client finds the offsets, and a deleted group does not come back")
    func once() throws {
        try serve()
        #expect(try offsets("billing", "mail", "other") == [4, 6, -1])
        var request = DeleteGroupsRequest()
        request.groupsNames = ["mail"]
        #expect(try fixture.connect().call(request).results.map(\.errorCode) == [0])
        try commit(1, "billing")
        try serve()
        #expect(try offsets("billing", "mail") == [1, -1])
    }

    @Test("a start that ended before its note keeps newer commits, also lower ones")
    func lostNote() throws {
        try serve()
        try commit(1, "billing")
        try commit(9, "mail")
        fixture.stop()
        try files.remove("\(directory)/apus-groups")
        try serve()
        #expect(try offsets("billing", "mail") == [1, 9])
        #expect(try files.attributes("\(directory)/apus-groups") != nil)
    }

    @Test("when program and broker take turns, a cursor moves its group forward only")
    func turns() throws {
        try serve()
        try commit(9, "mail")
        try move(["billing": 8, "mail": 7, "new": 2])
        try serve()
        #expect(try offsets("billing", "mail", "new") == [8, 9, 2])
    }

    @Test("if the note cannot be written, clients are served and the next start writes it")
    func unwritableNote() throws {
        try files.createDirectory("\(directory)/apus-groups.tmp")
        try serve()
        #expect(try offsets("billing") == [4])
        #expect(try files.attributes("\(directory)/apus-groups") == nil)
        try commit(2, "billing")
        try files.removeDirectory("\(directory)/apus-groups.tmp")
        try serve()
        #expect(try offsets("billing", "mail") == [2, 6])
        #expect(try files.attributes("\(directory)/apus-groups") != nil)
    }

    @Test("a store whose cursors have no position gets no offsets topic")
    func withoutPositions() throws {
        let store = try LogStore.open(directory)
        for name in try store.cursorNames() { try store.cursor(named: name).delete() }
        try store.close()
        try serve()
        var request = MetadataRequest()
        request.topics = nil
        #expect(try fixture.connect().call(request).topics.compactMap(\.name) == ["t"])
    }
}
