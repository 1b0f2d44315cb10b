internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemas

// Replay enforces none of the routes' rules: other registries have written these records too.

/// Why a record had no effect.
enum SkippedRecord: Sendable, Equatable, CustomStringConvertible {
    case unreadable(String)
    case idConflict(VersionKey, id: Int32)

    var description: String {
        switch self {
        case .unreadable(let reason): reason
        case .idConflict(let key, let id):
            "version \(key.number) of subject '\(key.subject.description.abridged)' claims the id "
                + "\(id), which belongs to another schema"
        }
    }
}

extension RegistryState {
    /// - Parameters:
    ///   - offset: nil for a record that is not in the log yet.
    ///   - ignoresMisplaced: whether to apply Redpanda's rule, and not to report an `obstacle`.
    mutating func replay(_ record: StoredRecord, at offset: Int64?, ignoresMisplaced: Bool = false)
        -> SkippedRecord?
    {
        guard let json = try? JSONValue(record.key) else {
            return .unreadable("its key is not JSON")
        }
        // Karapace takes an empty value for a tombstone.
        let content = record.value.flatMap { $0.isEmpty ? nil : $0 }
        guard let key = RecordKey(json) else {
            guard json["keytype"]?.text == "ASSOCIATION" else {
                return .unreadable("its key has an unknown type or lacks a member")
            }
            associations.remove(record.key)
            if content != nil { associations.insert(record.key.detached) }
            return nil
        }
        note(spelling: record.key, of: key, hasValue: content != nil)
        guard let content else {
            remove(key)
            return nil
        }
        if let sequence = json["seq"]?.int64, let offset, sequence != offset {
            if !ignoresMisplaced { misplacedOffset = misplacedOffset ?? offset }
            return nil
        }
        guard let value = try? JSONValue(content), value.isNull || value.members != nil else {
            return key == .noop ? nil : .unreadable("its value is not a JSON object")
        }
        guard let members = value.members else {
            remove(key)
            return nil
        }
        return store(members, under: key)
    }

    private mutating func note(spelling: Bytes, of key: RecordKey, hasValue: Bool) {
        switch key {
        case .schema, .config, .mode: if spelling == key.bytes { return }
        default: return
        }
        var all = (spellings[key] ?? []).filter { $0 != spelling }
        if hasValue { all.append(spelling.detached) }
        spellings[key] = all.isEmpty ? nil : all
    }

    private mutating func remove(_ key: RecordKey) {
        switch key {
        case .schema(let key):
            rivals[key] = nil
            removeVersion(key)
        case .config(let scope): configs[scope] = nil
        case .mode(let scope): modes[scope] = nil
        case .context(let context): contexts[context] = nil
        case .deleteSubject, .clearSubject, .noop: break
        }
    }

    private mutating func store(_ value: JSONMembers, under key: RecordKey) -> SkippedRecord? {
        switch key {
        case .schema(let key):
            if let id = value["id"]?.index { raiseHighestID(to: id, in: key.subject.context) }
            guard let version = StoredVersion(.object(value), number: key.number) else {
                return .unreadable("its value lacks the id or the schema, or has bad references")
            }
            return store(version, at: key)
        case .config(let scope):
            let kept = value.filter { $0.name != "subject" && !$0.value.isNull }
            configs[scope] = JSONMembers(kept.map { ($0.name, $0.value) })
        case .mode(let scope):
            guard let mode = value["mode"]?.text else { return .unreadable("it names no mode") }
            modes[scope] = mode
        case .deleteSubject(let subject):
            // Redpanda gives no version.
            let last = value["version"]?.index ?? .max
            subjects.update(subject) { versions in
                for place in versions.indices where versions[place].number <= last {
                    versions[place].isDeleted = true
                }
            }
        case .clearSubject(let scope):
            for subject in scope.isContext ? subjects.keys.filter(scope.covers) : [scope] {
                for version in subjects[subject] ?? [] where version.isDeleted {
                    removeVersion(VersionKey(subject, version.number))
                }
            }
        case .context(let context): if context != .defaultContext { contexts[context] = true }
        case .noop:
            for member in value["highestIds"]?.members ?? JSONMembers() {
                guard let id = member.value.index else { continue }
                raiseHighestID(to: id, in: Subject(":\(member.name):").context)
            }
        }
        return nil
    }

    mutating func raiseHighestID(to id: Int32, in context: Subject) {
        if id > highestIDs[context] ?? 0 { highestIDs[context] = id }
    }

    private mutating func store(_ new: StoredVersion, at key: VersionKey) -> SkippedRecord? {
        var version = new
        let id = SchemaID(version.id, near: key.subject)
        if let entry = ids[id] {
            if entry.schema.body == version.schema.body, entry.schema.guid == version.schema.guid {
                version.schema = entry.schema
            } else if entry.versions != [key], !entry.schema.isRespelled(as: version.schema) {
                // The first keeps the id. A record that replaces the id's only one is no rival,
                // because compaction will leave nothing else.
                rivals[key] = id
                return .idConflict(key, id: id.number)
            }
        }
        if !rivals.isEmpty { rivals[key] = nil }
        let old = self[key]
        if old?.id != version.id || old?.schema !== version.schema {
            removeVersion(key)
            if ids.update(id, { $0.versions.append(key) }) == nil {
                add(version.schema, id, at: key)
            }
        }
        let updated: Void? = subjects.update(key.subject) { versions in
            let place = Self.place(of: key.number, in: versions)
            let isThere = place < versions.count && versions[place].number == key.number
            if isThere { versions[place] = version } else { versions.insert(version, at: place) }
        }
        if updated == nil { subjects[key.subject] = [version] }
        return nil
    }

    private mutating func add(_ schema: StoredSchema, _ id: SchemaID, at key: VersionKey) {
        ids[id] = Entry(schema: schema, versions: [key])
        idsByGUID.add(id, to: schema.guid.value)
        idsByWordHash.add(id, to: schema.wordHash)
        for target in Set(schema.references.map { VersionKey($0, near: key.subject) }) {
            referrers.add(id, to: target)
        }
    }

    private mutating func removeVersion(_ key: VersionKey) {
        guard let version = self[key] else { return }
        subjects.update(key.subject) { $0.removeAll { $0.number == key.number } }
        if subjects[key.subject]?.isEmpty == true { subjects[key.subject] = nil }
        let id = SchemaID(version.id, near: key.subject)
        ids.update(id) { $0.versions.removeAll { $0 == key } }
        guard let entry = ids[id], entry.versions.isEmpty else { return }
        ids[id] = nil
        idsByGUID.remove(id, from: entry.schema.guid.value)
        idsByWordHash.remove(id, from: entry.schema.wordHash)
        for reference in entry.schema.references {
            referrers.remove(id, from: VersionKey(reference, near: key.subject))
        }
    }
}

extension SharedMap where Value == [SchemaID] {
    fileprivate mutating func add(_ id: SchemaID, to key: Key) {
        if update(key, { $0.append(id) }) == nil { self[key] = [id] }
    }

    fileprivate mutating func remove(_ id: SchemaID, from key: Key) {
        let rest = (self[key] ?? []).filter { $0 != id }
        self[key] = rest.isEmpty ? nil : rest
    }
}
