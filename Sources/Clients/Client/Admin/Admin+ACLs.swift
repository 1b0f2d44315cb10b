internal import ApusWireProtocol

/// One access rule. As a filter, each part that is nil or `any` matches everything.
package struct ACL: Hashable, Sendable {
    // All by Kafka's numbers.
    package enum Resource: Int8, Sendable {
        case unknown, any, topic, group, cluster, transactionalId, delegationToken, user
    }
    package enum Pattern: Int8, Sendable {
        case unknown, any
        /// In a filter: every rule that applies to the name.
        case match
        case literal, prefixed
    }
    package enum Operation: Int8, CaseIterable, Sendable {
        case unknown, any, all, read, write, create, delete, alter, describe, clusterAction
        case describeConfigs, alterConfigs, idempotentWrite, createTokens, describeTokens,
            twoPhaseCommit
    }
    package enum Permission: Int8, Sendable { case unknown, any, deny, allow }

    package var resource = Resource.any
    package var name: String?
    package var pattern = Pattern.any
    package var principal: String?
    package var host: String?
    package var operation = Operation.any
    package var permission = Permission.any

    package init() {}

    fileprivate init(
        on resource: (type: Int8, name: String, pattern: Int8),
        _ entry: (principal: String, host: String, operation: Int8, permission: Int8)
    ) {
        self.resource = Resource(rawValue: resource.type) ?? .unknown
        pattern = Pattern(rawValue: resource.pattern) ?? .unknown
        (name, principal, host) = (resource.name, entry.principal, entry.host)
        operation = Operation(rawValue: entry.operation) ?? .unknown
        permission = Permission(rawValue: entry.permission) ?? .unknown
    }
}

extension Admin {
    /// The rules that a filter matches.
    package func acls(matching filter: ACL) async throws -> [ACL] {
        try await ask(DescribeAclsRequest(filter)) { response in
            try ClientError.check(response.errorCode, "ACLs", reason: response.errorMessage)
            return response.resources.flatMap { found in
                found.acls.map {
                    ACL(
                        on: (found.resourceType, found.resourceName, found.patternType),
                        ($0.principal, $0.host, $0.operation, $0.permissionType))
                }
            }
        }
    }

    /// Adds rules; one that exists is no error. If it throws, some may have been added.
    package func add(_ rules: [ACL]) async throws {
        try await change { _ in
            var request = CreateAclsRequest()
            request.creations = rules.map { rule in
                var new = CreateAclsRequest.AclCreation()
                (new.resourceType, new.resourceName) = (rule.resource.rawValue, rule.name ?? "")
                new.resourcePatternType = rule.pattern.rawValue
                (new.principal, new.host) = (rule.principal ?? "", rule.host ?? "*")
                new.operation = rule.operation.rawValue
                new.permissionType = rule.permission.rawValue
                return new
            }
            return request
        } _: { response in
            try Self.expect(rules.count, in: response.results, about: "ACLs")
            for result in response.results {
                try ClientError.check(result.errorCode, "ACLs", reason: result.errorMessage)
            }
        }
    }

    /// Removes the rules that any filter matches, and returns them.
    package func removeACLs(matching filters: [ACL]) async throws -> [ACL] {
        try await change { _ in
            var request = DeleteAclsRequest()
            request.filters = filters.map { .init($0) }
            return request
        } _: { response in
            try Self.expect(filters.count, in: response.filterResults, about: "ACLs")
            return try response.filterResults.flatMap { result in
                try ClientError.check(result.errorCode, "ACLs", reason: result.errorMessage)
                return try result.matchingAcls.map {
                    try ClientError.check($0.errorCode, "ACLs", reason: $0.errorMessage)
                    return ACL(
                        on: ($0.resourceType, $0.resourceName, $0.patternType),
                        ($0.principal, $0.host, $0.operation, $0.permissionType))
                }
            }
        }
    }
}

/// DescribeAcls and DeleteAcls have the same fields for a filter.
private protocol WireFilter {
    init()
    var resourceTypeFilter: Int8 { get set }
    var resourceNameFilter: String? { get set }
    var patternTypeFilter: Int8 { get set }
    var principalFilter: String? { get set }
    var hostFilter: String? { get set }
    var operation: Int8 { get set }
    var permissionType: Int8 { get set }
}

extension WireFilter {
    init(_ filter: ACL) {
        self.init()
        (resourceTypeFilter, resourceNameFilter) = (filter.resource.rawValue, filter.name)
        patternTypeFilter = filter.pattern.rawValue
        (principalFilter, hostFilter) = (filter.principal, filter.host)
        (operation, permissionType) = (filter.operation.rawValue, filter.permission.rawValue)
    }
}

extension DescribeAclsRequest: WireFilter {}
extension DeleteAclsRequest.DeleteAclsFilter: WireFilter {}
