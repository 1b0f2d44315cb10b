internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemas

/// An import may name an existing id or version only if that has the same schema.
extension Draft {
    /// The record of the highest ids lists every context, and must fit.
    private static let contextLimit = 1000

    /// A schema that is already registered is answered in every mode.
    mutating func register(_ submission: Submission) throws(RegistryError) -> StoredVersion {
        let subject = submission.subject
        var candidate = try Candidate(submission, in: state, rules: rules)
        if let known = try candidate.registered(id: submission.id, version: submission.version) {
            return known
        }
        try subject.validate()
        if subject.isContext || subject.context == .everywhere {
            throw subject.invalid("it names a context, not a subject")
        }
        let version: StoredVersion
        switch (try requireWritable(subject), submission.id) {
        case (.importing, let id?): version = try imported(submission, as: id, &candidate)
        case (.importing, nil):
            throw .notPermitted(
                "Subject \(subject) is not in read-write mode: in the mode IMPORT, give an id")
        case (_, .some): throw .notPermitted("Subject \(subject) is not in import mode")
        case (_, nil): version = try next(submission, &candidate)
        }
        let (key, value) = (
            RecordKey.schema(VersionKey(subject, version.number)), version.value(in: subject)
        )
        try requireFitting(key, value)
        let context = subject.context
        if context != .defaultContext, state.contexts[context] == nil {
            guard state.highestIDs[context] != nil || state.highestIDs.count < Self.contextLimit
            else { throw subject.invalid("there are \(Self.contextLimit) contexts already") }
            let names: JSONValue = ["tenant": "default", "context": .string(context.contextName)]
            write(.context(context), names.bytes())
        }
        write(key, value)
        return version
    }

    private func nextNumber(in subject: Subject) throws(RegistryError) -> Int32 {
        let last = state.subjects[subject]?.last?.number ?? 0
        if last == .max { throw .notPermitted("Subject \(subject) has used its last version") }
        return last + 1
    }

    private func next(_ submission: Submission, _ candidate: inout Candidate) throws(RegistryError)
        -> StoredVersion
    {
        let (subject, number) = (submission.subject, try nextNumber(in: submission.subject))
        if let wanted = submission.version, wanted != -1, wanted != number {
            throw .invalidSchema("version \(wanted) is not the next one, which is \(number)")
        }
        let verdict = try candidate.check()
        guard verdict.isCompatible else {
            throw RegistryError(
                409,
                "Schema being registered is incompatible with an earlier schema for subject "
                    + "\"\(subject)\" at the level \(candidate.level.rawValue), details: "
                    + "[\(verdict.messages.joined(separator: ", "))]")
        }
        let carriesNumber = submission.version != nil || candidate.annotations.hasVersion
        let schema = StoredSchema(
            typeName: candidate.source.type.rawValue, text: try candidate.storedText(),
            references: candidate.source.references,
            annotations: candidate.annotations.with(version: carriesNumber ? number : nil))
        if !carriesNumber,
            let old = try candidate.registered(id: nil, version: nil, isDeleted: true)
        {
            return StoredVersion(number: number, id: old.id, schema: old.schema)
        }
        if let id = try candidate.sharedID(for: schema), let entry = state.ids[id] {
            return StoredVersion(number: number, id: id.number, schema: entry.schema)
        }
        let highest = state.highestIDs[subject.context] ?? 0
        if highest == .max {
            throw .notPermitted("The context \(subject.contextName) has used its last id")
        }
        return StoredVersion(number: number, id: highest + 1, schema: schema)
    }

    /// The text is stored as it is given, so that the schema keeps its GUID.
    private func imported(_ submission: Submission, as id: Int32, _ candidate: inout Candidate)
        throws(RegistryError) -> StoredVersion
    {
        let subject = submission.subject
        var number = submission.version ?? -1
        if number == -1 { number = try nextNumber(in: subject) }
        if let old = state[VersionKey(subject, number)], old.id != id {
            throw RegistryError(
                42207,
                "The ID of an imported schema does not match the existing ID: version \(number) "
                    + "of subject '\(subject)' has the id \(old.id)")
        }
        if let entry = state.ids[SchemaID(id, near: subject)] {
            guard candidate.isSame(as: entry.schema) else {
                throw .notPermitted("Overwrite new schema with id \(id) is not permitted.")
            }
            return StoredVersion(number: number, id: id, schema: entry.schema)
        }
        do { _ = try candidate.forms() } catch {
            guard submission.isForced else {
                throw RegistryError(error.code, "\(error.message). force=true imports it as it is")
            }
        }
        let source = candidate.source
        let schema = StoredSchema(
            typeName: source.type.rawValue, text: source.text, references: source.references,
            annotations: candidate.annotations)
        return StoredVersion(number: number, id: id, schema: schema)
    }
}
