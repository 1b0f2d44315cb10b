internal import ApusPrimitives
internal import ApusSettings

/// How fast a partition's replicas are copied, if its topic lists them as throttled (KIP-73) or a reassignment
/// adds them while the balancer is on.
extension Partition {
    /// Whether a follower that is not in sync has to wait for records.
    func isThrottled(_ follower: BrokerID, _ state: inout State) -> Bool {
        state.configuration.throttledLeaders.contains(id.partition, on: context.node)
            && !state.machine.leadership.assignment.inSync.contains(follower)
            && context.sending.debtEnd(at: context.clock.monotonic()) != nil
    }

    /// Counts what was sent.
    package func noteSent(bytes: Int, toFollower: Bool) {
        if !toFollower {
            meter?.count(.bytesOut, bytes)
        } else if withState({
            $0.configuration.throttledLeaders.contains(id.partition, on: context.node)
        }) {
            context.sending.spend(bytes, at: context.clock.monotonic())
        }
    }

    /// Until when this replica must not fetch; nil if it may.
    var receivingThrottleEnd: MonotonicTime? { withState { receivingThrottleEnd(&$0) } }

    func receivingThrottleEnd(_ state: inout State) -> MonotonicTime? {
        if state.machine.leadership.assignment.inSync.contains(context.node) { return nil }
        return receivingThrottle(&state)?.debtEnd(at: context.clock.monotonic())
    }

    /// Whether a rate limits what this replica fetches.
    var isThrottledCopy: Bool {
        withState { state in
            !state.machine.leadership.assignment.inSync.contains(context.node)
                && receivingThrottle(&state)?.hasLimit == true
        }
    }

    /// A throttle that the topic names takes precedence over the balancer's.
    private func receivingThrottle(_ state: inout State) -> ReplicationThrottle? {
        if state.configuration.throttledFollowers.contains(id.partition, on: context.node) {
            return context.receiving
        }
        return state.machine.leadership.adding.contains(context.node) ? context.filling : nil
    }

    /// Counts what was copied from the leader. Returns `receivingThrottleEnd`.
    func noteReceived(bytes: Int) -> MonotonicTime? {
        withState { state in
            receivingThrottle(&state)?.spend(bytes, at: context.clock.monotonic())
            return receivingThrottleEnd(&state)
        }
    }
}
