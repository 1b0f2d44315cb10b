import ApusCoordination
import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("A voter that comes back empty under its old name", .needsOptimiser)
struct EmptyVoterTests {
    /// A static quorum that has a leader and a few records.
    private func quorum(of count: Int = 3, isStatic: Bool = true) throws -> (
        QuorumCluster, leader: BrokerID, followers: [BrokerID]
    ) {
        let cluster = QuorumCluster(seed: 1, voters: count, isStatic: isStatic)
        cluster.startAll()
        cluster.run(milliseconds: 3000)
        try cluster.commit()
        let leader = try #require(cluster.active).id
        return (cluster, leader, cluster.ids.filter { $0 != leader })
    }

    @Test("does not help to elect a lagging voter", arguments: [3, 5], [true, false])
    func laggingVoter(count: Int, isStatic: Bool) throws {
        let (cluster, leader, followers) = try quorum(of: count, isStatic: isStatic)
        let (lagging, emptied) = (followers.suffix(count / 2), followers[0])
        for id in lagging { cluster.crash(id, losingPower: false) }
        try cluster.commit()
        for id in cluster.ids { cluster.crash(id, losingPower: false) }
        cluster.format(emptied)
        for id in lagging + [emptied] { cluster.start(id) }
        #expect(!cluster.run(milliseconds: 20_000) { $0.leader != nil })

        cluster.start(leader)
        cluster.expectRecovery()
    }

    @Test("does not vote after a crash in the middle of catching up")
    func secondCrash() throws {
        let (cluster, leader, followers) = try quorum()
        let (emptied, lagging) = (followers[0], followers[1])
        cluster.network.cuts = [.init(from: lagging, to: leader), .init(from: leader, to: lagging)]
        for _ in 0..<3 { try cluster.commit() }
        cluster.batchesInAnswer = 1
        cluster.format(emptied)
        cluster.start(emptied)
        try #require(cluster.run(milliseconds: 1000) { $0.nodes[emptied]?.disk.syncedEnd != .zero })
        cluster.crash(leader, losingPower: false)
        cluster.crash(emptied, losingPower: true)
        cluster.start(emptied)
        #expect(!cluster.run(milliseconds: 20_000) { $0.leader != nil })
        cluster.expectRecovery()
    }

    @Test("does not help a deposed leader to commit")
    func deposedLeader() throws {
        let (cluster, deposed, followers) = try quorum()
        cluster.isolate(deposed)
        for id in followers { cluster.advanceClock(of: id, milliseconds: 2000) }
        try #require(cluster.run(milliseconds: 2000) { $0.active?.id != deposed })
        try cluster.commit()
        let successor = try #require(cluster.active).id
        let emptied = try #require(followers.first { $0 != successor })
        cluster.crash(successor, losingPower: true)
        cluster.network.heal()
        cluster.format(emptied)
        try #require(cluster.leader == deposed)
        cluster.propose()
        cluster.start(emptied)
        cluster.run(milliseconds: 10_000)
        cluster.expectRecovery()
    }

    @Test(
        "begins no new cluster with another empty voter while the third responds", arguments: 0..<3)
    func twoEmptyVoters(survivor: Int) throws {
        let (cluster, _, _) = try quorum()
        cluster.run(milliseconds: 100)
        for id in cluster.ids where id != cluster.ids[survivor] { cluster.format(id) }
        cluster.expectRecovery()
    }

    @Test("gets its vote back in a quorum of two")
    func twoVoters() throws {
        let (cluster, leader, _) = try quorum(of: 2)
        cluster.format(leader)
        cluster.expectRecovery()
    }

    @Test(
        "a new quorum forms from a majority, and a late voter counts once it has caught up",
        arguments: [3, 5], 0..<5 as Range<UInt64>)
    func lateVoter(count: Int, seed: UInt64) throws {
        let cluster = QuorumCluster(seed: seed, voters: count, isStatic: true)
        let late = cluster.ids[cluster.configured.majority]
        for id in cluster.ids where id < late { cluster.start(id) }
        try #require(cluster.run(milliseconds: 6000) { $0.active != nil })
        cluster.start(late)
        #expect(cluster.run(milliseconds: 200) { $0.nodes[late]?.machine?.awaitsVote == false })

        cluster.crash(try #require(cluster.active).id, losingPower: false)
        #expect(cluster.run(milliseconds: 6000) { $0.active != nil })
    }

    @Test("a new quorum of two of three survives a crash right after its first election")
    func crashedFounders() throws {
        let cluster = QuorumCluster(seed: 1, voters: 3, isStatic: true)
        let founders = cluster.ids.prefix(2)
        for id in founders { cluster.start(id) }
        try #require(
            cluster.run(milliseconds: 6000) { $0.nodes.values.contains { $0.disk.end > .zero } })
        for id in founders { cluster.crash(id, losingPower: false) }
        for id in founders { cluster.start(id) }
        #expect(cluster.run(milliseconds: 12_000) { $0.active != nil })
    }

    @Test("is not recorded with its lost directory when the quorum becomes dynamic")
    func upgrade() throws {
        let (cluster, leader, followers) = try quorum()
        try #require(cluster.run(milliseconds: 12_000) { $0.active?.machine?.unreadyVoters == [] })
        cluster.format(followers[0])
        cluster.start(followers[0])
        cluster.run(milliseconds: 500)
        #expect(cluster.nodes[leader]?.machine?.unreadyVoters == [followers[0]])
    }

    @Test("with auto-join it awaits its vote until that is committed")
    func autoJoin() throws {
        let cluster = QuorumCluster(seed: 1, voters: 3)
        cluster.joinsByItself = true
        cluster.startAll()
        cluster.run(milliseconds: 3000)
        #expect(cluster.nodes.values.allSatisfy { $0.machine?.awaitsVote == false })
        for id in cluster.ids {
            cluster.crash(id, losingPower: true)
            cluster.loseDisk(of: id)
            cluster.start(id)
            try #require(
                cluster.run(milliseconds: 20_000) { $0.nodes[id]?.machine?.awaitsVote == false })
        }
        cluster.expectRecovery()
    }
}

extension QuorumCluster {
    func commit() throws {
        let before = rules.committedEnd
        propose()
        try #require(run(milliseconds: 1000) { $0.rules.committedEnd > before })
    }

    fileprivate func isolate(_ id: BrokerID) {
        for other in ids {
            network.cuts.formUnion([.init(from: id, to: other), .init(from: other, to: id)])
        }
    }

    /// Gives the node a new disk, as `--format` leaves it. In a dynamic quorum it has the old directory id.
    func format(_ id: BrokerID) {
        crash(id, losingPower: true)
        if configured.count > 0 {
            loseDisk(of: id)
        } else if let old = nodes[id]?.disk {
            nodes[id]?.disk = QuorumDisk(replica: old.replica, founding: old.startControls)
        }
        nodes[id]?.disk.election = .initial
    }

    fileprivate func expectRecovery(sourceLocation: SourceLocation = #_sourceLocation) {
        healAndExpectProgress()
        run(milliseconds: 1000)
        #expect(rules.violation == nil, sourceLocation: sourceLocation)
        #expect(
            nodes.values.allSatisfy { $0.machine?.awaitsVote == false },
            sourceLocation: sourceLocation)
    }
}
