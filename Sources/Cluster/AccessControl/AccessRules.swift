package import ApusPrimitives

/// All access rules of a cluster, found by the resource that somebody wants and by who that is.
///
/// Names are compared by their bytes, as in the tables of groups and topics. If either took two Unicode forms
/// for one name, the other form would be a way around a denial.
package struct AccessRules: Equatable, Sendable {
    package typealias Entry = (id: UUID128, rule: AccessRule)
    /// The rules of one pattern. No value is empty.
    private typealias ByPrincipal = [Principal: [UUID128: AccessRule]]

    private var byPattern = SharedMap<AccessPattern, ByPrincipal>()
    private var byID = SharedMap<UUID128, AccessRule>()
    /// How many rules have a range of addresses.
    private var rangeCount = 0
    /// How long prefixes are, and how many patterns have that length: only these are looked for.
    private var prefixLengths: [Int: Int] = [:]
    /// How many rules are limited to a host or a range.
    private var hostCount = 0
    /// Changes whenever a rule is added or removed: the sum of their ids, which are random.
    package private(set) var digest: UInt64 = 0

    package init() {}

    package var isEmpty: Bool { byPattern.isEmpty }
    var hasRanges: Bool { rangeCount > 0 }
    package var hasHosts: Bool { hostCount > 0 }

    /// Ascending by pattern, then by whom they are for.
    package var all: [Entry] { Self.sorted(zip(byID.keys, byID.values).map { ($0, $1) }) }

    package static func sorted(_ entries: [Entry]) -> [Entry] {
        func order(_ entry: Entry) -> (AccessPattern, ExactString, String, Int8, UUID128) {
            let rule = entry.rule
            return (
                rule.pattern, rule.principal.name.exact, rule.host, rule.operation.rawValue,
                entry.id
            )
        }
        return entries.sorted { order($0) < order($1) }
    }

    /// The rules that match, in the order of `all`.
    package func matching(_ filter: AccessRuleFilter) -> [Entry] {
        var work = 0
        return Self.sorted(matching(filter, work: &work))
    }

    /// The rules that match, in no order. Exact names of resource and principal are looked up.
    ///
    /// - Parameter work: grows by the patterns and rules that were looked at.
    package func matching(_ filter: AccessRuleFilter, work: inout Int) -> [Entry] {
        var found: [Entry] = []
        let principal = filter.principal.flatMap { Principal($0) }
        for pattern in filter.exactPatterns ?? Array(byPattern.keys) {
            work += 1
            guard filter.matches(pattern), let rules = byPattern[pattern] else { continue }
            for own in principal.map({ [rules[$0] ?? [:]] }) ?? Array(rules.values) {
                work += own.count
                for (id, rule) in own where filter.matches(rule) { found.append((id, rule)) }
            }
        }
        return found
    }

    package func rules(of principal: Principal, for pattern: AccessPattern) -> some Sequence<
        AccessRule
    > {
        (byPattern[pattern]?[principal] ?? [:]).values
    }

    /// Gives `body` the rules of each pattern that has the resource, until it returns false.
    private func forEachPattern(
        with resource: AccessResource, _ body: (ByPrincipal) -> Bool
    ) {
        func visit(_ kind: AccessPattern.Kind, _ name: String) -> Bool {
            byPattern[AccessPattern(type: resource.type, kind: kind, name: name)].map(body) ?? true
        }
        guard visit(.literal, resource.name), visit(.literal, AccessPattern.wildcard) else {
            return
        }
        for length in prefixLengths.keys where length <= resource.name.utf8.count {
            if let prefix = String(resource.name.utf8.prefix(length)), !visit(.prefixed, prefix) {
                return
            }
        }
    }

    /// What the rules say; nil where none is for the resource at all. Who is denied is, whatever else allows.
    package func verdict(
        on wish: AccessOperation, of principal: Principal, from host: ClientHost,
        for resource: AccessResource
    ) -> Bool? {
        var verdict: Bool?
        forEachPattern(with: resource) { rules in
            verdict = verdict ?? false
            for who in [principal, AccessRule.everybody] {
                for (_, rule) in rules[who] ?? [:] where rule.concerns(wish, from: host) {
                    verdict = rule.permission == .allow
                    if verdict == false { return false }
                }
            }
            return true
        }
        return verdict
    }

    /// The rules for a type of resource that speak of somebody's wish.
    private func rules(
        on wish: AccessOperation, of principal: Principal, from host: ClientHost,
        for type: AccessResourceType
    ) -> [AccessRule] {
        byPattern.values.flatMap { rules in
            [principal, AccessRule.everybody].flatMap { (rules[$0] ?? [:]).values }.filter {
                $0.pattern.type == type && $0.concerns(wish, from: host)
            }
        }
    }

    /// Whether there may be a resource of the type with which it is allowed: by a rule that no denial takes
    /// back, or where `allowsWithoutRules`, unless all is denied.
    package func allowsSomewhere(
        _ wish: AccessOperation, of principal: Principal, from host: ClientHost,
        with type: AccessResourceType, allowsWithoutRules: Bool
    ) -> Bool {
        let rules = rules(on: wish, of: principal, from: host, for: type)
        let denials = rules.filter { $0.permission == .deny }.map(\.pattern)
        if denials.contains(where: \.isOfAll) { return false }
        return allowsWithoutRules
            || rules.contains { rule in
                rule.permission == .allow
                    && !denials.contains { denial in
                        denial == rule.pattern
                            || denial.kind == .prefixed && denial.matches(rule.pattern.name)
                    }
            }
    }

    // MARK: Changes

    package mutating func add(_ rule: AccessRule, id: UUID128) {
        remove(id)
        byID[id] = rule
        digest &+= id.high ^ id.low
        if rule.range != nil { rangeCount += 1 }
        if rule.host != AccessRule.anyHost { hostCount += 1 }
        let isKnown: Void? = byPattern.update(rule.pattern) {
            $0[rule.principal, default: [:]][id] = rule
        }
        if isKnown != nil { return }
        byPattern[rule.pattern] = [rule.principal: [id: rule]]
        countPrefix(rule.pattern, 1)
    }

    package mutating func remove(_ id: UUID128) {
        guard let rule = byID[id] else { return }
        byID[id] = nil
        digest &-= id.high ^ id.low
        if rule.range != nil { rangeCount -= 1 }
        if rule.host != AccessRule.anyHost { hostCount -= 1 }
        let pattern = rule.pattern
        byPattern.update(pattern) { rules in
            rules[rule.principal]?[id] = nil
            if rules[rule.principal]?.isEmpty == true { rules[rule.principal] = nil }
        }
        guard byPattern[pattern]?.isEmpty == true else { return }
        byPattern[pattern] = nil
        countPrefix(pattern, -1)
    }

    private mutating func countPrefix(_ pattern: AccessPattern, _ change: Int) {
        guard pattern.kind == .prefixed else { return }
        let length = pattern.name.utf8.count
        let count = prefixLengths[length, default: 0] + change
        prefixLengths[length] = count == 0 ? nil : count
    }
}

/// What the node's settings say about access.
package struct AccessPolicy: Equatable, Sendable {
    /// `super.users`: they may do all there is.
    package var superUsers: Set<Principal> = []
    /// `allow.everyone.if.no.acl.found`
    package var allowsWithoutRules = false

    package init() {}

    package func allows(
        _ wish: AccessOperation, of principal: Principal, from host: ClientHost,
        _ resource: AccessResource, by rules: AccessRules
    ) -> Bool {
        if superUsers.contains(principal) { return true }
        return rules.verdict(on: wish, of: principal, from: host, for: resource)
            ?? allowsWithoutRules
    }
}
