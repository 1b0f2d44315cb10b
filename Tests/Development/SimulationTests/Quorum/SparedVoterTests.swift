import ApusCoordination
import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("The voter that a quorum seed leaves out when its faults end", .needsOptimiser)
struct SparedVoterTests {
    private let cluster = QuorumCluster(seed: 1, voters: 3)
    private let leader: BrokerID
    private let followers: [BrokerID]

    init() throws {
        cluster.startAll()
        cluster.run(milliseconds: 3000)
        let leader = try #require(cluster.active).id
        self.leader = leader
        followers = cluster.ids.filter { $0 != leader }
    }

    @Test(
        "is restarted by an earlier fault only if it is not kept down", arguments: [false, true])
    func pendingStart(isKeptDown: Bool) throws {
        let id = followers[0]
        cluster.restartsStoppedNodes = true
        cluster.step(id, .stopAsked)
        try #require(cluster.run(milliseconds: 3000) { $0.nodes[id]?.machine == nil })

        cluster.endFaults()
        if isKeptDown { cluster.keepDown(id) } else { cluster.crash(id, losingPower: true) }
        let hasStarted = cluster.run(milliseconds: 3000) { $0.nodes[id]?.machine != nil }
        #expect(hasStarted == !isKeptDown)

        cluster.healAndExpectProgress()
        #expect(cluster.rules.violation == nil)
    }

    @Test("is not one that the majority needs after a pending removal")
    func pendingRemoval() throws {
        let (removed, needed) = (followers[0], followers[1])
        #expect(cluster.canSpareAfterRemovals(needed))

        let replica = try #require(cluster.nodes[removed]).replica
        let ticket = cluster.ask(.removeVoter(replica), of: leader)
        try #require(cluster.outcomes[ticket] == nil)
        try #require(cluster.canSpare(needed), "no log has the removal yet")
        #expect(!cluster.canSpareAfterRemovals(needed))
        #expect(cluster.canSpareAfterRemovals(removed))

        #expect(cluster.run(milliseconds: 3000) { $0.outcomes[ticket] == .noError })
    }
}
