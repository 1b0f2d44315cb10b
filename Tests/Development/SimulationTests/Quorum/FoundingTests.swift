import ApusCoordination
import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import Testing

@testable import ApusSimulation

@Suite("Controllers without a cluster", .needsOptimiser)
struct FoundingTests {
    @Test(
        "found one together, at once when all are there",
        arguments: [1, 2, 3, 5], [true, false])
    func together(count: Int, hasIDs: Bool) {
        let world = FoundingWorld(seed: 1, of: count, hasIDs: hasIDs)
        for number in 0..<count { world.start(number) }
        #expect(world.run(milliseconds: 500) { $0.isOneCluster })
        #expect(world.nodes.allSatisfy { $0.disk.founders?.count == count })
    }

    @Test("wait for the last one, and for one that names others")
    func waiting() {
        let world = FoundingWorld(seed: 1, of: 3)
        world.names[2] = ["node-3"]
        for number in 0..<2 { world.start(number) }
        world.run(milliseconds: 60_000)
        world.start(2)
        world.run(milliseconds: 60_000)
        #expect(world.nodes.allSatisfy { $0.disk.cluster == nil })
        world.crash(2)
        world.names = [:]
        world.start(2)
        #expect(world.run(milliseconds: 3000) { $0.isOneCluster })
    }

    @Test("are one cluster in the end, whoever crashes when, and if one loses its disk")
    func faults() {
        for seed in 0..<300 as Range<UInt64> {
            #expect(throws: Never.self, "seed \(seed)") { try FoundingWorld.run(seed: seed) }
        }
    }

    // MARK: One machine, by hand

    private static func candidate(_ id: Int32, directory: UInt64, process: UInt64)
        -> FoundingCandidate
    {
        FoundingCandidate(
            voter: QuorumCluster.voter(
                QuorumReplica(id: BrokerID(id), directoryID: UUID128(high: 1, low: directory))),
            process: UUID128(high: 2, low: process), controllers: ["a", "b"])
    }

    /// Node 2 of two, and what it asked node 1 first.
    private func second() -> (FoundingMachine, FoundingMachine.Question?) {
        var machine = FoundingMachine(
            Self.candidate(2, directory: 2, process: 2),
            among: [NamedController(address: "a", id: BrokerID(1))], isNamed: true,
            random: SeededRandomSource(seed: 1), at: MonotonicTime(nanoseconds: 0))
        let question = questions(step(&machine, .timePassed)).first
        return (machine, question)
    }

    private func step(
        _ machine: inout FoundingMachine, _ event: FoundingMachine.Event, at milliseconds: Int64 = 0
    ) -> [FoundingMachine.Effect] {
        var effects: [FoundingMachine.Effect] = []
        machine.step(
            event, at: MonotonicTime(nanoseconds: milliseconds * 1_000_000), into: &effects)
        return effects
    }

    private func questions(_ effects: [FoundingMachine.Effect]) -> [FoundingMachine.Question] {
        effects.compactMap { if case .ask(let question) = $0 { question } else { nil } }
    }

    private func decision(_ effects: [FoundingMachine.Effect]) -> FoundingMachine.Decision? {
        effects.lazy.compactMap { if case .decided(let decision) = $0 { decision } else { nil } }
            .first
    }

    private static let founding = FoundCluster(
        id: "c",
        founders: VoterSet([
            candidate(1, directory: 1, process: 1).voter,
            candidate(2, directory: 2, process: 2).voter,
        ]), kraftVersion: 1, hasLeader: false)

    @Test("do not take a late founding by one that was told since that they are empty")
    func lateFounding() throws {
        var (machine, question) = second()
        let first = try #require(question)
        // Node 1 has founded the cluster and lost its disk, and asks again.
        _ = step(&machine, .asked(QuorumTicket(1), by: BrokerID(1)))
        #expect(decision(step(&machine, .answered(first, .cluster(Self.founding)))) == nil)
        // An answer to a later question counts.
        let again = try #require(questions(step(&machine, .timePassed, at: 100)).first)
        #expect(
            decision(step(&machine, .answered(again, .cluster(Self.founding)), at: 100))
                == .found(clusterID: "c", Self.founding.founders))
        #expect(step(&machine, .asked(QuorumTicket(2), by: BrokerID(1)), at: 100).isEmpty)
    }

    @Test(
        "follow a cluster that does not know them once it has a leader, and catch up if it is static",
        arguments: [(false, 1), (true, 1), (true, 0)] as [(Bool, Int16)])
    func strangers(hasLeader: Bool, kraftVersion: Int16) throws {
        var (machine, question) = second()
        let other = FoundCluster(
            id: "c", founders: VoterSet([Self.candidate(2, directory: 9, process: 2).voter]),
            kraftVersion: kraftVersion, hasLeader: hasLeader)
        let decision = decision(
            step(&machine, .answered(try #require(question), .cluster(other))))
        switch (hasLeader, kraftVersion) {
        case (false, _): #expect(decision == nil)
        case (true, 0): #expect(decision == .catchUp(clusterID: "c"))
        default: #expect(decision == .follow(clusterID: "c"))
        }
    }

    @Test("do not join a static quorum without knowing its voters")
    func unnamedVoters() throws {
        var machine = FoundingMachine(
            Self.candidate(2, directory: 2, process: 2),
            among: [NamedController(address: "a", id: nil)], isNamed: true,
            random: SeededRandomSource(seed: 1), at: MonotonicTime(nanoseconds: 0))
        let question = try #require(questions(step(&machine, .timePassed)).first)
        let other = FoundCluster(id: "c", founders: VoterSet([]), kraftVersion: 0, hasLeader: true)
        guard
            case .giveUp(let reason)? = decision(
                step(&machine, .answered(question, .cluster(other))))
        else {
            Issue.record("it should give up")
            return
        }
        #expect(reason.contains("set controller.quorum.voters") && !reason.contains("--format"))
    }

    @Test("do not found a cluster with one that has restarted between the two rounds")
    func newProcess() throws {
        var machine = FoundingMachine(
            Self.candidate(1, directory: 1, process: 1),
            among: [NamedController(address: "b", id: BrokerID(2))], isNamed: true,
            random: SeededRandomSource(seed: 1), at: MonotonicTime(nanoseconds: 0))
        var question = try #require(questions(step(&machine, .timePassed)).first)
        for process in [2, 3, 3] as [UInt64] {
            let answer = FoundingAnswer.empty(Self.candidate(2, directory: 2, process: process))
            let effects = step(&machine, .answered(question, answer))
            guard let next = questions(effects).first else {
                #expect(process == 3 && decision(effects) != nil)
                return
            }
            question = next
        }
        Issue.record("two equal rounds should be enough")
    }
}
