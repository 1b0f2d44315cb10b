import ApusLogEngine
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Synchronization
import Testing

@testable import ApusReplication

@Suite("No request waits on a role that has ended")
struct EndedRoleTests {
    private final class Outcomes: Sendable {
        private let codes = Mutex<[ErrorCode]>([])
        var all: [ErrorCode] { codes.withLock { $0 } }
        func add(_ refusal: Refusal?) { codes.withLock { $0.append(refusal?.code ?? .noError) } }
    }

    private func end(_ partition: Partition, isDeleted: Bool) {
        if isDeleted { return partition.step(.retired(isDeleted: true)) }
        let assignment = partition.withState { $0.machine.leadership.assignment }
        partition.apply(
            Leadership(
                leader: BrokerID(2), epoch: LeaderEpoch(1), isUnclean: false,
                assignment: assignment,
                inSyncLimit: 2, adding: []))
    }

    @Test("a write that waits for the disk is refused at once, and once", arguments: [false, true])
    func flush(isDeleted: Bool) throws {
        let lane = SteppedLane(.durability)
        let broker = try BrokerParts(background: lane)
        try broker.create("t")
        let (partition, outcomes) = (try #require(broker.partition), Outcomes())
        let result = try partition.append(batch(["x"]), acks: 1, now: broker.clock.wall())
        partition.whenAcknowledged(result) { outcomes.add($0) }
        try #require(outcomes.all.isEmpty)
        end(partition, isDeleted: isDeleted)
        let expected: ErrorCode = isDeleted ? .unknownTopicOrPartition : .notLeaderOrFollower
        #expect(outcomes.all == [expected])
        lane.runWaiting()
        #expect(outcomes.all == [expected])
    }

    @Test("an election between a write and its wait refuses only what was not committed")
    func committed() throws {
        let (lone, outcomes) = (try LonePartition(), Outcomes())
        try lone.elect(1, epoch: 6, followers: [2])
        let results = try ["committed", "not committed"].map {
            try lone.partition.append(batch([$0]), acks: -1, now: PosixClock().wall())
        }
        try lone.fetch(by: 2, from: 1)
        try #require(try lone.partition.highWatermark == Offset(1))
        try lone.elect(2, epoch: 7, followers: [1])
        for result in results { lone.partition.whenAcknowledged(result) { outcomes.add($0) } }
        #expect(outcomes.all == [.noError, .notLeaderOrFollower])
    }

    @Test("a refusal that waits for the controller's word does not wait beyond the leader epoch")
    func confirmation() throws {
        let broker = try BrokerParts()
        try broker.create("t", inSync: [1, 2])
        let (partition, outcomes) = (try #require(broker.partition), Outcomes())
        // The second waits for the request of the first.
        for _ in 0..<2 {
            partition.confirm(Refusal(.outOfOrderSequenceNumber, ""), in: .zero) {
                outcomes.add($0)
            }
        }
        end(partition, isDeleted: false)
        #expect(outcomes.all == [.notLeaderOrFollower, .notLeaderOrFollower])
    }
}
