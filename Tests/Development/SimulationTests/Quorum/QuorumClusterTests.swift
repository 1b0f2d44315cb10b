import ApusCoordination
import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("A quorum in virtual time", .needsOptimiser)
struct QuorumClusterTests {
    @Test("a sole voter leads without waiting")
    func soleVoter() {
        let cluster = QuorumCluster(seed: 1, voters: 1, isStatic: true)
        cluster.startAll()
        #expect(cluster.run(milliseconds: 20) { $0.active != nil })
        // It may get company later, which needs its entry in the log.
        #expect(cluster.nodes[BrokerID(1)]?.machine?.log.voters.kraftVersion == 1)
        #expect(cluster.nodes[BrokerID(1)]?.machine?.voters.replicas.first?.directoryID != .zero)
    }

    @Test(
        "a new cluster has a leader soon after a majority has started",
        arguments: 0..<10 as Range<UInt64>, [0, 30, 700, 10_000])
    func firstElection(seed: UInt64, pause: Int) {
        let cluster = QuorumCluster(seed: seed, voters: 3)
        cluster.start(BrokerID(1))
        cluster.run(milliseconds: pause)
        cluster.start(BrokerID(2))
        if pause == 0 { cluster.start(BrokerID(3)) }
        #expect(cluster.run(milliseconds: 400) { $0.active != nil })
        #expect(cluster.rules.violation == nil)
    }

    @Test("a voter that is alone asks seldom", arguments: [false, true])
    func loneVoter(hasKnownLeader: Bool) {
        let cluster = QuorumCluster(seed: 4, voters: 3)
        cluster.start(BrokerID(1))
        if hasKnownLeader {
            cluster.start(BrokerID(2))
            #expect(cluster.run(milliseconds: 12_000) { $0.active != nil })
            cluster.run(milliseconds: 1000)
            cluster.crash(BrokerID(2), losingPower: false)
        }
        cluster.run(milliseconds: 10_000)
        var requestCount = 0
        cluster.tampering.effect = { effect, _ in
            if case .send = effect { requestCount += 1 }
            return [.perform(effect)]
        }
        cluster.run(milliseconds: 10_000)
        #expect(requestCount < 120)
        #expect(cluster.rules.violation == nil)
    }

    @Test("a killed leader is replaced within a second", arguments: 0..<10 as Range<UInt64>)
    func failover(seed: UInt64) {
        let cluster = QuorumCluster(seed: seed, voters: 3)
        cluster.startAll()
        #expect(cluster.run(milliseconds: 12_000) { $0.active != nil })
        cluster.run(milliseconds: 1000)
        let leader = cluster.active?.id ?? BrokerID.none
        cluster.crash(leader, losingPower: false)
        #expect(cluster.run(milliseconds: 1000) { $0.active != nil })
        #expect(cluster.rules.violation == nil)
    }

    @Test("a leader that stops cleanly is replaced at once", arguments: 0..<10 as Range<UInt64>)
    func cleanStop(seed: UInt64) {
        let cluster = QuorumCluster(seed: seed, voters: 3)
        cluster.startAll()
        #expect(cluster.run(milliseconds: 12_000) { $0.active != nil })
        cluster.run(milliseconds: 1000)
        let leader = cluster.active?.id ?? BrokerID.none
        cluster.step(leader, .stopAsked)
        #expect(cluster.run(milliseconds: 100) { $0.active != nil && $0.active?.id != leader })
        #expect(cluster.run(milliseconds: 100) { $0.nodes[leader]?.machine == nil })
        #expect(cluster.rules.violation == nil)
    }

    @Test("a leader that stops does not wait for a candidate that is gone")
    func allStop() throws {
        let cluster = QuorumCluster(seed: 1, voters: 3)
        cluster.startAll()
        #expect(cluster.run(milliseconds: 12_000) { $0.active != nil })
        cluster.run(milliseconds: 1000)
        let leader = try #require(cluster.active?.id)
        let others = [1, 2, 3].map { BrokerID($0) }.filter { $0 != leader }
        // So the candidate needs the leader's vote.
        cluster.crash(others[0], losingPower: true)
        cluster.step(leader, .stopAsked)
        let hasVoted = cluster.run(milliseconds: 3000) {
            if case .unattached? = $0.nodes[leader]?.machine?.role { true } else { false }
        }
        try #require(hasVoted)
        for id in others {
            cluster.crash(id, losingPower: false)
            cluster.step(leader, .voterGone(id))
        }
        #expect(cluster.run(milliseconds: 100) { $0.nodes[leader]?.machine == nil })
    }

