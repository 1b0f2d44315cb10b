internal import ApusPrimitives
internal import ApusSettings
internal import Synchronization

/// How fast a partition's replicas are copied, where its topic lists them as throttled (KIP-73).
extension Partition {
    /// Whether a follower that is not in sync has to wait for records. Under the lock.
    func isHeldUp(_ follower: BrokerID, _ state: State) -> Bool {
        let listed = state.configuration.throttledLeaders
        guard listed.contains(id.partition, on: context.node),
            !state.leadership.assignment.inSync.contains(follower)
        else { return false }
        return context.sending.debtEnd(at: context.clock.monotonic()) != nil
    }

    /// Counts what was sent.
    package func noteSent(bytes: Int, toFollower: Bool) {
        if !toFollower {
            meter?.count(.bytesOut, bytes)
        } else if configuration.throttledLeaders.contains(id.partition, on: context.node) {
            context.sending.spend(bytes, at: context.clock.monotonic())
        }
    }

    /// Until when this replica has to rest, for what was copied before; nil where it need not.
    var receivingDebtEnd: MonotonicTime? {
        let isHeldUp = state.withLock { state in
            state.configuration.throttledFollowers.contains(id.partition, on: context.node)
                && !state.leadership.assignment.inSync.contains(context.node)
        }
        return isHeldUp ? context.receiving.debtEnd(at: context.clock.monotonic()) : nil
    }

    /// Counts what was copied from the leader. Returns until when this replica has to rest; nil where it need
    /// not.
    func noteReceived(bytes: Int) -> MonotonicTime? {
        let (isListed, isInSync) = state.withLock { state in
            (
                state.configuration.throttledFollowers.contains(id.partition, on: context.node),
                state.leadership.assignment.inSync.contains(context.node)
            )
        }
        if !isListed { return nil }
        let now = context.clock.monotonic()
        context.receiving.spend(bytes, at: now)
        return isInSync ? nil : context.receiving.debtEnd(at: now)
    }
}
