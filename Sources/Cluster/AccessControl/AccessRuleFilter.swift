internal import ApusPrimitives
package import ApusWireProtocol

/// Which rules somebody asks for. What is nil stands for any.
package struct AccessRuleFilter: Sendable {
    private enum Pattern: Sendable {
        case any, match
        case exactly(AccessPattern.Kind)
    }

    private let type: AccessResourceType?
    private let name: String?
    private let pattern: Pattern
    package let principal: String?
    private let host: String?
    private let operation: AccessOperation?
    private let permission: AccessRule.Permission?

    /// Kafka's numbers: 1 is any; 2 are patterns that match the name, wildcards and prefixes among them.
    package init(
        type: Int8, name: String?, pattern: Int8, principal: String?, host: String?,
        operation: Int8, permission: Int8
    ) throws(Refusal) {
        func read<Value: RawRepresentable<Int8>>(
            _ number: Int8, _ what: String
        ) throws(Refusal) -> Value? {
            if number == 1 { return nil }
            guard let value = Value(rawValue: number) else {
                throw Refusal(.invalidRequest, "Unknown \(what) \(number).")
            }
            return value
        }
        self.type = try read(type, "resource type")
        self.operation = try read(operation, "operation")
        self.permission = try read(permission, "permission")
        switch pattern {
        case 1: self.pattern = .any
        case 2: self.pattern = .match
        default:
            guard let kind = AccessPattern.Kind(rawValue: pattern) else {
                throw Refusal(.invalidRequest, "Unknown pattern type \(pattern).")
            }
            self.pattern = .exactly(kind)
        }
        self.name = name
        self.principal = principal
        self.host = host.map { NumericAddress.canonical($0) ?? $0 }
    }

    package init(_ filter: DeleteAclsRequest.DeleteAclsFilter) throws(Refusal) {
        try self.init(
            type: filter.resourceTypeFilter, name: filter.resourceNameFilter,
            pattern: filter.patternTypeFilter, principal: filter.principalFilter,
            host: filter.hostFilter, operation: filter.operation, permission: filter.permissionType)
    }

    /// The only patterns that can match; nil if all have to be searched.
    var exactPatterns: [AccessPattern]? {
        guard let name else { return nil }
        let kinds: [AccessPattern.Kind]
        switch pattern {
        case .match: return nil
        case .any: kinds = [.literal, .prefixed]
        case .exactly(let kind): kinds = [kind]
        }
        return (type.map { [$0] } ?? AccessResourceType.allCases).flatMap { type in
            kinds.map { AccessPattern(type: type, kind: $0, name: name) }
        }
    }

    package func matches(_ other: AccessPattern) -> Bool {
        guard type == nil || other.type == type else { return false }
        return switch pattern {
        case .any: name == nil || other.name.exact == name?.exact
        case .match: name.map { other.matches($0) } ?? true
        case .exactly(let kind):
            other.kind == kind && (name == nil || other.name.exact == name?.exact)
        }
    }

    package func matches(_ rule: AccessRule) -> Bool {
        matches(rule.pattern)
            && (principal == nil || rule.principal.description.exact == principal?.exact)
            && (host == nil || rule.host.exact == host?.exact)
            && (operation == nil || rule.operation == operation)
            && (permission == nil || rule.permission == permission)
    }
}