    @Test("a voter whose address has changed gets it into the log", arguments: 1...3)
    func changedAddress(id: Int32) {
        let cluster = QuorumCluster(seed: 2, voters: 3)
        cluster.startAll()
        #expect(cluster.run(milliseconds: 12_000) { $0.active != nil })
        cluster.crash(BrokerID(id), losingPower: false)
        cluster.ports[BrokerID(id)] = 7777
        cluster.start(BrokerID(id))
        let isKnown = cluster.run(milliseconds: 20_000) { cluster in
            cluster.nodes.values.allSatisfy {
                $0.machine?.voters[BrokerID(id)]?.endpoints.first?.port == 7777
            }
        }
        // The restarted leader follows now, and tells the new one.
        #expect(isKnown)
        #expect(cluster.rules.violation == nil)
    }

    @Test("voters by configuration are in the log once the operator wants it, and can change then")
    func dynamicVoters() throws {
        let cluster = QuorumCluster(seed: 3, voters: 3, observers: 1, isStatic: true)
        cluster.startAll()
        #expect(cluster.run(milliseconds: 12_000) { $0.active != nil })
        let leader = try #require(cluster.active?.id)
        // The others have not said yet what they know.
        #expect(cluster.active?.machine?.unreadyVoters.count == 2)
        cluster.step(leader, .dynamicVotersAsked)
        #expect(cluster.run(milliseconds: 12_000) { $0.active?.machine?.unreadyVoters == [] })
        #expect(cluster.active?.machine?.log.voters.kraftVersion == 0)
        cluster.step(leader, .dynamicVotersAsked)
        let isDone = cluster.run(milliseconds: 1000) { cluster in
            cluster.nodes.values.allSatisfy { node in
                node.machine?.log.voters.kraftVersion == 1
                    && node.machine?.highWatermark == node.machine?.log.end
                    && node.machine?.voters.replicas
                        == cluster.ids.prefix(3).compactMap {
                            cluster.nodes[$0]?.replica
                        }
            }
        }
        #expect(isDone)
        let new = try #require(cluster.nodes[BrokerID(4)]?.replica)
        let ticket = cluster.ask(
            .addVoter(.init(voter: new, endpoints: QuorumCluster.endpoints(of: new.id))), of: leader
        )
        #expect(cluster.run(milliseconds: 3000) { $0.outcomes[ticket] == .noError })
        cluster.crash(leader, losingPower: true)
        cluster.healAndExpectProgress()
        #expect(cluster.rules.violation == nil)
    }

    @Test("a controller gets a vote by itself, and again after its disk was replaced")
    func joining() {
        let (cluster, id) = (QuorumCluster(seed: 5, voters: 3, observers: 1), BrokerID(4))
        cluster.joinsByItself = true
        cluster.startAll()
        let isVoter = { (cluster: QuorumCluster) in
            guard let replica = cluster.nodes[id]?.replica else { return false }
            return cluster.active?.machine?.voters.contains(replica) == true
        }
        #expect(cluster.run(milliseconds: 12_000, until: isVoter))
        cluster.crash(id, losingPower: true)
        cluster.loseDisk(of: id)
        cluster.start(id)
        #expect(!isVoter(cluster))
        #expect(cluster.run(milliseconds: 12_000, until: isVoter))
        #expect(cluster.active?.machine?.voters.count == 4)
        cluster.healAndExpectProgress()
        #expect(cluster.rules.violation == nil)
    }

    @Test("a minority decides nothing, and its leader resigns")
    func minority() {
        let cluster = QuorumCluster(seed: 3, voters: 3)
        cluster.startAll()
        #expect(cluster.run(milliseconds: 12_000) { $0.active != nil })
        cluster.run(milliseconds: 1000)
        let leader = cluster.active?.id ?? BrokerID.none
        for id in cluster.ids where id != leader { cluster.crash(id, losingPower: true) }
        cluster.propose()
        let committed = cluster.rules.committedEnd
        cluster.run(milliseconds: 20_000)
        #expect(cluster.rules.committedEnd == committed)
        #expect(cluster.active == nil)
        cluster.healAndExpectProgress()
        #expect(cluster.rules.violation == nil)
    }
}
