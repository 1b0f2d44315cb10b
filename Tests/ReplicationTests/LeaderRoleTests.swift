import ApusHealing
import ApusPrimitives
import Testing

@testable import ApusReplication

@Suite("The leader's role")
struct LeaderRoleTests {
    private static let (one, two, three) = (BrokerID(1), BrokerID(2), BrokerID(3))

    /// A role whose log ends at 10 when its leader epoch begins, and the clock that it is asked with.
    private final class Leader {
        var role: LeaderRole
        var time: Int64 = 0
        /// Brokers that may not be in sync.
        var barred: Set<BrokerID> = []

        init(
            _ replicas: [BrokerID], inSync: [BrokerID], highWatermark: Int64 = 4, minimum: Int = 1,
            start: Int64 = 0
        ) {
            role = LeaderRole(
                leader: one, epoch: LeaderEpoch(5),
                assignment: LeaderRole.Assignment(
                    replicas: replicas, inSync: inSync, partitionEpoch: PartitionEpoch(7)),
                logEnd: Offset(10), logStart: Offset(start), highWatermark: Offset(highWatermark),
                minimum: minimum,
                at: Self.time(0))
        }

        static func time(_ milliseconds: Int64) -> MonotonicTime {
            MonotonicTime(nanoseconds: 0).adding(milliseconds: milliseconds)
        }
        var now: MonotonicTime { Self.time(time) }
        var highWatermark: Int64 { role.highWatermark.rawValue }

        private func mayJoin(_ id: BrokerID, _ epoch: BrokerEpoch) -> Bool {
            !barred.contains(id) && epoch == BrokerEpoch(1)
        }

        func append(upTo end: Int64) {
            _ = role.appended(upTo: Offset(end), at: now, mayJoin: mayJoin)
        }

        /// Returns whether the high watermark moved.
        @discardableResult
        func fetch(by id: BrokerID, at end: Int64, life: Int64 = 1, start: Int64 = 0) -> Bool {
            let progress = LeaderRole.Progress(
                logEnd: Offset(end), logStart: Offset(start), brokerEpoch: BrokerEpoch(life))
            return role.fetched(by: id, progress, at: now, mayJoin: mayJoin)
        }

        func join(_ id: BrokerID, isWelcome: Bool = true) -> [BrokerID]? {
            role.proposeJoining(id, mayJoin: mayJoin, isWelcome: isWelcome)?.inSync
        }

        func leaving() -> [BrokerID]? {
            role.proposeLeaving(at: now)?.inSync
        }

        func passTime(minimum: Int? = nil) {
            _ = role.timePassed(minimum: minimum, at: now, mayJoin: mayJoin)
        }

        func decided(_ inSync: [BrokerID], partitionEpoch: Int32 = 8, minimum: Int = 1) {
            let assignment = LeaderRole.Assignment(
                replicas: [one, two, three], inSync: inSync,
                partitionEpoch: PartitionEpoch(partitionEpoch))
            _ = role.use(assignment, minimum: minimum, at: now, mayJoin: mayJoin)
        }
    }

    @Test("a follower that is not welcome holds up no commit, and joins only when a member lags")
    func unwelcomeFollower() {
        let (one, two, three) = (Self.one, Self.two, Self.three)
        let leader = Leader([one, two, three], inSync: [one, two], minimum: 2)
        leader.time = 5000
        for id in [two, three] { leader.fetch(by: id, at: 10) }
        #expect(leader.join(three, isWelcome: false) == nil)
        leader.append(upTo: 11)
        leader.fetch(by: two, at: 11)
        #expect(leader.highWatermark == 11)
        leader.append(upTo: 12)
        leader.time += 2001
        leader.fetch(by: three, at: 12)
        #expect(leader.join(three, isWelcome: false) == [one, two, three])
    }

    @Test("a silent follower that was only about to join holds up no commit")
    func silentCandidate() {
        let leader = Leader([Self.one, Self.two], inSync: [Self.one])
        leader.fetch(by: Self.two, at: 10)
        leader.append(upTo: 11)
        #expect(leader.highWatermark == 10)
        leader.role.stopAwaiting([Self.two])
        leader.passTime()
        #expect(leader.highWatermark == 11)
    }

