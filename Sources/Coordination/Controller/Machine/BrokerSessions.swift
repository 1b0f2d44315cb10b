package import ApusPrimitives

/// Which brokers the active controller has heard of lately. It is not part of the metadata: a new
/// active controller gives every broker a session, which begins when it knows that the broker lived.
package struct BrokerSessions: Sendable {
    /// `broker.session.timeout.ms`
    private let timeout: Int64
    private var deadlines: [BrokerID: MonotonicTime] = [:]

    package init(timeout: Int64) { self.timeout = timeout }

    /// A new active controller begins. At least half a session is left to each broker to be heard in.
    ///
    /// - Parameter heard: the last leader of the metadata quorum, and when it last answered: a machine that
    ///   is silent need not be waited for twice.
    package mutating func begin(
        _ brokers: some Sequence<BrokerID>, heard: (leader: BrokerID, time: MonotonicTime)?,
        at now: MonotonicTime
    ) {
        let earliest = now.adding(milliseconds: -timeout / 2)
        for broker in brokers {
            let time = broker == heard?.leader ? heard?.time ?? now : now
            renew(broker, at: min(max(time, earliest), now))
        }
    }

    /// The broker lives.
    package mutating func renew(_ broker: BrokerID, at now: MonotonicTime) {
        deadlines[broker] = now.adding(milliseconds: timeout)
    }

    /// A session that is running does not end before `time`.
    package mutating func prolong(_ broker: BrokerID, until time: MonotonicTime) {
        deadlines[broker] = deadlines[broker].map { max($0, time) }
    }

    package func isLiving(_ broker: BrokerID, at now: MonotonicTime) -> Bool {
        deadlines[broker].map { now < $0 } ?? false
    }

    /// When the next session ends.
    package var deadline: MonotonicTime? { deadlines.values.min() }

    /// Ends the sessions that are over, and returns whose they were.
    package mutating func takeExpired(at now: MonotonicTime) -> [BrokerID] {
        let expired = deadlines.filter { $0.value <= now }.keys.sorted()
        for broker in expired { deadlines[broker] = nil }
        return expired
    }
}
