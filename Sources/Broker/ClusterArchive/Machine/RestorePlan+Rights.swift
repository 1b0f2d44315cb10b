internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

extension RestorePlan {
    /// The ACLs and quotas that the cluster has and the catalog lacks, in words. A restore only adds, so
    /// they would outlive it.
    func surplusRights(in cluster: MetadataImage) -> [String] {
        let known = image.rights
        return cluster.rights.filter { known[$0.key] == nil }.map(\.value).exactSet.sortedTexts
    }
}

extension MetadataImage {
    /// In words, by their records without what may differ: an ACL's id and a quota's value.
    fileprivate var rights: [Bytes: String] {
        var found: [Bytes: String] = [:]
        forEachRecord { record in
            switch record {
            case .accessControlEntry(var acl):
                acl.id = .zero
                found[MetadataRecord.accessControlEntry(acl).encoded()] =
                    "an ACL of \(acl.principal) on \(acl.resourceName)"
            case .clientQuota(var quota):
                quota.value = 0
                let owner = quota.entity.map { "\($0.entityType) \($0.entityName ?? "<default>")" }
                found[MetadataRecord.clientQuota(quota).encoded()] =
                    "the quota \(quota.key) of \(owner.joined(separator: " and "))"
            default: break
            }
        }
        return found
    }
}