    @Test(
        "commits wait for a follower that makes no progress only if it is proposed",
        arguments: [false, true])
    func stuckCandidate(isProposed: Bool) {
        let leader = Leader([Self.one, Self.two], inSync: [Self.one])
        leader.time = 1000
        leader.fetch(by: Self.two, at: 10)
        if isProposed { #expect(leader.join(Self.two, isWelcome: true) != nil) }
        leader.append(upTo: 11)
        leader.role.stopAwaiting(stuckSince: Leader.time(1000))
        leader.passTime()
        #expect(leader.highWatermark == 10)
        leader.role.stopAwaiting(stuckSince: Leader.time(1001))
        leader.passTime()
        #expect(leader.highWatermark == (isProposed ? 10 : 11))
    }

    @Test(
        "a fetch without progress neither keeps commits waiting nor makes them wait again",
        arguments: [false, true])
    func fetchWithoutProgress(isBeforeCheck: Bool) {
        let leader = Leader([Self.one, Self.two], inSync: [Self.one])
        leader.fetch(by: Self.two, at: 10)
        leader.append(upTo: 11)
        leader.time = 7000
        if isBeforeCheck { leader.fetch(by: Self.two, at: 10) }
        leader.role.stopAwaiting(stuckSince: Leader.time(1000))
        leader.fetch(by: Self.two, at: 10)
        #expect(leader.highWatermark == 11)
    }

    @Test("commits keep waiting for a joining follower whose log grows")
    func fetchWithProgress() {
        let leader = Leader([Self.one, Self.two], inSync: [Self.one])
        leader.fetch(by: Self.two, at: 10)
        leader.append(upTo: 20)
        leader.time = 7000
        leader.fetch(by: Self.two, at: 11)
        leader.role.stopAwaiting(stuckSince: Leader.time(1000))
        leader.passTime()
        #expect(leader.highWatermark == 11)
    }

    @Test("the leader knows whether it has taken records with too few replicas in sync")
    func growthBelowMinimum() {
        let replicas = [Self.one, Self.two, Self.three]
        #expect(Leader(replicas, inSync: [Self.one], minimum: 2).role.commits.hasGrownBelowMinimum)
        let leader = Leader(replicas, inSync: replicas, minimum: 2)
        leader.append(upTo: 11)
        leader.decided([Self.one], minimum: 2)
        #expect(!leader.role.commits.hasGrownBelowMinimum)
        leader.append(upTo: 12)
        leader.decided([Self.one], partitionEpoch: 9, minimum: 2)
        #expect(leader.role.commits.hasGrownBelowMinimum)
    }

    @Test("followers are asked about in the order of the assignment, so that a seed replays")
    func repeatableOrder() {
        let replicas = (1...12).map { BrokerID($0) }
        var asked: [BrokerID] = []
        let leader = Leader(replicas, inSync: [Self.one])
        for id in replicas.reversed() { leader.fetch(by: id, at: 0) }
        _ = leader.role.allBegin(at: Offset(5)) { id, _ in
            asked.append(id)
            return false
        }
        #expect(asked == Array(replicas.dropFirst()))
    }

    // MARK: Deleted records

    @Test(
        "a replica needs the start that an earlier leader may have acknowledged, in order to join")
    func inheritedStart() {
        let leader = Leader([Self.one, Self.two], inSync: [Self.one], start: 3)
        leader.fetch(by: Self.two, at: 10, start: 2)
        #expect(leader.join(Self.two) == nil)
        leader.fetch(by: Self.two, at: 10, start: 3)
        #expect(leader.join(Self.two) == [Self.one, Self.two])
    }

    @Test("a deletion waits for a replica that is proposed to be in sync, even if it is fenced")
    func deletionAndProposal() {
        let leader = Leader([Self.one, Self.two], inSync: [Self.one])
        leader.fetch(by: Self.two, at: 10)
        func isDeleted() -> Bool { leader.role.allBegin(at: Offset(3)) { _, _ in false } }
        #expect(isDeleted())
        #expect(leader.join(Self.two) != nil)
        #expect(!isDeleted())
    }

    // MARK: The high watermark

    @Test("alone, a leader's log end is the high watermark")
    func alone() {
        let leader = Leader([Self.one], inSync: [Self.one])
        #expect(leader.highWatermark == 10)
        leader.append(upTo: 12)
        #expect(leader.highWatermark == 12)
    }

    @Test("the high watermark is the least log end in sync")
    func least() {
        let all = [Self.one, Self.two, Self.three]
        let leader = Leader(all, inSync: all)
        #expect(leader.highWatermark == 4)
        #expect(!leader.fetch(by: Self.two, at: 9))
        #expect(leader.fetch(by: Self.three, at: 7))
        #expect(leader.highWatermark == 7)
        leader.append(upTo: 20)
        #expect(leader.highWatermark == 7)
    }

    @Test("readers are sent to who is in sync and has the offset, first to who has most")
    func readers() {
        let all = [Self.one, Self.two, Self.three]
        let leader = Leader(all, inSync: all)
        leader.fetch(by: Self.two, at: 6)
        leader.fetch(by: Self.three, at: 8)
        #expect(leader.role.followers(having: Offset(5)) == [Self.three, Self.two])
        #expect(leader.role.followers(having: Offset(7)) == [Self.three])
        #expect(leader.role.followers(having: Offset(9)) == [])
        leader.decided([Self.one, Self.two])
        #expect(leader.role.followers(having: Offset(5)) == [Self.two])
    }

    @Test("it never goes back, even when a follower does")
    func monotonic() {
        let leader = Leader([Self.one, Self.two], inSync: [Self.one, Self.two])
        #expect(leader.fetch(by: Self.two, at: 8))
        #expect(!leader.fetch(by: Self.two, at: 3))
        #expect(leader.highWatermark == 8)
    }

    @Test("one from before that is beyond the log's end is not believed")
    func beyondTheEnd() {
        let leader = Leader([Self.one, Self.two], inSync: [Self.one, Self.two], highWatermark: 40)
        #expect(leader.highWatermark == 10)
    }

    @Test("it stands still below the minimum in sync, so that nobody sees what one replica has")
    func belowTheMinimum() {
        let leader = Leader(
            [Self.one, Self.two, Self.three], inSync: [Self.one], highWatermark: 10, minimum: 2)
        leader.append(upTo: 12)
        #expect(leader.highWatermark == 10)
        #expect(!leader.role.hasMinimum)
    }

    @Test("it waits for a follower that is about to join, and not for one that lags")
    func aboutToJoin() {
        let all = [Self.one, Self.two, Self.three]
        let leader = Leader(all, inSync: [Self.one])
        #expect(leader.highWatermark == 10)
        leader.fetch(by: Self.two, at: 10)
        leader.fetch(by: Self.three, at: 2)
        leader.append(upTo: 12)
        #expect(leader.highWatermark == 10)
        leader.fetch(by: Self.two, at: 12)
        #expect(leader.highWatermark == 12)
    }

    @Test("it does not wait for a broker that is fenced")
    func fenced() {
        let leader = Leader([Self.one, Self.two], inSync: [Self.one])
        leader.fetch(by: Self.two, at: 10)
        leader.barred = [Self.two]
        leader.append(upTo: 12)
        #expect(leader.highWatermark == 12)
    }

    @Test("a replica out of sync that is gone holds nobody up for longer than it may lag")
    func silentOutsider() {
        let leader = Leader([Self.one, Self.two], inSync: [Self.one])
        leader.fetch(by: Self.two, at: 10)
        leader.append(upTo: 12)
        #expect(leader.highWatermark == 10)
        leader.time = 30_001
        leader.passTime()
        #expect(leader.highWatermark == 12)
    }

    @Test("a lower minimum lets it go on")
    func lowerMinimum() {
        let leader = Leader(
            [Self.one, Self.two], inSync: [Self.one], highWatermark: 10, minimum: 2)
        leader.append(upTo: 12)
        #expect(leader.highWatermark == 10)
        leader.passTime(minimum: 1)
        #expect(leader.highWatermark == 12)
    }

    @Test("who has no replica moves nothing")
    func stranger() {
        let leader = Leader([Self.one, Self.two], inSync: [Self.one, Self.two])
        #expect(!leader.fetch(by: Self.three, at: 100))
        #expect(leader.join(Self.three) == nil)
        #expect(leader.role.inSyncCount == 2)
    }

    // MARK: Who is in sync

    @Test("a follower joins when it has all that was committed before this leader epoch")
    func joining() {
        // The high watermark may lag what the last leader committed: 4 would not do (KAFKA-7128).
        let leader = Leader(
            [Self.one, Self.two, Self.three], inSync: [Self.one, Self.three], highWatermark: 4)
        leader.fetch(by: Self.two, at: 9)
        #expect(leader.join(Self.two) == nil)
        leader.fetch(by: Self.two, at: 10)
        #expect(leader.join(Self.two) == [Self.one, Self.three, Self.two])
        // One proposal at a time.
        #expect(leader.join(Self.two) == nil)
        leader.role.proposalRefused()
        #expect(leader.join(Self.two) == [Self.one, Self.three, Self.two])
        leader.decided([Self.one, Self.three, Self.two])
        #expect(leader.join(Self.two) == nil)
        #expect(leader.role.inSyncCount == 3)
    }

    @Test("a fetch of a broker's earlier life lets it join nothing")
    func earlierLife() {
        let leader = Leader([Self.one, Self.two], inSync: [Self.one])
        leader.fetch(by: Self.two, at: 10, life: 0)
        #expect(leader.join(Self.two) == nil)
        leader.fetch(by: Self.two, at: 10)
        #expect(leader.join(Self.two) != nil)
    }

    @Test("who has not had everything for too long leaves; who is idle at the end stays")
    func leaving() {
        let all = [Self.one, Self.two, Self.three]
        let leader = Leader(all, inSync: all)
        leader.fetch(by: Self.two, at: 10)
        leader.fetch(by: Self.three, at: 9)
        leader.time = 30_000
        #expect(leader.leaving() == nil)
        leader.time = 30_001
        #expect(leader.leaving() == [Self.one, Self.two])
        // One proposal at a time, and the high watermark waits for the decision.
        #expect(leader.leaving() == nil)
        #expect(leader.highWatermark == 9)
        leader.decided([Self.one, Self.two])
        #expect(leader.highWatermark == 10)
    }

    @Test(
        "a follower that had everything, and nothing to say for long, is late from the next record on"
    )
    func idle() {
        let leader = Leader([Self.one, Self.two], inSync: [Self.one, Self.two])
        leader.fetch(by: Self.two, at: 10)
        leader.time = 500_000
        leader.append(upTo: 12)
        #expect(leader.leaving() == nil)
        leader.time += 30_001
        #expect(leader.leaving() == [Self.one])
    }

    @Test("a follower is in time if it has by each fetch what there was at the one before")
    func steadyLag() {
        let leader = Leader([Self.one, Self.two], inSync: [Self.one, Self.two])
        for second in 1...60 as ClosedRange<Int64> {
            leader.time = second * 1000
            leader.append(upTo: 10 + second * 10)
            // Always one append short of the end.
            leader.fetch(by: Self.two, at: second * 10)
        }
        #expect(leader.leaving() == nil)
        leader.time += 31_000
        #expect(leader.leaving() == [Self.one])
    }

    @Test("older news of the metadata changes nothing")
    func olderNews() {
        let leader = Leader([Self.one, Self.two, Self.three], inSync: [Self.one, Self.two])
        leader.decided([Self.one], partitionEpoch: 6)
        #expect(leader.role.inSyncCount == 2)
    }
}
