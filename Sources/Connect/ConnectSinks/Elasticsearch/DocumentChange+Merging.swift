internal import ApusJSONText
internal import ApusPrimitives

/// A request can have only one change with a condition for each document. So a busy key's changes are merged into one.
extension DocumentChange {
    /// A merged change has the place of its first part.
    static func merging(_ changes: [DocumentChange]) -> [DocumentChange] {
        var merged: [DocumentChange] = []
        var places: [Target: Int] = [:]
        for change in changes {
            if change.needsCondition {
                if let place = places[change.target], merged[place].absorb(change) { continue }
                places[change.target] = merged.count
            }
            merged.append(change)
        }
        return merged
    }

    /// Returns false, and changes nothing, if no single change does what both do.
    private mutating func absorb(_ later: DocumentChange) -> Bool {
        var both = later.document
        if let top = later.document, let bottom = document {
            guard let new = try? JSONValue(top), let old = try? JSONValue(bottom),
                let json = Self.overlay(new, on: old)
            else { return false }
            both = json.bytes()
        }
        if action == .delete, later.unchangedField != nil { return false }
        if parts.isEmpty { parts = [self] }
        parts.append(later)
        document = both
        if later.unchangedField == nil { unchangedField = nil }
        action = later.action == .delete ? .delete : action == .update ? .update : .index
        return true
    }

    /// Merges objects as the server does. It is nil if an object follows another value, which has removed the stored members.
    private static func overlay(_ new: JSONValue, on old: JSONValue) -> JSONValue? {
        guard let changes = new.members else { return new }
        guard var members = old.members else { return nil }
        for change in changes {
            guard let below = members[change.name] else {
                members[change.name] = change.value
                continue
            }
            guard let value = overlay(change.value, on: below) else { return nil }
            members[change.name] = value
        }
        return .object(members)
    }
}
