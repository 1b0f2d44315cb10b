internal import ApusMetadata
internal import ApusWireProtocol

/// DescribeAcls, versions 1 to 3: the access rules that match a filter, by resource. Without an authorizer there
/// are none, and the answer is SECURITY_DISABLED.
struct DescribeAclsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 1...3

    let image: @Sendable () -> MetadataImage
    let isGuarded: Bool

    /// It looks at all that the cluster has.
    func isLarge(_: DescribeAclsRequest, version _: Int16) -> Bool { true }

    func handle(_ request: DescribeAclsRequest, _ call: Call<DescribeAclsResponse>) {
        var response = DescribeAclsResponse()
        do throws(Refusal) {
            if !isGuarded { throw .withoutAuthorizer }
            let filter = try AccessRuleFilter(
                type: request.resourceTypeFilter, name: request.resourceNameFilter,
                pattern: request.patternTypeFilter, principal: request.principalFilter,
                host: request.hostFilter, operation: request.operation,
                permission: request.permissionType)
            var last: AccessPattern?
            for rule in image().accessRules.matching(filter).map(\.rule) {
                if rule.pattern != last {
                    response.resources.append(.init(rule.pattern))
                    last = rule.pattern
                }
                response.resources[response.resources.count - 1].acls.append(.init(rule))
            }
        } catch {
            (response.errorCode, response.errorMessage) = (error.code.rawValue, error.message)
        }
        call.answer(response)
    }
}

extension Refusal {
    static let withoutAuthorizer = Refusal(
        .securityDisabled, "There is no access control: authorizer.class.name is not set.")
}

extension DescribeAclsResponse.DescribeAclsResource {
    fileprivate init(_ pattern: AccessPattern) {
        self.init()
        (resourceType, resourceName) = (pattern.type.rawValue, pattern.name)
        patternType = pattern.kind.rawValue
    }
}

extension DescribeAclsResponse.AclDescription {
    fileprivate init(_ rule: AccessRule) {
        self.init()
        (principal, host) = (rule.principal.description, rule.host)
        (operation, permissionType) = (rule.operation.rawValue, rule.permission.rawValue)
    }
}
