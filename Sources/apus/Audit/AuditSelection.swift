internal import ApusAudit
internal import ApusPrimitives

/// The audit events that a command line asks for. What is nil stands for any.
struct AuditSelection {
    let topic: String?
    let group: String?
    /// With or without `User:`.
    let user: String?
    let isDeniedOnly: Bool

    /// Those of the event's changes that are asked for; nil if the event is not.
    func changes(of event: AuditEvent) -> [AuditChange]? {
        if isDeniedOnly, event.outcome != .denied { return nil }
        if let user, ![user.exact, "User:\(user)".exact].contains(event.client.principal?.exact) {
            return nil
        }
        if topic == nil, group == nil { return event.changes }
        let found = event.changes.filter { change in
            (topic.map { change.topic?.exact == $0.exact || change.isAbout("topic", $0) } ?? true)
                && (group.map { change.isAbout("group", $0) } ?? true)
        }
        return found.isEmpty ? nil : found
    }
}

extension AuditChange {
    fileprivate func isAbout(_ wantedType: String, _ wanted: String) -> Bool {
        guard type == wantedType, let name else { return false }
        guard action.hasSuffix("-acl") else { return name.exact == wanted.exact }
        return key == "prefixed"
            ? wanted.exact.hasPrefix(name) : name == "*" || name.exact == wanted.exact
    }
}
