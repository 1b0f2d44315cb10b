import ApusCoordination
import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("Nodes fail while the voters change", .needsOptimiser)
struct VoterChangeFaultTests {
    private func running(voters: Int, observers: Int = 0) throws -> (QuorumCluster, BrokerID) {
        let cluster = QuorumCluster(seed: 1, voters: voters, observers: observers)
        cluster.startAll()
        cluster.run(milliseconds: 3000)
        return (cluster, try #require(cluster.active).id)
    }

    @Test(
        "a new voter that has not read its own addition helps to elect a leader",
        arguments: [false, true])
    func unreadAddition(losingPower: Bool) throws {
        let (cluster, leader) = try running(voters: 2, observers: 1)
        let (other, new) = (BrokerID(3 - leader.rawValue), BrokerID(3))
        cluster.tampering.effect = { [unowned cluster] effect, _ in
            if case .append = effect { cluster.network.cuts.insert(.init(from: leader, to: new)) }
            return [.perform(effect)]
        }
        let replica = try #require(cluster.nodes[new]).replica
        cluster.ask(
            .addVoter(.init(voter: replica, endpoints: QuorumCluster.endpoints(of: new))),
            of: leader)
        cluster.run(milliseconds: 100)
        try #require(cluster.nodes[other]?.machine?.voters.count == 3)
        try #require(cluster.nodes[new]?.machine?.isVoter == false)

        cluster.crash(leader, losingPower: losingPower)
        cluster.network.heal()
        #expect(cluster.run(milliseconds: 8000) { $0.active != nil })
    }

    @Test(
        "a voter is not removed if the rest needs one that has just died",
        arguments: [false, true])
    func removalAfterDeath(removesLeader: Bool) throws {
        let (cluster, leader) = try running(voters: 3)
        let followers = cluster.ids.filter { $0 != leader }
        cluster.crash(followers[0], losingPower: false)
        let removed = try #require(cluster.nodes[removesLeader ? leader : followers[1]]).replica
        let ticket = cluster.ask(.removeVoter(removed), of: leader)
        cluster.run(milliseconds: 10_000)
        #expect(cluster.outcomes[ticket] == .invalidRequest)
        let machine = try #require(cluster.active?.machine)
        #expect(machine.voters.count == 3)

        let dead = try #require(cluster.nodes[followers[0]]).replica
        let second = cluster.ask(.removeVoter(dead), of: leader)
        #expect(cluster.run(milliseconds: 100) { $0.outcomes[second] == .noError })
    }

    @Test("a removed voter is an observer only if it runs", arguments: [false, true])
    func removedVoter(runs: Bool) throws {
        let (cluster, leader) = try running(voters: 3)
        let id = try #require(cluster.ids.first { $0 != leader })
        let removed = try #require(cluster.nodes[id]).replica
        if !runs { cluster.crash(id, losingPower: false) }
        let ticket = cluster.ask(.removeVoter(removed), of: leader)
        cluster.run(milliseconds: 5000)
        try #require(cluster.outcomes[ticket] == .noError)
        let machine = try #require(cluster.active?.machine)
        #expect(machine.observers(at: cluster.now) == (runs ? [removed] : []))
    }

    @Test("a voter's new address is committed at once")
    func newAddress() throws {
        let (cluster, leader) = try running(voters: 3)
        let moved = try #require(cluster.ids.first { $0 != leader })
        cluster.crash(moved, losingPower: false)
        cluster.ports[moved] = 9999
        cluster.start(moved)
        let isRecorded = cluster.run(milliseconds: 100) { cluster in
            guard let machine = cluster.active?.machine, let end = machine.highWatermark
            else { return false }
            return machine.log.voters.state(below: end).voters[moved]?.endpoints.first?.port == 9999
        }
        #expect(isRecorded)
    }

    @Test("the leader reports a new address until it is committed")
    func unrecordedAddress() throws {
        let (cluster, leader) = try running(voters: 3)
        let moved = try #require(cluster.ids.first { $0 != leader })
        func unrecordedPort() -> UInt16? {
            guard let machine = cluster.active?.machine, let voter = machine.voters[moved]
            else { return nil }
            return machine.unrecordedEndpoints(of: voter, at: cluster.now)?.first?.port
        }
        #expect(unrecordedPort() == nil)
        cluster.crash(moved, losingPower: false)
        cluster.ports[moved] = 9999
        cluster.slowestSync = 300
        cluster.start(moved)
        #expect(cluster.run(milliseconds: 1000) { _ in unrecordedPort() == 9999 })
        #expect(cluster.run(milliseconds: 1000) { _ in unrecordedPort() == nil })
        #expect(cluster.active?.machine?.voters[moved]?.endpoints.first?.port == 9999)
    }

    @Test("old voters that have heard of a forced quorum cannot elect a leader without it")
    func forcedQuorum() throws {
        let (cluster, leader) = try running(voters: 3)
        let survivor = try #require(cluster.ids.first { $0 != leader })
        let old = cluster.ids.filter { $0 != survivor }
        for id in cluster.ids { cluster.crash(id, losingPower: false) }
        let disk = try #require(cluster.nodes[survivor]).disk
        let latest = try #require(disk.election).epoch
        let forced = try #require(
            ForcedQuorum(of: QuorumCluster.voter(disk.replica), after: latest))
        // The worst case: they learn the epoch, and the survivor stops before they fetch.
        for id in old {
            cluster.nodes[id]?.disk.election = ElectionState(epoch: forced.epoch, leader: survivor)
            cluster.start(id)
        }
        #expect(!cluster.run(milliseconds: 30_000) { $0.leader != nil })
        #expect(old.allSatisfy { cluster.nodes[$0]?.machine?.epoch == forced.epoch })
        #expect(cluster.rules.violation == nil)
    }
}
