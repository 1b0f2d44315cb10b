import ApusPrimitives
import Testing

@testable import ApusReplication

@Suite("A replica's state machine")
struct ReplicaMachineTests {
    private typealias Effects = ReplicaMachine.Effects

    /// Broker 1's replica of a partition on brokers 1 to 3.
    private final class Replica {
        var machine: ReplicaMachine
        var now = MonotonicTime(nanoseconds: 0)

        init(_ leadership: Leadership, minimum: Int = 1) {
            machine = ReplicaMachine(
                node: BrokerID(1), leadership, minInSyncReplicas: minimum, maxLag: 1000)
        }

        /// A leader in epoch 5 whose log ends at 10, with nothing committed before its election.
        static func leader(inSync: [Int32], minimum: Int = 1) -> Replica {
            let replica = Replica(led(by: 1, epoch: 5, inSync: inSync), minimum: minimum)
            replica.step(.epochStarted(logEnd: Offset(10), highWatermark: .zero))
            return replica
        }

        var highWatermark: Int64? { machine.role?.highWatermark.rawValue }
        var proposal: LeaderRole.Proposal? { machine.role?.openProposal }

        @discardableResult func step(_ event: ReplicaMachine.Event) -> Effects {
            var effects: Effects = []
            machine.step(event, at: now, mayJoin: { _, _ in true }, into: &effects)
            return effects
        }

        func append(upTo end: Int64) {
            let now = now
            _ = machine.appended(upTo: Offset(end), at: now) { _, _ in true }
        }

        @discardableResult func fetch(by follower: Int32, from offset: Int64) -> Effects {
            let progress = LeaderRole.Progress(
                logEnd: Offset(offset), logStart: .zero, brokerEpoch: .none)
            return machine.fetched(by: BrokerID(follower), progress, at: now) { _, _ in true }
        }
    }

    private static func led(
        by leader: Int32, epoch: Int32, inSync: [Int32] = [1, 2, 3], change: Int32 = 0,
        limit: Int = 3
    ) -> Leadership {
        Leadership(
            leader: BrokerID(leader), epoch: LeaderEpoch(epoch),
            assignment: LeaderRole.Assignment(
                replicas: [1, 2, 3].map { BrokerID($0) }, inSync: inSync.map { BrokerID($0) },
                partitionEpoch: PartitionEpoch(change)), inSyncLimit: limit)
    }

    @Test(
        "an election ends all waits and sets the phase",
        arguments: [(Int32(1), ReplicaMachine.Phase.leading), (2, .following), (-1, .idle)])
    func election(leader: Int32, phase: ReplicaMachine.Phase) {
        let replica = Replica.leader(inSync: [1, 2])
        #expect(replica.step(.metadataChanged(Self.led(by: leader, epoch: 6))) == .endWaits)
        #expect(replica.machine.phase == phase)
        #expect(replica.machine.role == nil)
        #expect(replica.machine.mustStartEpoch == (leader == 1))
    }

    @Test("a reassignment that ends within a leader epoch leaves no replica being added")
    func reassignmentEnds() {
        var before = Self.led(by: 2, epoch: 5, inSync: [2, 3], limit: 2)
        before.adding = [BrokerID(1)]
        let replica = Replica(before)
        replica.step(.metadataChanged(Self.led(by: 2, epoch: 5, change: 1)))
        #expect(replica.machine.leadership.adding.isEmpty)
    }

    @Test("metadata of an earlier leader epoch or partition epoch changes nothing")
    func oldMetadata() {
        let replica = Replica(Self.led(by: 1, epoch: 5, change: 3))
        #expect(replica.step(.metadataChanged(Self.led(by: 2, epoch: 4, change: 9))) == [])
        let older = Self.led(by: 1, epoch: 5, inSync: [1], change: 2, limit: 1)
        #expect(replica.step(.metadataChanged(older)) == [])
        #expect(replica.machine.isLeading)
        #expect(replica.machine.leadership.assignment.inSync.count == 3)
        #expect(replica.machine.leadership.inSyncLimit == 3)
    }

