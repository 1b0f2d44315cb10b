import ApusLogEngine
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusReplication

@Suite("A leader that hands over by plan")
struct WriteHoldTests {
    private let lone: LonePartition
    private let now = PosixClock().wall()
    private let deadline = MonotonicTime(nanoseconds: 1000)
    /// A line for each wait that has ended.
    private let ended = CollectedLog()
    private var partition: Partition { lone.partition }

    init() throws {
        lone = try LonePartition()
        try lone.elect(1, epoch: 6, followers: [2, 3])
        _ = try partition.append(batch(["a", "b"]), acks: 1, now: now)
        hold(until: deadline)
    }

    private func hold(until deadline: MonotonicTime) {
        partition.holdWrites(in: LeaderEpoch(6), for: BrokerID(2), until: deadline) { [ended] in
            ended.write(.info, $0 == nil ? "caught up" : "lagging")
        }
    }

    private func isTaken(acks: Int16) -> Bool {
        (try? partition.append(try batch(["c"]), acks: acks, now: now)) != nil
    }

    @Test("takes only writes that it does not acknowledge")
    func writes() {
        #expect([1, -1, 0].map(isTaken) == [false, false, true])
    }

    @Test("responds when the successor has all that it has acknowledged")
    func catchUp() throws {
        #expect(isTaken(acks: 0))
        try lone.fetch(by: 3, from: 2)
        try lone.fetch(by: 2, from: 0)
        #expect(ended.all.isEmpty)
        try lone.fetch(by: 2, from: 2)
        #expect(ended.all == ["info caught up"] && !isTaken(acks: 1))
    }

    @Test("tells held producers of the new leader when there is one")
    func election() throws {
        try lone.fetch(by: 2, from: 2)
        partition.whenHoldEnds { [ended] in
            ended.write(.info, "\($0?.code == .notLeaderOrFollower)")
        }
        #expect(ended.all.count == 1)
        try lone.elect(2, epoch: 7, followers: [1, 3])
        #expect(ended.all.last == "info true" && !partition.isHoldingWrites)
    }

    @Test("takes writes again at the latest deadline, if no election comes")
    func expiry() {
        let later = deadline.adding(milliseconds: 1)
        hold(until: later)
        partition.endHold(dueAt: deadline)
        #expect(!isTaken(acks: 1))
        partition.endHold(dueAt: later)
        #expect(isTaken(acks: 1) && ended.all == ["info lagging", "info lagging"])
    }
}
