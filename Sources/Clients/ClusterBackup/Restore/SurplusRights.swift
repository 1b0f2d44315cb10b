internal import ApusClient
internal import ApusPrimitives

/// The ACLs and quotas that a cluster has and a backup lacks, such as those that were revoked since an
/// earlier restore. A restore refuses them. It does not remove them, because the nodes or its own
/// user may depend on them.
enum SurplusRights {
    private static let shownCount = 10

    /// Throws if the cluster has any.
    static func expectNone(in cluster: Cluster, besides saved: ClusterSettings) async throws {
        let (quotas, acls) = try await ClusterSettings.rights(of: Admin(cluster))
        let known = Set(saved.acls.map(words) + saved.quotas.map(words))
        let surplus = (acls.map(words) + quotas.map(words)).filter { !known.contains($0) }
            .map { $0.map(\.text).joined(separator: " ") }.sortedByBytes()
        if surplus.isEmpty { return }
        let shown = surplus.prefix(shownCount) + (surplus.count > shownCount ? ["..."] : [])
        throw BackupFailure(
            "the cluster has \(surplus.count.counted("right")) that the backup lacks: "
                + "\(shown.joined(separator: ", ")); use apus acl remove and apus quota unset, or "
                + "restore only the topics with --topic '*'")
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
