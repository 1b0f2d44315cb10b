import ApusGroupsAndTransactions
import ApusMetadata
import ApusPrimitives
import ApusReplication
import ApusWireProtocol
import Testing

@testable import ApusRequests

@Suite("Share sessions and their waiting fetches") struct ShareSessionTableTests {
    private final class Waiter: PartitionWaiter {
        private let count = Guarded(0)
        var wakeCount: Int { count.withLock { $0 } }
        func wake(at _: Int) { count.withLock { $0 += 1 } }
    }

    private func keys(_ indexes: Int32...) -> [SharePartitionKey] {
        indexes.map { SharePartitionKey(group: "g", topic: .zero, partition: PartitionIndex($0)) }
    }

    @Test("partitions take turns, also when every second request only acknowledges")
    func turns() throws {
        var table = ShareSessionTable()
        let member = try ShareMember(group: "g", id: "a")
        let opened = try table.open(member, on: 1, with: keys(0, 1, 0), limit: 1)
        #expect(opened.partitions.map(\.key) == keys(0, 1))
        _ = try table.advance(member, epoch: 1, changes: nil)
        #expect(
            try table.advance(member, epoch: 2, changes: ([], [])).partitions.map(\.key)
                == keys(1, 0))
        let changed = try table.advance(member, epoch: 3, changes: (keys(2), keys(0)))
        #expect(changed.partitions.map(\.key) == keys(1, 2) && changed.released.isEmpty)
        #expect(table.close(connection: 1).flatMap(\.released).map(\.key) == keys(1, 2))
    }

    @Test("the partitions of all sessions are bounded, and a closed session makes room")
    func bound() throws {
        var table = ShareSessionTable(totalLimit: 3)
        let (first, second) = (
            try ShareMember(group: "g", id: "a"), try ShareMember(group: "g", id: "b")
        )
        _ = try table.open(first, on: 1, with: keys(0, 1), limit: 9)
        #expect(throws: Refusal.self) { try table.open(second, on: 2, with: keys(0, 1), limit: 9) }
        #expect(throws: Refusal.self) {
            try table.advance(first, epoch: 1, changes: (keys(2, 3), []))
        }
        _ = try table.advance(first, epoch: -1, changes: nil)
        #expect(try table.open(second, on: 2, with: keys(0, 1, 2), limit: 9).partitions.count == 3)
    }

    @Test("a long group id, which is hashed with each partition, leaves room for fewer partitions")
    func longGroupID() throws {
        var request = ShareFetchRequest()
        (request.groupId, request.memberId) = (String(repeating: "g", count: 32_767), "a")
        request.topics = [.init()]
        request.topics[0].partitions = (0..<513).map { index in
            .with { $0.partitionIndex = index }
        }
        #expect(throws: Refusal.self) { _ = try ShareRequest(request) }

        request.topics[0].partitions.removeLast()
        let parsed = try ShareRequest(request)
        var table = ShareSessionTable()
        _ = try table.open(parsed.member, on: 1, with: parsed.changes?.added ?? [], limit: 1)
        #expect(throws: Refusal.self) {
            _ = try table.advance(parsed.member, epoch: 1, changes: (keys(512), []))
        }
    }

    @Test("one of a hundred waiting fetches is woken, and wakes the next when it leaves")
    func noHerd() {
        let (waiters, all) = (ShareWaiters(), (0..<100).map { _ in Waiter() })
        for waiter in all { waiters.add(waiter, mayDecline: false) }
        waiters.wakeNext()
        waiters.remove(all[50])
        waiters.remove(all[0])
        #expect(all.map(\.wakeCount) == [1, 1] + Array(repeating: 0, count: 98))
    }
}
