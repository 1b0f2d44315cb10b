internal import ApusPrimitives

/// The denied requests, failed changes and failed logins of one period, by principal, address and outcome.
///
/// The first refusal of each kind is written at once, and its repeats are counted. What is beyond a limit is only counted.
/// So the events of a period are bounded, however many requests are refused.
package struct RefusalTally: Sendable {
    package static let sourceLimit = 50
    /// Different refusals of one source. The first of each API is kept beyond it, so harmless ones hide no serious one.
    package static let kindLimit = 5

    private struct Key: Hashable {
        let principal: ExactString?
        let address: ExactString?
        let outcome: AuditEvent.Outcome
    }

    private struct Source {
        /// Each `count` is of the repeats.
        var kinds: [AuditEvent] = []
        /// Counts the refusals of further kinds.
        var others: AuditEvent
    }

    /// In the order of their first refusals.
    private var sources: [Source] = []
    private var positions: [Key: Int] = [:]
    /// Refusals of further sources.
    private var otherCount = 0

    package init() {}

    package var isEmpty: Bool { sources.isEmpty }

    /// Returns whether the event is to be written now.
    package mutating func add(_ event: AuditEvent) -> Bool {
        guard let position = position(of: event.client, event.outcome) else {
            otherCount += 1
            return false
        }
        let known = sources[position].kinds.firstIndex {
            $0.request == event.request && $0.changes == event.changes
        }
        if let known {
            sources[position].kinds[known].count += 1
            return false
        }
        let isFirst = !sources[position].kinds.contains { $0.request == event.request }
        guard isFirst || sources[position].kinds.count < Self.kindLimit else {
            sources[position].others.count += 1
            return false
        }
        var repeats = event
        repeats.count = 0
        sources[position].kinds.append(repeats)
        return true
    }

    /// Events for all that was not written.
    package var summary: [AuditEvent] {
        var rest = AuditEvent(nil, of: .unknown, .denied)
        rest.count = otherCount
        return (sources.flatMap { $0.kinds + [$0.others] } + [rest]).filter { $0.count > 0 }
    }

    private mutating func position(of client: AuditEvent.Client, _ outcome: AuditEvent.Outcome)
        -> Int?
    {
        let key = Key(
            principal: client.principal?.exact, address: client.address?.exact, outcome: outcome)
        if let position = positions[key] { return position }
        guard sources.count < Self.sourceLimit else { return nil }
        var others = AuditEvent(
            nil, of: .init(principal: client.principal, address: client.address, id: nil), outcome)
        others.count = 0
        positions[key] = sources.count
        sources.append(Source(others: others))
        return sources.count - 1
    }
}
