import ApusPrimitives
import Synchronization
import Testing

@testable import ApusReplication

@Suite("Consumers that wait at a follower")
struct LaggingReplicaTests {
    private final class Waiter: PartitionWaiter {
        let wakeCount = Atomic(0)

        func wake(at _: Int) { wakeCount.add(1, ordering: .relaxed) }
    }

    @Test("they are woken when it leaves the in-sync set, and not when another replica joins")
    func woken() throws {
        let replica = try FollowingReplica()
        let waiter = Waiter()
        replica.partition.park(waiter)
        replica.partition.apply(FollowingReplica.leadership(inSync: [1, 2, 3], change: 1))
        let afterJoining = waiter.wakeCount.load(ordering: .relaxed)
        replica.partition.apply(FollowingReplica.leadership(inSync: [2, 3], change: 2))
        let afterLeaving = waiter.wakeCount.load(ordering: .relaxed)
        #expect(afterJoining == 0 && afterLeaving == 1)
    }
}
