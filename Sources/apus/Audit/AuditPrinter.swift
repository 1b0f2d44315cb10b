internal import ApusAudit
internal import ApusPrimitives

/// Prints audit events as JSON lines, or as a table with a row for each change.
struct AuditPrinter {
    /// Rows that are held back to align them.
    private static let rowLimit = 10_000
    /// How many events are remembered, to leave out those that a broker has stored twice.
    private static let recentLimit = 100_000

    private struct Identity: Hashable {
        let node: Int32?
        let sequence: Int64
        let time: Int64
        let via: ExactString?
    }

    private let session: ClusterSession
    private var rows: [[String]] = []
    private var recent: Set<Identity> = []
    private var earlier: Set<Identity> = []

    init(_ session: ClusterSession) { self.session = session }

    var isEmpty: Bool { recent.isEmpty }

    /// JSON has all of the event's changes.
    mutating func add(_ event: AuditEvent, showing changes: [AuditChange]) {
        let identity = Identity(
            node: event.node, sequence: event.sequence, time: event.time.rawValue,
            via: event.via?.exact)
        if recent.contains(identity) || earlier.contains(identity) { return }
        if recent.count == Self.recentLimit { earlier = exchange(&recent, with: []) }
        recent.insert(identity)
        if session.usesJSON { return session.output.write((event.line.text ?? "") + "\n") }

        let who = [
            UTCTime.text(event.time), event.principalText, event.client.address, event.client.id,
            event.request,
        ]
        .map { $0 ?? "-" }
        let repeats = event.count > 1 ? " (\(event.count) times)" : ""
        if changes.isEmpty { rows.append(who + [event.outcome.rawValue + repeats, "-"]) }
        for change in changes {
            let outcome = change.error ?? (event.outcome == .denied ? "denied" : "success")
            rows.append(who + [outcome + repeats, change.sentence])
        }
        if event.omittedCount > 0 { rows.append(who + ["-", "and \(event.omittedCount) more"]) }
        if rows.count >= Self.rowLimit { flush() }
    }

    mutating func flush() {
        if !rows.isEmpty {
            var table = Table(
                ["TIME", "PRINCIPAL", "ADDRESS", "CLIENT-ID", "REQUEST", "OUTCOME", "CHANGE"],
                rightAligned: [])
            for row in exchange(&rows, with: []) { table.add(row) }
            table.write(to: session.output)
        }
        session.output.flush()
    }
}

extension AuditEvent {
    fileprivate var principalText: String? {
        via.map { "\(client.principal ?? "-") via \($0)" } ?? client.principal
    }
}

extension AuditChange {
    /// Such as `set topic orders, retention.ms from 1000 to 10`.
    fileprivate var sentence: String {
        var text = [action, type, name ?? ""].filter { !$0.isEmpty }.joined(separator: " ")
        if let topic { text += ", topic \(topic)" }
        if let partition { text += ", partition \(partition)" }
        if let key { text += ", \(key)" }
        if action.hasSuffix("-acl") { return text + ": \(from ?? to ?? "")" }
        if let from { text += " from \(from)" }
        if let to { text += " to \(to)" }
        return text
    }
}
