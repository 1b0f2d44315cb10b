package import ApusPrimitives
internal import ApusSchemas

/// Checks replay on records that may be anything, for the fuzzer and for tests.
package enum ReplayCheck {
    /// Replays the records.
    ///
    /// - Returns: how many had no effect, and the invariant that is broken afterwards, if any.
    package static func run(_ records: [(key: Bytes, value: Bytes?)]) -> (
        skipped: Int, broken: String?
    ) {
        var replica = LogReplica()
        let skipped = records.enumerated().count { offset, record in
            replica.replay(StoredRecord(key: record.key, value: record.value), at: Int64(offset))
                != nil
        }
        return (skipped, brokenInvariant(of: replica.state))
    }

    static func brokenInvariant(of state: RegistryState) -> String? {
        var count = 0
        for subject in state.subjects.keys {
            for version in state.subjects[subject] ?? [] {
                count += 1
                let (key, id) = (
                    VersionKey(subject, version.number), SchemaID(version.id, near: subject)
                )
                guard let entry = state.ids[id], entry.versions.contains(key),
                    state.idsByGUID[entry.schema.guid.value]?.contains(id) == true
                else { return "a version is missing from an index" }
                if version.id > state.highestIDs[id.context] ?? 0 { return "an id would be reused" }
                var again = RegistryState()
                let value = version.value(in: subject)
                _ = again.replay(
                    StoredRecord(key: RecordKey.schema(key).bytes, value: value), at: nil)
                guard again[key]?.value(in: subject) == value,
                    again[key]?.schema.guid == version.schema.guid
                else { return "a version changes when it is written again" }
            }
        }
        let listed = state.ids.values.reduce(0) { $0 + $1.versions.count }
        let indexed = state.idsByWordHash.values.reduce(0) { $0 + $1.count }
        return listed == count && indexed == state.ids.count ? nil : "an index lists what is gone"
    }
}
