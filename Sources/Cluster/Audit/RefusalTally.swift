internal import ApusPrimitives

/// The denied requests and failed logins of one period, by principal and address.
///
/// The first refusal of each kind is written at once, and its repeats are counted. What is beyond a limit is only counted.
/// So a period has at most `sourceLimit × (2 × kindLimit + 1) + 1` events, however many requests are refused.
package struct RefusalTally: Sendable {
    package static let sourceLimit = 50
    /// Different refusals of one source.
    package static let kindLimit = 5

    private struct Key: Hashable {
        let principal: ExactString?
        let address: ExactString?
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
        guard let position = position(of: event.client) else {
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
        guard sources[position].kinds.count < Self.kindLimit else {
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

    private mutating func position(of client: AuditEvent.Client) -> Int? {
        let key = Key(principal: client.principal?.exact, address: client.address?.exact)
        if let position = positions[key] { return position }
        guard sources.count < Self.sourceLimit else { return nil }
        var others = AuditEvent(
            nil, of: .init(principal: client.principal, address: client.address, id: nil), .denied)
        others.count = 0
        positions[key] = sources.count
        sources.append(Source(others: others))
        return sources.count - 1
    }
}
