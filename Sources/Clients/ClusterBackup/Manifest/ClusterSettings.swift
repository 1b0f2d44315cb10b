internal import ApusClient
internal import ApusPrimitives
internal import ApusWireProtocol

/// What a backup keeps of a cluster besides its topics and group offsets.
package struct ClusterSettings: Sendable {
    struct Group: Sendable {
        let id: String
        let settings: [String: String]
    }

    struct Quota: Sendable {
        let entity: QuotaSetting.Entity
        let name: String
        let value: Double
    }

    /// The dynamic defaults of all brokers.
    var allBrokers: [String: String] = [:]
    /// The groups that have settings.
    var groups: [Group] = []
    var quotas: [Quota] = []
    var acls: [ACL] = []
    /// What the cluster has but does not reveal, in words.
    package var secrets: [String] = []
}

extension ClusterSettings {
    init(of admin: Admin) async throws {
        self.init()
        for setting in try await admin.settings(of: .allBrokers) where setting.source == .own {
            allBrokers[setting.name] = setting.value
            if setting.value == nil { secrets.append("the setting \(setting.name)") }
        }
        let listing = try await admin.listGroups()
        if let failure = listing.failures.first { throw failure }
        for group in listing.groups {
            let found = try await Self.ifSupported {
                try await admin.settings(of: .group(group.id))
            }
            let own = found.values { $0.source == .own }
            if !own.isEmpty { groups.append(Group(id: group.id, settings: own)) }
        }
        (quotas, acls) = try await Self.rights(of: admin)
        secrets += try await Self.users(of: admin).map(Self.secret(ofUser:))
    }

    /// The users with a SCRAM password, ascending.
    static func users(of admin: Admin) async throws -> [String] {
        try await ifSupported { try await admin.credentials() }.map(\.user).exactSet.sortedTexts
    }

    /// A backup names its users only in these words, so they must not change.
    static func secret(ofUser name: String) -> String { "the SCRAM password of user \"\(name)\"" }

    static func rights(of admin: Admin) async throws -> (quotas: [Quota], acls: [ACL]) {
        let quotas = try await ifSupported { try await admin.quotas(of: [:]) }.map {
            Quota(entity: $0.entity, name: $0.name, value: $0.value)
        }
        return (quotas, try await ifSupported { try await admin.acls(matching: ACL()) })
    }

    /// Empty if the cluster lacks the feature. Missing permission is still an error.
    private static func ifSupported<Element>(
        _ list: () async throws -> [Element]
    ) async throws -> [Element] {
        do { return try await list() } catch ClientError.unsupported {
            return []
        } catch let error as ClientError
            where error.code == .securityDisabled || error.code == .invalidRequest
        {
            return []
        }
    }
}
