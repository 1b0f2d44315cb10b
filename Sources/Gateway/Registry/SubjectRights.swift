internal import ApusPrimitives
internal import ApusSchemas

enum SubjectAction: Sendable { case read, register, delete, configure }

/// The topic whose ACLs a subject follows.
enum SubjectTopic {
    /// T for `T-key` and `T-value`, and otherwise the subject's own name.
    static func name(of subject: String) -> String {
        let name = subject.utf8
        let suffix = ["-key".utf8, "-value".utf8].first { name.suffix($0.count).elementsEqual($0) }
        return String(decoding: name.dropLast(suffix?.count ?? 0), as: UTF8.self)
    }

    /// The topic by which an ACL can name a Protobuf import: `_` stands for each character that a
    /// topic cannot have. Other subjects have none, since it could be somebody's real topic.
    static func name(ofImport subject: String) -> String? {
        guard subject.hasSuffix(".proto") else { return nil }
        return String(
            subject.unicodeScalars.lazy.map { Character($0) }.map { $0.isLegalInTopic ? $0 : "_" })
    }
}

/// What one caller may do. Where it is optional, nil allows everything.
protocol SubjectRights: Sendable {
    /// - Parameter subject: without its context.
    func allows(_ action: SubjectAction, on subject: String) -> Bool
    /// Whether it may set the defaults, and import.
    var allowsCluster: Bool { get }
}

extension RegistryError {
    static func denied(schema id: Int32) -> Self {
        Self(40301, "User is denied operation Describe on schema \(id)")
    }
}

extension SubjectRights {
    /// Everybody may read the settings of a context.
    func allows(_ action: SubjectAction, _ subject: Subject) -> Bool {
        subject.isContext ? action == .read || allowsCluster : allows(action, on: subject.local)
    }

    func require(_ action: SubjectAction, _ subject: Subject) throws(RegistryError) {
        if allows(action, subject) { return }
        if subject.isContext { return try requireCluster() }
        let operation =
            switch action {
            case .read: "Describe"
            case .register: "Write"
            case .delete: "Delete"
            case .configure: "AlterConfigs"
            }
        let topic =
            SubjectTopic.name(ofImport: subject.local) ?? SubjectTopic.name(of: subject.local)
        throw RegistryError(
            40301,
            "User is denied operation \(operation) on the topic of subject '\(subject)', "
                + "which is '\(topic)'")
    }

    func requireCluster() throws(RegistryError) {
        if !allowsCluster {
            throw RegistryError(40301, "User is denied operation Alter on the cluster")
        }
    }

    /// Throws unless the caller may read what the submission refers to, and import it if it has an id.
    func require(_ action: SubjectAction, _ submission: Submission, in state: RegistryState)
        throws(RegistryError)
    {
        try require(action, submission.subject)
        for reference in submission.source.references {
            let target = VersionKey(reference, near: submission.subject)
            if !allowsReading([target], in: state) { try require(.read, target.subject) }
        }
        if action == .register, submission.id != nil { try requireCluster() }
    }

    /// What `find` returns, if the caller may read that version. It is not called for a caller who
    /// may read no version of the subject.
    func readableVersion(of subject: Subject, in state: RegistryState, _ find: () -> StoredVersion?)
        -> StoredVersion?
    {
        let all = (state.subjects[subject] ?? []).map { VersionKey(subject, $0.number) }
        guard allowsReading(all, in: state), let found = find() else { return nil }
        return allowsReading([VersionKey(subject, found.number)], in: state) ? found : nil
    }

    /// A version is readable through its subject, or through a schema that refers to it: whoever reads
    /// that one's records needs it.
    func allowsReading(_ versions: [VersionKey], in state: RegistryState) -> Bool {
        var (open, seen) = (versions, Set<SchemaID>())
        while let key = open.popLast() {
            if allows(.read, key.subject) { return true }
            for id in state.referrers[key] ?? [] where seen.count < 1000 && seen.insert(id).inserted
            {
                open += state.ids[id]?.versions ?? []
            }
        }
        return false
    }
}
