package import ApusPrimitives

/// Finds brokers that hang or have lost their link, long before their sessions end. Performs no I/O.
///
/// It needs no requests of its own: every broker fetches the metadata log twice a second.
///
/// States of a broker: *unwatched*; *heard*, for half the timeout after each of its requests;
/// *suspected*, for the other half; then *silent*, which is reported once and leaves it unwatched.
/// Inputs: requests, and time.
///
/// A broker is not reported:
/// - if this controller was stalled itself, because the broker's requests may still be unread;
/// - if most brokers are suspected, because then the fault is more likely this controller's link;
/// - more than `reportLimit` times in `reportWindow`.
package struct BrokerSilences: Sendable {
    /// A broker that registers with this feature promises a request to the quorum's leader at least every
    /// `KeepAlive.idleMilliseconds`, whatever its disk does. No cluster enables it, so every controller accepts it.
    package static let featureName = "apus.keepalive"

    static let reportLimit = 20
    static let reportWindow: Int64 = 600_000
    /// A check that is later than this, in milliseconds, shows that this controller was stalled.
    private static let stallMilliseconds: Int64 = 250

    private struct Watched {
        var isSuspected: Bool
        var deadline: MonotonicTime
    }

    /// `broker.silence.timeout.ms`
    private let timeout: Int64
    private var watched: [BrokerID: Watched] = [:]
    /// When each broker was reported, within the last `reportWindow`.
    private var reports: [(broker: BrokerID, time: MonotonicTime)] = []

    package init(timeout: Int64) { self.timeout = timeout }

    /// When to call `takeSilent` next.
    package var deadline: MonotonicTime? { watched.values.lazy.map(\.deadline).min() }

    package func isHeard(_ broker: BrokerID) -> Bool { watched[broker]?.isSuspected == false }

    /// A request of the broker has arrived.
    package mutating func hear(_ broker: BrokerID, at now: MonotonicTime) {
        watched[broker] = Watched(isSuspected: false, deadline: afterHalf(now))
    }

    /// Counts the silence of the quorum's previous leader, which still gets half the timeout to be heard.
    ///
    /// Other brokers are watched from their first request on, because they may take long to find this controller.
    package mutating func inherit(
        _ broker: BrokerID, lastHeard: MonotonicTime, at now: MonotonicTime
    ) {
        watched[broker] = Watched(
            isSuspected: true, deadline: afterHalf(max(afterHalf(lastHeard), now)))
    }

    /// The brokers that have become silent.
    ///
    /// - Parameter brokerCount: all brokers that are not fenced, watched or not.
    package mutating func takeSilent(at now: MonotonicTime, among brokerCount: Int) -> [BrokerID] {
        var silent: [BrokerID] = []
        for (broker, state) in watched where state.deadline <= now {
            let isOnTime = now.milliseconds(since: state.deadline) <= Self.stallMilliseconds
            if state.isSuspected, isOnTime {
                silent.append(broker)
            } else {
                watched[broker] = Watched(isSuspected: true, deadline: afterHalf(now))
            }
        }
        if silent.isEmpty { return [] }
        if 2 * watched.values.count(where: \.isSuspected) > brokerCount {
            watched = watched.filter { !$0.value.isSuspected }
            return []
        }
        for broker in silent { watched[broker] = nil }
        reports.removeAll { now.milliseconds(since: $0.time) >= Self.reportWindow }
        silent.removeAll { broker in reports.count { $0.broker == broker } >= Self.reportLimit }
        reports += silent.map { ($0, now) }
        return silent.sorted()
    }

    private func afterHalf(_ time: MonotonicTime) -> MonotonicTime {
        time.adding(milliseconds: timeout / 2)
    }
}
