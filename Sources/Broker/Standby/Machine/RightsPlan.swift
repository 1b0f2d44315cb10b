internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// The records that give this cluster the source's ACLs, quotas, passwords and settings of groups. Performs no I/O.
///
/// The metadata notes which of them are the source's. Only those are removed with the source's, and no other password is replaced.
struct RightsPlan {
    enum Kind: String, CaseIterable { case acl, quota, user, group }

    private(set) var records: [MetadataRecord] = []
    /// Users who have a password of their own here.
    private(set) var ownUsers: [String] = []

    /// - Parameters:
    ///   - theirs: by kind. A kind that the source has not shown stays as it is.
    ///   - inherited: the keys of what the source has copied from this cluster, when that was its source.
    ///   - nodeUser: keeps its password, or the nodes could not log in.
    ///   - keepsClusterRules: ACLs on the cluster are neither added nor removed.
    init(
        _ theirs: [Kind: [MetadataRecord]], inherited: [String], in image: MetadataImage,
        nodeUser: String?, keepsClusterRules: Bool, random: any RandomSource
    ) {
        let own = Dictionary(grouping: Self.rights(in: image)) { $0.rightKey }
        let noted = Set(image.standby?.rights.keys.map { $0 } ?? [])
        let copied = noted.union(inherited.map(\.exact))
        var wanted: Set<ExactString> = []
        for var record in Kind.allCases.flatMap({ theirs[$0] ?? [] }) {
            let key = record.rightKey
            guard key.text.utf8.count <= MetadataLogCodec.stringLimit, wanted.insert(key).inserted
            else { continue }
            let present = own[key]?.first
            if case .accessControlEntry(var entry) = record {
                if present != nil || keepsClusterRules && record.isClusterRule { continue }
                entry.id = .random(random)
                record = .accessControlEntry(entry)
            }
            if present?.encoded() == record.encoded() { continue }
            if let user = present?.user, user.exact == nodeUser?.exact || !copied.contains(key) {
                ownUsers.append(user)
                continue
            }
            records += [record, .standbyRight(.with { $0.key = key.text })]
        }
        for key in copied.subtracting(wanted).sorted()
        where theirs.keys.contains(where: { key.text.hasPrefix($0.rawValue) }) {
            let removed = own[key]?.filter {
                ($0.user == nil || $0.user?.exact != nodeUser?.exact)
                    && !(keepsClusterRules && $0.isClusterRule)
            }
            records += removed?.compactMap(\.removal) ?? []
            guard noted.contains(key) else { continue }
            records.append(.standbyRight(.with { ($0.key, $0.isRemoved) = (key.text, true) }))
        }
    }

    private static func rights(in image: MetadataImage) -> [MetadataRecord] {
        var records = image.accessRules.all.map {
            MetadataRecord.accessControlEntry($1.record(id: $0))
        }
        image.clientQuotas.forEachRecord { records.append($0) }
        for resource in image.configuredResources where resource.type == .group {
            records += image.configuration(of: resource).settings.map {
                .groupSetting($0.name, $0.value, of: resource.name)
            }
        }
        return records + image.scramCredentials.map { .userScramCredential($0) }
    }
}

extension MetadataRecord {
    static func groupSetting(_ name: String, _ value: String?, of group: String) -> MetadataRecord {
        var record = ConfigRecord()
        (record.resourceType, record.resourceName) = (ConfigResourceType.group.rawValue, group)
        (record.name, record.value) = (name, value)
        return .config(record)
    }

    fileprivate var isClusterRule: Bool {
        if case .accessControlEntry(let entry) = self {
            AccessRule(entry)?.pattern.type == .cluster
        } else {
            false
        }
    }

    fileprivate var user: String? {
        if case .userScramCredential(let record) = self { record.name } else { nil }
    }

    /// The same for two records of which one replaces the other. It is stored, and begins with its `RightsPlan.Kind`.
    fileprivate var rightKey: ExactString {
        let parts: [String] =
            switch self {
            case .accessControlEntry(let rule):
                [
                    "acl", "\(rule.resourceType)", "\(rule.patternType)", rule.resourceName,
                    rule.principal, rule.host, "\(rule.operation)", "\(rule.permissionType)",
                ]
            case .clientQuota(let quota):
                ["quota", quota.key]
                    + quota.entity.map { $0.entityType + ($0.entityName.map { "=\($0)" } ?? "") }
            case .userScramCredential(let user): ["user", "\(user.mechanism)", user.name]
            case .config(let setting): ["group", setting.name, setting.resourceName]
            default: []
            }
        return parts.joined(separator: "\0").exact
    }

    fileprivate var removal: MetadataRecord? {
        switch self {
        case .accessControlEntry(let rule):
            return .removeAccessControlEntry(.with { $0.id = rule.id })
        case .clientQuota(var quota):
            (quota.remove, quota.value) = (true, 0)
            return .clientQuota(quota)
        case .userScramCredential(let user):
            return .removeUserScramCredential(
                .with { ($0.name, $0.mechanism) = (user.name, user.mechanism) })
        case .config(let setting): return .groupSetting(setting.name, nil, of: setting.resourceName)
        default: return nil
        }
    }
}
