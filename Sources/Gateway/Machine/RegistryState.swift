internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemas

/// What the records of `_schemas` add up to. Only `replay` changes it, and a copy is cheap.
///
/// Invariants:
/// - Every version's id has an entry in `ids` that lists it, and an entry lists at least one version.
/// - `highestIDs` never decreases.
/// - If only we have written the log, any compaction of it replays to the same state.
struct RegistryState: Sendable {
    struct Entry: Sendable {
        let schema: StoredSchema
        /// Soft-deleted versions too.
        var versions: [VersionKey]
    }

    /// Each subject's versions, ascending. No list is empty.
    var subjects = SharedMap<Subject, [StoredVersion]>()
    var ids = SharedMap<SchemaID, Entry>()
    var idsByGUID = SharedMap<UInt128, [SchemaID]>()
    var idsByWordHash = SharedMap<UInt64, [SchemaID]>()
    /// The schemas that refer to a version, which need not exist.
    var referrers = SharedMap<VersionKey, [SchemaID]>()
    /// By context. Ids that were deleted count too.
    var highestIDs = SharedMap<Subject, Int32>()
    /// The contexts that have a record of their own.
    var contexts = SharedMap<Subject, Bool>()
    /// By subject or context, as stored but for `subject`.
    var configs = SharedMap<Subject, JSONMembers>()
    var modes = SharedMap<Subject, String>()

    // What other registries have left in the log.

    /// Other spellings under which a key has a value. A deletion must remove them all.
    var spellings = SharedMap<RecordKey, [Bytes]>()
    /// Records that were ignored because their id belongs to another schema.
    var rivals = SharedMap<VersionKey, SchemaID>()
    var associations: Set<Bytes> = []
    /// The offset of the first record of Redpanda's that is not where its key says.
    var misplacedOffset: Int64?

    /// Why this log cannot be served, or nil.
    var obstacle: String? {
        if !associations.isEmpty {
            return "it has associations, which are not supported. Their clients would change to "
                + "other subjects unnoticed; delete the associations in the old registry first"
        }
        return misplacedOffset.map {
            "the record at offset \($0) has another offset in its key. Redpanda ignores such a "
                + "record, but in a copy of the topic all offsets may differ. If this is the "
                + "original, set redpanda.ignore.misplaced=true; otherwise copy the schemas to an "
                + "empty topic with `apus schema import`"
        }
    }

    // MARK: Versions

    /// Soft-deleted versions too.
    subscript(key: VersionKey) -> StoredVersion? {
        guard let versions = subjects[key.subject] else { return nil }
        let place = Self.place(of: key.number, in: versions)
        return place < versions.count && versions[place].number == key.number
            ? versions[place] : nil
    }

    /// The index of the first version that is not below `number`.
    static func place(of number: Int32, in versions: [StoredVersion]) -> Int {
        var (low, high) = (0, versions.count)
        while low < high {
            let middle = (low + high) / 2
            if versions[middle].number < number { low = middle + 1 } else { high = middle }
        }
        return low
    }

    func latest(of subject: Subject) -> StoredVersion? { subjects[subject]?.last { !$0.isDeleted } }

    /// Throws if there are none.
    func versions(of subject: Subject, includingDeleted: Bool) throws(RegistryError)
        -> [StoredVersion]
    {
        let found = (subjects[subject] ?? []).filter { includingDeleted || !$0.isDeleted }
        if found.isEmpty { throw .subjectNotFound(subject) }
        return found
    }

    /// - Parameter number: nil for the latest.
    func version(_ number: Int32?, of subject: Subject, includingDeleted: Bool = false)
        throws(RegistryError) -> StoredVersion
    {
        if let number, let found = self[VersionKey(subject, number)],
            includingDeleted || !found.isDeleted
        {
            return found
        }
        guard let last = latest(of: subject) ?? (includingDeleted ? subjects[subject]?.last : nil)
        else { throw .subjectNotFound(subject) }
        if number != nil { throw .versionNotFound(number) }
        return last
    }

    /// The target of a reference. Old records may have -1 for the latest version.
    func target(_ key: VersionKey) -> StoredVersion? {
        key.number == -1 ? latest(of: key.subject) : self[key]
    }

    func versions(with id: SchemaID, includingDeleted: Bool) -> [VersionKey] {
        (ids[id]?.versions ?? []).filter { includingDeleted || self[$0]?.isDeleted == false }
    }

    // MARK: Levels and modes

    /// The scopes that decide for a subject, the narrowest first.
    private func scopes(of subject: Subject) -> [Subject] {
        subject == .everywhere
            ? [subject] : [subject, subject.context, .defaultContext, .everywhere]
    }

    /// Each setting from the narrowest scope that has it. An alias is not inherited.
    func config(for subject: Subject, defaultLevel: CompatibilityLevel) -> JSONMembers {
        var result: JSONMembers = ["compatibilityLevel": .string(defaultLevel.rawValue)]
        if configs.isEmpty { return result }
        for scope in scopes(of: subject).reversed() {
            for member in configs[scope] ?? JSONMembers()
            where member.name != "alias" || scope == subject {
                result[member.name] = member.value
            }
        }
        return result
    }

    /// The subject that this one is an alias of, or else itself.
    func resolving(_ subject: Subject) -> Subject {
        guard !configs.isEmpty, !subject.isContext, let alias = configs[subject]?["alias"]?.text,
            !alias.isEmpty
        else { return subject }
        return Subject(alias, near: subject)
    }

    func mode(for subject: Subject) -> String {
        let all = modes.isEmpty ? [] : scopes(of: subject).compactMap { modes[$0] }
        let override = RegistryMode.readOnlyOverride.rawValue
        return all.contains(override) ? override : all.first ?? RegistryMode.readWrite.rawValue
    }
}

/// What may be written to a subject. A stored mode that is not listed here allows nothing.
enum RegistryMode: String, Sendable, CaseIterable {
    case readWrite = "READWRITE"
    case readOnly = "READONLY"
    /// Read-only, whatever narrower scopes say.
    case readOnlyOverride = "READONLY_OVERRIDE"
    /// The caller chooses ids and versions, and nothing is checked for compatibility.
    case importing = "IMPORT"
}