    @Test("a replica that is elected during a truncation leads only after it")
    func electedDuringTruncation() {
        let replica = Replica(Self.led(by: 2, epoch: 5))
        replica.step(.truncationStarted)
        replica.step(.metadataChanged(Self.led(by: 1, epoch: 6)))
        #expect(replica.machine.phase == .truncating)
        #expect(replica.machine.servedLeader == BrokerID(1))
        #expect(!replica.machine.mustStartEpoch && !replica.machine.canMove)
        replica.step(.truncationEnded)
        #expect(replica.machine.mustStartEpoch)
    }

    @Test("a retired replica stays retired")
    func retired() {
        let replica = Replica(Self.led(by: 2, epoch: 5))
        replica.step(.truncationStarted)
        #expect(replica.step(.retired(isDeleted: true)) == .endWaits)
        replica.step(.truncationEnded)
        #expect(replica.step(.metadataChanged(Self.led(by: 1, epoch: 6))) == [])
        #expect(replica.machine.phase == .retired(isDeleted: true))
        #expect(replica.machine.servedLeader == .none && !replica.machine.canMove)
    }

    @Test("a move starts a new generation, and the leader keeps waiting for a proposed replica")
    func move() {
        let replica = Replica.leader(inSync: [1])
        #expect(replica.fetch(by: 2, from: 10) == .propose)
        let before = replica.machine.generation
        #expect(replica.step(.moveStarted) == .endWaits)
        #expect(replica.machine.servedLeader == .none)
        replica.now = replica.now.adding(milliseconds: 5000)
        #expect(replica.step(.moveEnded) == .highWatermarkMoved)
        #expect(replica.machine.generation != before)
        replica.append(upTo: 11)
        #expect(replica.highWatermark == 10)
    }

    @Test(
        "a response to a proposal that the metadata ended leaves the next one open",
        arguments: [true, false])
    func lateResponse(isAccepted: Bool) throws {
        let replica = Replica.leader(inSync: [1])
        replica.fetch(by: 2, from: 10)
        let first = try #require(replica.proposal)
        replica.step(.metadataChanged(Self.led(by: 1, epoch: 5, inSync: [1, 2], change: 1)))
        replica.fetch(by: 3, from: 10)
        let effects = replica.step(
            isAccepted
                ? .proposalAccepted(first, inSync: first.inSync, PartitionEpoch(1))
                : .proposalRefused(first))
        #expect(effects == [])
        #expect(replica.proposal?.inSync.count == 3)
    }

    @Test("a larger in-sync set counts from the response on")
    func expansion() throws {
        let replica = Replica.leader(inSync: [1], minimum: 2)
        replica.fetch(by: 2, from: 10)
        let proposal = try #require(replica.proposal)
        let effects = replica.step(
            .proposalAccepted(proposal, inSync: proposal.inSync, PartitionEpoch(1)))
        #expect(effects == [.highWatermarkMoved, .wakeFollowers])
        #expect(replica.highWatermark == 10 && replica.proposal == nil)
    }

    @Test("a smaller in-sync set counts only once the metadata has it")
    func shrink() throws {
        let replica = Replica.leader(inSync: [1, 2])
        replica.now = replica.now.adding(milliseconds: 1001)
        #expect(replica.step(.lagCheckDue) == .propose)
        let proposal = try #require(replica.proposal)
        replica.step(.proposalAccepted(proposal, inSync: proposal.inSync, PartitionEpoch(1)))
        #expect(replica.highWatermark == 0)
        replica.step(.metadataChanged(Self.led(by: 1, epoch: 5, inSync: [1], change: 1)))
        #expect(replica.highWatermark == 10)
    }

    @Test("the high watermark moves when acks=all needs fewer replicas", arguments: [true, false])
    func lowerMinimum(bySetting: Bool) {
        let replica = Replica.leader(inSync: [1], minimum: 2)
        #expect(replica.highWatermark == 0)
        let effects = replica.step(
            bySetting
                ? .minimumChanged(1)
                : .metadataChanged(Self.led(by: 1, epoch: 5, inSync: [1], limit: 1)))
        #expect(effects == .highWatermarkMoved)
        #expect(replica.highWatermark == 10)
    }
}
