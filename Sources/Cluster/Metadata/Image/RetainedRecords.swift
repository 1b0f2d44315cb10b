internal import ApusPrimitives
package import ApusWireProtocol

/// Which of the records that a snapshot has as they came a record is: the next one of the same name takes its
/// place.
///
/// Ascending as Kafka writes the kinds into a snapshot.
struct RetainedKey: Hashable, Comparable, Sendable {
    enum Kind: Int, Sendable {
        case migrationState, clientQuota, accessControlEntry, userScramCredential, delegationToken
    }

    let kind: Kind
    let name: ExactString

    static func < (left: Self, right: Self) -> Bool {
        (left.kind.rawValue, left.name) < (right.kind.rawValue, right.name)
    }
}

/// A record as it came, for a snapshot.
struct RetainedRecord: Equatable, Sendable {
    let record: MetadataRecord

    static func == (left: Self, right: Self) -> Bool {
        left.record.encoded() == right.record.encoded()
    }
}

extension MetadataImage {
    /// Keeps a record for snapshots, or forgets the one that it takes back.
    mutating func retain(_ record: MetadataRecord) {
        let (key, isRemoval): (RetainedKey, Bool)
        switch record {
        case .zkMigrationState: (key, isRemoval) = (.init(kind: .migrationState, name: ""), false)
        case .clientQuota(let quota): (key, isRemoval) = (.init(of: quota), quota.remove)
        case .accessControlEntry(let entry):
            (key, isRemoval) = (.init(kind: .accessControlEntry, name: "\(entry.id)".exact), false)
        case .removeAccessControlEntry(let entry):
            (key, isRemoval) = (.init(kind: .accessControlEntry, name: "\(entry.id)".exact), true)
        case .userScramCredential(let user):
            (key, isRemoval) = (.init(scramOf: user.name, user.mechanism), false)
        case .removeUserScramCredential(let user):
            (key, isRemoval) = (.init(scramOf: user.name, user.mechanism), true)
        case .delegationToken(let token):
            (key, isRemoval) = (.init(kind: .delegationToken, name: token.tokenId.exact), false)
        case .removeDelegationToken(let token):
            (key, isRemoval) = (.init(kind: .delegationToken, name: token.tokenId.exact), true)
        default: preconditionFailure("a record that the image knows by itself")
        }
        if case .accessControlEntry(let entry) = record, let rule = AccessRule(entry) {
            accessRules.add(rule, id: entry.id)
        } else if case .removeAccessControlEntry(let entry) = record {
            accessRules.remove(entry.id)
        }
        retained[key] = isRemoval ? nil : RetainedRecord(record: record)
    }
}

extension MetadataImage {
    /// What is known of a user's password, by Kafka's number of the mechanism.
    package func scramCredential(
        of user: String, mechanism: Int8
    ) -> UserScramCredentialRecord? {
        guard
            case .userScramCredential(let record)? =
                retained[RetainedKey(scramOf: user, mechanism)]?.record
        else { return nil }
        return record
    }

    /// That of the user whose name comes first.
    package func firstScramCredential(mechanism: Int8) -> UserScramCredentialRecord? {
        guard
            let key = retained.keys.from(RetainedKey(scramOf: "", mechanism)).first(where: { _ in
                true
            }),
            case .userScramCredential(let record)? = retained[key]?.record,
            record.mechanism == mechanism
        else { return nil }
        return record
    }

    /// All of them, by mechanism and user.
    package var scramCredentials: [UserScramCredentialRecord] {
        let first = RetainedKey(kind: .userScramCredential, name: "")
        return retained.keys.from(first).prefix { $0.kind == .userScramCredential }.compactMap {
            key in
            if case .userScramCredential(let record)? = retained[key]?.record {
                record
            } else {
                nil
            }
        }
    }
}

extension RetainedKey {
    fileprivate init(scramOf user: String, _ mechanism: Int8) {
        self.init(kind: .userScramCredential, name: "\(mechanism) \(user)".exact)
    }

    /// A quota whose entity or key this release does not know.
    fileprivate init(of quota: ClientQuotaRecord) {
        // A missing name stands for all others. Names hold no zero byte.
        let parts = quota.entity.map { "\($0.entityType)\0\($0.entityName.map { "=\($0)" } ?? "")" }
        self.init(
            kind: .clientQuota,
            name: (parts.sortedByBytes() + [quota.key]).joined(separator: "\0\0").exact)
    }
}
