import ApusLogEngine
import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusSimulation

@Suite("The list of synced logs", .needsOptimiser) struct SyncedLogsTests {
    private let scene: JournalScene
    private let first = UUID128(high: 3, low: 4)
    private let second = UUID128(high: 3, low: 5)
    private let synced: SyncedLogs
    private var ids: [TopicPartition] { scene.logs.map(\.topicPartition) }

    init() throws {
        scene = try JournalScene()
        synced = SyncedLogs(of: scene.directory, incarnation: first)
        for log in scene.logs { synced.add(log) }
        synced.store()
    }

    /// What a later start finds.
    private func listed(by life: UUID128) -> Set<TopicPartition> {
        SyncedLogs(of: scene.directory, incarnation: UUID128(high: 5, low: 6)).logs(listedBy: life)
    }

    @Test("the other logs stay listed when one is withdrawn")
    func withdrawal() {
        #expect(listed(by: first) == Set(ids))
        synced.withdraw([ids[0]])
        #expect(listed(by: first) == Set(ids[1...]))
    }

    @Test("among many logs, additions and withdrawals are stored at once, and deleted logs soon")
    func many() throws {
        let scene = try JournalScene(logs: 300)
        let synced = SyncedLogs(of: scene.directory, incarnation: first)
        let ids = scene.logs.map(\.topicPartition)
        func listed() throws -> Int {
            try scene.disk.readAll("/logs/apus-synced", limit: .max).array.count { $0 == 10 } - 2
        }
        for log in scene.logs[3...] { synced.add(log) }
        synced.store()
        synced.withdraw([ids[9]])
        #expect(try listed() == 296)
        try scene.directory.deleteLog(ids[10])
        for log in scene.logs[..<3] {
            synced.add(log)
            synced.store()
            #expect(
                SyncedLogs(of: scene.directory, incarnation: second).logs(listedBy: first).contains(
                    log.topicPartition))
        }
        #expect(try listed() == 298)
    }

    @Test("a withdrawal on a full disk removes the list until there is room")
    func fullDisk() {
        scene.disk.faults.capacity = 0
        synced.withdraw([ids[0]])
        #expect(listed(by: first).isEmpty)
        scene.disk.faults.capacity = nil
        synced.store()
        #expect(listed(by: first) == Set(ids[1...]))
    }

    @Test("a start finds the list, whether the start before it has registered or not")
    func carriedOver() {
        let next = SyncedLogs(of: scene.directory, incarnation: second)
        next.carryOver(from: first)
        #expect(listed(by: first) == Set(ids) && listed(by: second) == Set(ids))
        next.withdraw([ids[0]])
        #expect(listed(by: first) == Set(ids[1...]) && listed(by: second) == Set(ids[1...]))
        next.inherit(from: first)
        #expect(!next.contains(scene.logs[0]) && next.contains(scene.logs[1]))
    }

    @Test("what was carried over goes when the metadata catches up with a later incarnation")
    func laterPredecessor() {
        let next = SyncedLogs(of: scene.directory, incarnation: second)
        next.carryOver(from: first)
        next.carryOver(from: UUID128(high: 7, low: 8))
        #expect(listed(by: second).isEmpty)
    }

    @Test("what was carried over goes if another incarnation has come between")
    func otherPredecessor() {
        let next = SyncedLogs(of: scene.directory, incarnation: second)
        next.carryOver(from: first)
        next.inherit(from: UUID128(high: 7, low: 8))
        #expect(listed(by: second).isEmpty && !next.contains(scene.logs[0]))
    }
}
