internal import ApusClient
internal import ApusPrimitives

/// The ACLs and quotas that a cluster has and a backup lacks, such as those that were revoked since an
/// earlier restore. A restore refuses them. It does not remove them, because the nodes or its own
/// user may depend on them.
///
/// A SCRAM user that the backup lacks counts too if one of the backup's ACLs allows something to that
/// name: deleting a password revokes those rights. Other such users are not refused, because a new
/// cluster has logins for its nodes and its operator.
enum SurplusRights {
    private static let shownCount = 10

    /// Throws if the cluster has any. Returns the other SCRAM users that the backup lacks.
    @discardableResult
    static func expectNone(in cluster: Cluster, besides saved: ClusterSettings) async throws
        -> [String]
    {
        let (quotas, acls) = try await ClusterSettings.rights(of: Admin(cluster))
        let known = Set(saved.acls.map(words) + saved.quotas.map(words))
        var surplus = (acls.map(words) + quotas.map(words)).filter { !known.contains($0) }
            .map { $0.map(\.text).joined(separator: " ") }.sortedByBytes()
        let secrets = saved.secrets.exactSet
        let users = try await ClusterSettings.users(of: Admin(cluster)).filter {
            !secrets.contains(ClusterSettings.secret(ofUser: $0).exact)
        }
        let allowed = saved.acls.filter { $0.permission == .allow }.compactMap(\.principal).exactSet
        surplus += users.filter { allowed.contains("User:\($0)".exact) }.map {
            "the password of user \($0)"
        }
        if surplus.isEmpty { return users }
        throw BackupFailure(
            "the cluster has \(surplus.count.counted("right")) that the backup lacks: "
                + "\(list(surplus)); use apus acl remove, apus quota unset and apus user delete, or "
                + "restore only the topics with --topic '*'")
    }

    /// The first few, for a sentence.
    static func list(_ all: [String]) -> String {
        (all.prefix(shownCount) + (all.count > shownCount ? ["..."] : [])).joined(separator: ", ")
    }

    private static func words(_ acl: ACL) -> [ExactString] {
        [
            "ACL", "\(acl.permission)", acl.principal ?? "", "from", acl.host ?? "*", "to",
            "\(acl.operation)", "\(acl.pattern)", "\(acl.resource)", acl.name ?? "",
        ].map(\.exact)
    }

    /// Without the value, which a restore overwrites.
    private static func words(_ quota: ClusterSettings.Quota) -> [ExactString] {
        var words = ["quota", quota.name, "of"]
        for (kind, name) in quota.entity.sorted(by: { $0.key < $1.key }) {
            words += name.map { [kind, $0] } ?? ["the default \(kind)"]
        }
        return words.map(\.exact)
    }
}
