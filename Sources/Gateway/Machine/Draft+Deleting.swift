internal import ApusJSONText
internal import ApusPrimitives

/// A version that another schema refers to is not deleted. The gateway cannot know which records
/// use a deleted schema, so only an import can give its id to another one.
extension Draft {
    mutating func delete(version number: Int32?, of subject: Subject, isPermanent: Bool)
        throws(RegistryError) -> [Int32]
    {
        let all = try state.versions(of: subject, includingDeleted: true)
        // To delete `latest` for good is to delete the newest version, which is soft-deleted by then.
        let wanted = number ?? (isPermanent ? all.last?.number : nil)
        let version = try state.version(wanted, of: subject, includingDeleted: wanted != nil)
        let name = "Subject '\(subject)' Version \(version.number)"
        if version.isDeleted, !isPermanent {
            throw RegistryError(40406, "\(name) was soft deleted. \(Self.advice)")
        }
        if !version.isDeleted, isPermanent { throw RegistryError(40407, name + Self.isStillLive) }
        try delete([version], of: subject, isPermanent: isPermanent)
        return [version.number]
    }

    mutating func delete(_ subject: Subject, isPermanent: Bool) throws(RegistryError) -> [Int32] {
        let all = try state.versions(of: subject, includingDeleted: true)
        let live = all.filter { !$0.isDeleted }
        let name = "Subject '\(subject)'"
        if live.isEmpty, !isPermanent {
            throw RegistryError(40404, "\(name) was soft deleted.\(Self.advice)")
        }
        if !live.isEmpty, isPermanent { throw RegistryError(40405, name + Self.isStillLive) }
        // All versions are written again. Some may be deleted only by an earlier DELETE_SUBJECT,
        // which compaction will drop for this one.
        try delete(all, of: subject, isPermanent: isPermanent)
        if isPermanent { return all.map(\.number) }
        let value: JSONValue = [
            "subject": .string(subject.description), "version": .integer(all.last?.number ?? 0),
        ]
        write(.deleteSubject(subject), value.bytes())
        return live.map(\.number)
    }

    private static let advice = "Set permanent=true to delete permanently"
    private static let isStillLive = " was not deleted first before being permanently deleted"

    private mutating func delete(
        _ versions: [StoredVersion], of subject: Subject, isPermanent: Bool
    )
        throws(RegistryError)
    {
        try requireWritable(subject)
        try requireUnreferenced(versions, of: subject, isPermanent: isPermanent)
        removeRivals(of: Set(versions.map { SchemaID($0.id, near: subject) }))
        guard isPermanent else {
            for var version in versions {
                version.isDeleted = true
                write(.schema(VersionKey(subject, version.number)), version.value(in: subject))
            }
            return
        }
        // Compaction will remove these records, and one of them may have the highest id.
        writeHighestIDs()
        for version in versions.reversed() { erase(.schema(VersionKey(subject, version.number))) }
        guard state.subjects[subject] == nil else { return }
        if state.configs[subject] != nil { erase(.config(subject)) }
        if state.modes[subject] != nil { erase(.mode(subject)) }
    }

    /// Returns the ids by context.
    @discardableResult mutating func writeHighestIDs() -> JSONMembers {
        let highest = state.highestIDs.keys.map {
            ($0.contextName, JSONValue.integer(state.highestIDs[$0] ?? 0))
        }
        write(.noop, JSONValue.object(["highestIds": .object(JSONMembers(highest))]).bytes())
        return JSONMembers(highest)
    }

    /// A soft-deleted referrer prevents only a permanent deletion.
    private func requireUnreferenced(
        _ versions: [StoredVersion], of subject: Subject, isPermanent: Bool
    ) throws(RegistryError) {
        let going = Set(versions.map { VersionKey(subject, $0.number) })
        for version in versions where isPermanent || !version.isDeleted {
            let ids = (state.referrers[VersionKey(subject, version.number)] ?? []).filter {
                !going.isSuperset(of: state.versions(with: $0, includingDeleted: isPermanent))
            }
            if ids.isEmpty { continue }
            throw RegistryError(
                42206,
                "One or more references exist to the schema {magic=1,keytype=SCHEMA,subject="
                    + "\(subject),version=\(version.number)}.")
        }
    }

    /// The first record with an id keeps it. Once that is written again or deleted, compaction would
    /// put a rival first.
    private mutating func removeRivals(of ids: Set<SchemaID>) {
        for key in state.rivals.keys where state.rivals[key].map(ids.contains) == true {
            let version = state[key]
            erase(.schema(key))
            if let version { write(.schema(key), version.value(in: key.subject)) }
        }
    }
}
