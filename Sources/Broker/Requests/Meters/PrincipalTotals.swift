package import ApusPrimitives

/// What each principal has done on this broker, for the metrics. Callable from any thread.
///
/// Bound: `capacity` principals, and three sums. A further principal takes the place of one that has long been idle, or else
/// counts as `others`. No count ever falls: a principal that comes back begins again at zero.
package final class PrincipalTotals: Sendable {
    package struct Entry: Sendable {
        package var counts = ClientCounts()
        package var failedLogins: Int64 = 0
        fileprivate var lastActive = MonotonicTime(nanoseconds: 0)
    }

    static let capacity = 200
    private static let idleMilliseconds: Int64 = 600_000
    /// No principal has such a name, because each has a colon.
    private static let others: ExactString = "(other)"
    private static let nodes: ExactString = "(nodes)"
    private static let strangers: ExactString = "(unknown)"

    private struct State {
        var principals: [ExactString: Entry] = [:]
        var sums: [ExactString: Entry] = [:]
        var nextSweep = MonotonicTime(nanoseconds: .min)

        mutating func change(
            _ principal: ExactString?, orSum sum: ExactString, at now: MonotonicTime,
            _ change: (inout Entry) -> Void
        ) {
            guard let principal else { return change(&sums[sum, default: Entry()]) }
            guard principals[principal] != nil || makeRoom(at: now) else {
                return change(&sums[others, default: Entry()])
            }
            change(&principals[principal, default: Entry()])
            principals[principal]?.lastActive = now
        }

        private mutating func makeRoom(at now: MonotonicTime) -> Bool {
            if principals.count == capacity, now >= nextSweep {
                principals = principals.filter {
                    now.milliseconds(since: $0.value.lastActive) < idleMilliseconds
                }
                nextSweep = now.adding(milliseconds: idleMilliseconds / 10)
            }
            return principals.count < capacity
        }
    }

    private let state = Guarded(State())

    func add(_ clients: [(name: ClientName, counts: ClientCounts)], at now: MonotonicTime) {
        state.withLock { state in
            for (name, counts) in clients {
                state.change(
                    name.isNode ? nil : name.principal,
                    orSum: name.isNode ? Self.nodes : Self.others, at: now
                ) { $0.counts.add(counts) }
            }
        }
    }

    /// - Parameter principal: nil unless the user exists.
    func countFailedLogin(of principal: String?, at now: MonotonicTime) {
        state.withLock {
            $0.change(principal?.exact, orSum: Self.strangers, at: now) { $0.failedLogins += 1 }
        }
    }

    /// Sorted by name.
    package var entries: [(principal: ExactString, entry: Entry)] {
        let (principals, sums) = state.withLock { ($0.principals, $0.sums) }
        return (Array(principals) + Array(sums)).sorted { $0.key < $1.key }.map {
            (principal: $0.key, entry: $0.value)
        }
    }
}
