internal import ApusAudit
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusSecurity
internal import ApusWireProtocol

extension AccessResourceType {
    /// As `AuditChange.type`.
    var auditWord: String {
        switch self {
        case .topic: "topic"
        case .group: "group"
        case .cluster: "cluster"
        case .transactionalID: "transactional-id"
        case .delegationToken: "delegation-token"
        case .user: "user"
        }
    }
}

/// An ACL, or a filter for ACLs, as messages have it.
private struct NamedRule {
    let type: Int8
    let name: String?
    let pattern: Int8
    let principal: String?
    let host: String?
    let operation: Int8
    let permission: Int8

    /// Such as `allow read for User:bob from *`.
    private var text: String {
        let permission = AccessRule.Permission(rawValue: permission).map { "\($0)" } ?? "any"
        let operation = AccessOperation(rawValue: operation).map { "\($0)" } ?? "any"
        return "\(permission) \(operation) for \(principal ?? "any") from \(host ?? "any")"
    }

    func change(isAdded: Bool) -> AuditChange {
        AuditChange(
            isAdded ? "add-acl" : "remove-acl",
            AccessResourceType(rawValue: type)?.auditWord ?? "any", name,
            key: AccessPattern.Kind(rawValue: pattern).map { "\($0)" }, from: isAdded ? nil : text,
            to: isAdded ? text : nil)
    }
}

extension CreateAclsRequest {
    func list(
        into changes: inout AuditChanges, _ response: CreateAclsResponse, before _: MetadataImage
    ) {
        for (rule, result) in zip(creations, response.results) {
            let named = NamedRule(
                type: rule.resourceType, name: rule.resourceName, pattern: rule.resourcePatternType,
                principal: rule.principal, host: rule.host, operation: rule.operation,
                permission: rule.permissionType)
            changes.add(named.change(isAdded: true), code: result.errorCode)
        }
    }
}

extension DeleteAclsRequest {
    func list(
        into changes: inout AuditChanges, _ response: DeleteAclsResponse, before _: MetadataImage
    ) {
        for (filter, result) in zip(filters, response.filterResults) {
            if result.errorCode != 0 {
                let named = NamedRule(
                    type: filter.resourceTypeFilter, name: filter.resourceNameFilter,
                    pattern: filter.patternTypeFilter,
                    principal: filter.principalFilter, host: filter.hostFilter,
                    operation: filter.operation,
                    permission: filter.permissionType)
                changes.add(named.change(isAdded: false), code: result.errorCode)
            }
            for rule in result.matchingAcls {
                let named = NamedRule(
                    type: rule.resourceType, name: rule.resourceName, pattern: rule.patternType,
                    principal: rule.principal, host: rule.host, operation: rule.operation,
                    permission: rule.permissionType)
                changes.add(named.change(isAdded: false), code: rule.errorCode)
            }
        }
    }
}

/// Neither the salt nor the salted password is shown.
extension AlterUserScramCredentialsRequest {
    func list(
        into changes: inout AuditChanges, _ response: AlterUserScramCredentialsResponse,
        before image: MetadataImage
    ) {
        var codes = ResultCodes()
        for result in response.results { codes[result.user] = result.errorCode }
        func add(_ action: String, _ user: String, _ mechanism: Int8, to new: String?) {
            let old = image.scramCredential(of: user, mechanism: mechanism).map { _ in
                AuditChange.hidden
            }
            changes.add(
                AuditChange(
                    action, "user", user, key: ScramMechanism(rawValue: mechanism)?.name, from: old,
                    to: new),
                code: codes[user])
        }
        for user in deletions { add("delete-password", user.name, user.mechanism, to: nil) }
        for user in upsertions {
            add("set-password", user.name, user.mechanism, to: AuditChange.hidden)
        }
    }
}

extension AlterClientQuotasRequest {
    var isChange: Bool { !validateOnly }

    func list(
        into changes: inout AuditChanges, _ response: AlterClientQuotasResponse,
        before image: MetadataImage
    ) {
        var codes = ResultCodes()
        for result in response.entries { codes[Self.text(of: result.entity)] = result.errorCode }
        for entry in entries {
            let name = Self.text(of: entry.entity)
            let quotas = (try? QuotaEntity(entry.entity)).flatMap {
                image.clientQuotas.byEntity[$0]
            }
            for quota in entry.ops {
                let old = QuotaKind(rawValue: quota.key).flatMap { quotas?[$0] }
                changes.add(
                    AuditChange(
                        quota.remove ? "unset" : "set", "quota", name, key: quota.key,
                        from: old.map(Self.text(of:)),
                        to: quota.remove ? nil : Self.text(of: quota.value)),
                    code: codes[name])
            }
        }
    }

    /// Such as `client-id=<default> user=bob`.
    private static func text(of entity: [some QuotaEntityData]) -> String {
        entity.prefix(4).map { "\($0.entityType)=\($0.entityName ?? "<default>")".exact }.sorted()
            .map(\.text)
            .joined(separator: " ")
    }

    private static func text(of rate: Double) -> String {
        Int64(exactly: rate).map { "\($0)" } ?? "\(rate)"
    }
}
