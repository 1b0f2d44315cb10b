internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

extension ControllerMachine {
    /// DeleteAcls starts no further filter after it has looked at this many patterns and rules.
    private static let filterWorkLimit = 50_000

    /// CreateAcls. A rule that is there already is made no second time.
    package func createAcls(
        _ request: CreateAclsRequest, _ context: DecisionContext
    ) -> Decision<CreateAclsResponse> {
        // Only the rules of the patterns and principals that the request names.
        var known: Set<AccessRule> = []
        var loaded: [AccessPattern: Set<Principal>] = [:]
        var (response, records) = (CreateAclsResponse(), [MetadataRecord]())
        response.results = request.creations.messages { result, creation in
            do throws(Refusal) {
                let rule = try AccessRule(creation)
                guard records.count < Self.recordLimit else {
                    throw Refusal(
                        .policyViolation, "One request can create at most \(Self.recordLimit) ACLs."
                    )
                }
                if loaded[rule.pattern, default: []].insert(rule.principal).inserted {
                    known.formUnion(image.accessRules.rules(of: rule.principal, for: rule.pattern))
                }
                if known.insert(rule).inserted {
                    records.append(.accessControlEntry(rule.record(id: .random(context.random))))
                }
            } catch {
                (result.errorCode, result.errorMessage) = (error.code.rawValue, error.message)
            }
        }
        return Decision(response, records: records, isAtomic: false)
    }

    /// DeleteAcls: each filter takes away the rules that match it and that none before it has taken.
    /// A filter that is refused removes nothing.
    package func deleteAcls(_ request: DeleteAclsRequest) -> Decision<DeleteAclsResponse> {
        var (response, records) = (DeleteAclsResponse(), [MetadataRecord]())
        var taken: Set<UUID128> = []
        var work = 0
        response.filterResults = request.filters.messages { result, asked in
            do throws(Refusal) {
                guard work < Self.filterWorkLimit else {
                    throw Refusal(
                        .policyViolation,
                        "Earlier filters in this request searched too many ACLs. Send this one again."
                    )
                }
                let found = image.accessRules.matching(try AccessRuleFilter(asked), work: &work)
                    .filter { !taken.contains($0.id) }
                guard records.count + found.count <= Self.recordLimit else {
                    throw Refusal(
                        .invalidRequest,
                        "One request removes at most \(Self.recordLimit) rules, not "
                            + "\(records.count + found.count). Use narrower filters.")
                }
                for (id, rule) in AccessRules.sorted(found) {
                    taken.insert(id)
                    records.append(.removeAccessControlEntry(.with { $0.id = id }))
                    result.matchingAcls.append(.init(rule))
                }
            } catch {
                (result.errorCode, result.errorMessage) = (error.code.rawValue, error.message)
            }
        }
        return Decision(response, records: records, isAtomic: false)
    }
}

extension AccessRule {
    fileprivate init(_ creation: CreateAclsRequest.AclCreation) throws(Refusal) {
        func refused(_ what: String) -> Refusal { Refusal(.invalidRequest, what) }
        guard let type = AccessResourceType(rawValue: creation.resourceType) else {
            throw refused("Unknown resource type \(creation.resourceType).")
        }
        guard let kind = AccessPattern.Kind(rawValue: creation.resourcePatternType) else {
            throw refused("The pattern type must be literal (3) or prefixed (4).")
        }
        let name = creation.resourceName
        guard !name.isEmpty, name.utf8.count <= MetadataLogCodec.stringLimit else {
            throw refused("The resource name must not be empty.")
        }
        if type == .topic, name != AccessPattern.wildcard, TopicName.problem(with: name) != nil {
            throw refused("'\(name)' is not a valid topic name.")
        }
        if type == .cluster, kind != .literal || name != AccessResource.clusterName {
            throw refused("The cluster resource must be named \(AccessResource.clusterName).")
        }
        guard let principal = Principal(creation.principal),
            creation.principal.utf8.count <= MetadataLogCodec.stringLimit
        else { throw refused("'\(creation.principal)' is not of the form User:name.") }
        let host = creation.host
        guard
            host == Self.anyHost || NumericAddress.canonical(host) != nil
                || AddressRange(host) != nil
        else {
            throw refused(
                "A host is a numeric address, a range like 10.0.0.0/8, or *; not '\(host)'.")
        }
        guard let operation = AccessOperation(rawValue: creation.operation) else {
            throw refused("Unknown operation \(creation.operation).")
        }
        guard let permission = Permission(rawValue: creation.permissionType) else {
            throw refused("The permission type must be allow (3) or deny (2).")
        }
        self.init(
            pattern: AccessPattern(type: type, kind: kind, name: name), principal: principal,
            host: host, operation: operation, permission: permission)
    }
}

extension DeleteAclsResponse.DeleteAclsMatchingAcl {
    fileprivate init(_ rule: AccessRule) {
        self.init()
        resourceType = rule.pattern.type.rawValue
        resourceName = rule.pattern.name
        patternType = rule.pattern.kind.rawValue
        principal = rule.principal.description
        host = rule.host
        operation = rule.operation.rawValue
        permissionType = rule.permission.rawValue
    }
}
