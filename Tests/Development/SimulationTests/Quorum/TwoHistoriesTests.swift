import ApusCoordination
import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import Testing

@testable import ApusSimulation

/// `QuorumRules` knows one history, so these tests compare the disks themselves.
@Suite("Two metadata logs that began separately", .needsOptimiser)
struct TwoHistoriesTests {
    private func quorum(isStatic: Bool, seed: UInt64 = 1) throws -> QuorumCluster {
        let cluster = QuorumCluster(seed: seed, voters: 3, isStatic: isStatic)
        cluster.startAll()
        cluster.run(milliseconds: 3000)
        for _ in 0..<5 { try cluster.commit() }
        cluster.run(milliseconds: 1000)
        return cluster
    }

    /// Voters 1 and 2 lose their disks while voter 3 is down, and begin again.
    private func beginAgain(_ cluster: QuorumCluster, records: Int) throws {
        cluster.crash(BrokerID(3), losingPower: false)
        for id in cluster.ids.prefix(2) { cluster.format(id) }
        for id in cluster.ids.prefix(2) { cluster.start(id) }
        cluster.pass(milliseconds: 8000)
        try #require(cluster.active != nil)
        for _ in 0..<records { cluster.propose() }
        cluster.pass(milliseconds: 1000)
    }

    @Test(
        "a voter halts beside two wiped ones, and no log changes", arguments: [1, 20],
        1...4 as ClosedRange<UInt64>)
    func survivor(records: Int, seed: UInt64) throws {
        let cluster = try quorum(isStatic: true, seed: seed)
        try beginAgain(cluster, records: records)
        let before = cluster.logs
        cluster.start(BrokerID(3))
        cluster.pass(milliseconds: 20_000)
        #expect(Array(cluster.halts.keys) == [BrokerID(3)])
        #expect(cluster.logs == before)
    }

    @Test("the history outlasts the first batch, also on a node that only got a snapshot")
    func afterSnapshots() throws {
        let (cluster, survivor) = (try quorum(isStatic: true), BrokerID(3))
        for id in cluster.ids { cluster.takeSnapshot(on: id, trimming: true) }
        cluster.format(survivor)
        cluster.start(survivor)
        cluster.run(milliseconds: 8000)
        try #require(cluster.nodes[survivor]?.disk.start != .founding)
        try beginAgain(cluster, records: 20)
        // Without a history the survivor would take this snapshot in place of its own.
        for id in cluster.ids.prefix(2) { cluster.takeSnapshot(on: id, trimming: true) }
        let before = cluster.logs
        cluster.start(survivor)
        cluster.pass(milliseconds: 20_000)
        #expect(Array(cluster.halts.keys) == [survivor])
        #expect(cluster.logs == before)
    }

    @Test(
        "a second beginning that has committed nothing is never mixed with the first",
        arguments: 1...8 as ClosedRange<UInt64>)
    func uncommittedBeginning(seed: UInt64) throws {
        let (cluster, survivor) = (try quorum(isStatic: true, seed: seed), BrokerID(3))
        let wiped = cluster.ids.prefix(2)
        let kept = try #require(cluster.logs[survivor])
        cluster.crash(survivor, losingPower: false)
        for id in wiped { cluster.format(id) }
        for id in wiped { cluster.start(id) }
        try #require(
            cluster.pass(milliseconds: 8000) { wiped.contains { cluster.logs[$0] != [] } })
        for id in wiped where cluster.logs[id] == [] { cluster.crash(id, losingPower: false) }
        cluster.start(survivor)
        cluster.pass(milliseconds: 20_000)
        #expect(cluster.logs[survivor]?.starts(with: kept) == true)
        for log in cluster.logs.values where log.contains(kept[1]) {
            #expect(log.starts(with: kept))
        }
    }

    @Test(
        "a voter that is formatted as the only one halts, and the cluster goes on",
        arguments: [true, false], [1, 50] as [Int32])
    func standalone(namesHistories: Bool, epoch: Int32) throws {
        let (cluster, id) = (try quorum(isStatic: false), BrokerID(1))
        if !namesHistories { cluster.tampering.event = Self.withoutHistory }
        cluster.crash(id, losingPower: true)
        cluster.run(milliseconds: 8000)
        let replica = QuorumReplica(id: id, directoryID: UUID128(high: 2, low: 1))
        cluster.nodes[id]?.disk = QuorumDisk(
            replica: replica, founding: [.kraftVersion(1), .voters([QuorumCluster.voter(replica)])])
        cluster.nodes[id]?.disk.election = ElectionState(epoch: LeaderEpoch(epoch - 1))
        let (leader, before) = (try #require(cluster.active).id, cluster.logs)
        cluster.start(id)
        cluster.pass(milliseconds: 10_000)
        #expect(Array(cluster.halts.keys) == [id])
        #expect(cluster.active?.id == leader)
        for other in cluster.ids.dropFirst() { #expect(cluster.logs[other] == before[other]) }
    }

    /// Messages as Kafka's nodes send them.
    private static func withoutHistory(_ event: QuorumEvent, _: QuorumMachine) -> QuorumEvent {
        switch event {
        case .answered(let id, var answer):
            answer.history = nil
            return .answered(id, answer)
        case .request(let ticket, .vote(var request)):
            request.history = nil
            return .request(ticket, .vote(request))
        case .request(let ticket, .beginEpoch(var request)):
            request.history = nil
            return .request(ticket, .beginEpoch(request))
        case .request(let ticket, .fetch(var request)):
            request.history = nil
            return .request(ticket, .fetch(request))
        default: return event
        }
    }

    @Test("without histories, a voter halts if the leader lacks what its snapshot has")
    func snapshotAsProof() throws {
        let (cluster, survivor) = (try quorum(isStatic: true), BrokerID(3))
        cluster.tampering.event = Self.withoutHistory
        cluster.takeSnapshot(on: survivor, trimming: true)
        try beginAgain(cluster, records: 1)
        cluster.start(survivor)
        cluster.pass(milliseconds: 20_000)
        #expect(cluster.halts[survivor]?.contains("leads without records") == true)
    }

    @Test("without histories and snapshots, Raft alone mixes the logs")
    func raftAlone() throws {
        let cluster = try quorum(isStatic: true)
        cluster.tampering.event = Self.withoutHistory
        try beginAgain(cluster, records: 20)
        cluster.start(BrokerID(3))
        cluster.pass(milliseconds: 20_000)
        let (old, new) = (cluster.logs[BrokerID(3)], cluster.logs[BrokerID(1)])
        #expect(old?.first != new?.first && old?.last == new?.last)
    }
}

extension QuorumCluster {
    fileprivate var logs: [BrokerID: [StoredBatch]] { nodes.mapValues(\.disk.batches) }

    /// As `run`, but goes on after a rule is broken.
    @discardableResult
    fileprivate func pass(milliseconds: Int64, until isDone: () -> Bool = { false }) -> Bool {
        agenda.run(until: now.adding(milliseconds: milliseconds), or: isDone)
    }
}
