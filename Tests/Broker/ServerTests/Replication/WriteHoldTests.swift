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

    /// Adds a line to `ended` with the offset or the error.
    private func appendAfterHold(_ value: String, isWanted: Bool = true) throws {
        let write = HeldWrite(try batch([value]), acks: 1, now: now, on: AppendTerms())
        let wanted: @Sendable () -> HeldWrite? = { isWanted ? write : nil }
        partition.appendAfterHold(wanted) { [ended] result in
            switch result {
            case .success(let appended): ended.write(.info, "\(value) at \(appended.firstOffset)")
            case .failure(let refusal):
                ended.write(.info, "\(value) moves: \(refusal.code == .notLeaderOrFollower)")
            }
        }
    }

    @Test("responds when every in-sync follower has what was appended before the hold")
    func catchUp() throws {
        #expect(isTaken(acks: 0))
        try lone.fetch(by: 2, from: 2)
        try lone.fetch(by: 3, from: 0)
        #expect(ended.all.isEmpty && partition.followersDelayingHold == [BrokerID(3)])
        try lone.fetch(by: 3, from: 2)
        #expect(ended.all == ["info caught up"] && !isTaken(acks: 1))
    }

    @Test("refuses held writes when there is a new leader")
    func election() throws {
        try appendAfterHold("c")
        #expect(ended.all.isEmpty)
        try lone.elect(2, epoch: 7, followers: [1, 3])
        #expect(ended.all == ["info lagging", "info c moves: true"])
    }

    @Test("appends held writes in their order if it leads on", arguments: [false, true])
    func release(isEpochRenewed: Bool) throws {
        try appendAfterHold("c")
        try appendAfterHold("d", isWanted: false)
        try appendAfterHold("e")
        if isEpochRenewed {
            try lone.elect(1, epoch: 7, followers: [2, 3])
        } else {
            partition.endHold(dueAt: deadline)
        }
        try appendAfterHold("f")
        #expect(
            ended.all.dropFirst() == [
                "info c at 2", "info d moves: true", "info e at 3", "info f at 4",
            ])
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
