import ApusPrimitives
import Testing

@testable import ApusReplication

@Suite("Where the logs of a leader and a follower part")
struct EpochReconciliationTests {
    private func end(_ epoch: Int32, _ offset: Int64) -> LeaderEpochEnd {
        LeaderEpochEnd(epoch: LeaderEpoch(epoch), end: Offset(offset))
    }

    private func cut(_ leaders: LeaderEpochEnd, own: LeaderEpochEnd?) -> Int64 {
        EpochReconciliation.cut(
            leaders: leaders, own: own, ownEnd: Offset(20), highWatermark: Offset(5)
        ).rawValue
    }

    @Test("of an epoch that both know, what only the follower has goes")
    func sameEpoch() {
        #expect(cut(end(3, 12), own: end(3, 15)) == 12)
        #expect(cut(end(3, 18), own: end(3, 15)) == 15)
        #expect(cut(end(3, 30), own: end(3, 25)) == 20)
    }

    @Test("of an epoch that the follower knows nothing of, it goes back to the one before")
    func olderEpoch() {
        #expect(cut(end(3, 12), own: end(2, 8)) == 8)
    }

    @Test("where an epoch is not known at all, little is believed")
    func unknown() {
        #expect(cut(end(3, 12), own: nil) == 12)
        #expect(cut(end(3, -1), own: end(3, 15)) == 5)
    }

    @Test("a follower is told to cut if its last epoch is not the leader's, or goes on beyond it")
    func divergence() {
        func diverges(_ leaders: LeaderEpochEnd, _ epoch: Int32, _ offset: Int64) -> Bool {
            EpochReconciliation.diverges(leaders, from: LeaderEpoch(epoch), end: Offset(offset))
        }
        #expect(!diverges(end(3, 12), 3, 12))
        #expect(!diverges(end(3, 12), 3, 4))
        #expect(diverges(end(3, 12), 3, 13))
        #expect(diverges(end(2, 12), 3, 12))
    }
}
