import ApusMetadata
import ApusWireProtocol
import Testing

@testable import ApusCoordination

@Suite("Access rules at the controller")
struct AccessRuleTests {
    private var world: Scenario

    init() throws { world = try Scenario() }

    /// Rules about Alice's reading of topics.
    @discardableResult private mutating func create(
        _ topics: [String] = ["t"], host: String = "*", _ permission: AccessRule.Permission = .allow
    ) -> [ErrorCode?] {
        var request = CreateAclsRequest()
        request.creations = topics.map { topic in
            var rule = CreateAclsRequest.AclCreation()
            (rule.resourceType, rule.resourceName, rule.resourcePatternType) = (2, topic, 3)
            (rule.principal, rule.host) = ("User:alice", host)
            (rule.operation, rule.permissionType) = (3, permission.rawValue)
            return rule
        }
        return world.commit(world.machine.createAcls(request, world.context)).results.map {
            ErrorCode(rawValue: $0.errorCode)
        }
    }

    private mutating func delete(
        _ topics: [String?], host: String? = nil, pattern: Int8 = 1
    ) -> [DeleteAclsResponse.DeleteAclsFilterResult] {
        var request = DeleteAclsRequest()
        request.filters = topics.map { topic in
            var filter = DeleteAclsRequest.DeleteAclsFilter()
            (filter.resourceTypeFilter, filter.operation, filter.permissionType) = (1, 1, 1)
            (filter.resourceNameFilter, filter.patternTypeFilter) = (topic, pattern)
            (filter.principalFilter, filter.hostFilter) = ("User:alice", host)
            return filter
        }
        return world.commit(world.machine.deleteAcls(request)).filterResults
    }

    private func mayRead(from host: String) -> Bool {
        Access(of: Principal(user: "alice"), from: host, by: AccessPolicy(), in: world.image)
            .allows(.read, .topic("t"))
    }

    @Test(
        "a range holds its addresses and no others",
        arguments: [
            ("10.1.2.0/23", "10.1.3.255", "10.1.4.0"), ("10.1.2.9/24", "10.1.2.0", "10.1.1.255"),
            ("10.0.0.1/32", "10.0.0.1", "10.0.0.0"), ("0.0.0.0/0", "::ffff:1.2.3.4", "::1"),
            ("::/0", "ffff::", "1.2.3.4"), ("::1/128", "::1", "1::"),
            ("2001:DB8::/33", "2001:db8:7fff:1:2:3:4:5", "2001:db8:8000::"),
            ("1::2:0/112", "1::2:ffff", "1:2::"), ("fe80::/10", "fe80::1%eth0", "unknown"),
        ])
    mutating func ranges(range: String, inside: String, outside: String) {
        create(host: range)
        #expect(mayRead(from: inside))
        #expect(!mayRead(from: outside))
    }

    @Test(
        "a malformed range is refused",
        arguments: [
            "10.0.0.0/33", "::/129", "10.0.0.0/", "/8", "10.0.0/8", "10.0.0.0/+8", "10.0.0.0/8/8",
            "*/0", "::ffff:10.0.0.0/104", "::ffff:10.0.0.0/8",
        ])
    mutating func malformed(range: String) {
        #expect(create(host: range) == [.invalidRequest])
    }

    @Test(
        "a range holds in the spellings that only Kafka's controller accepts",
        arguments: [
            ("010.001.0.0/16", "10.1.0.0/16"), ("10.0.0.0/08", "10.0.0.0/8"),
            ("[2001:db8::]/+32", "2001:db8::/32"), ("fe80::%1/10", "fe80::/10"),
        ])
    func spellings(stored: String, plain: String) {
        let rule = AccessRule(
            pattern: AccessPattern(type: .topic, kind: .literal, name: "t"),
            principal: Principal(user: "alice"), host: stored, operation: .read, permission: .deny)
        #expect(rule.range != nil && rule.range == AddressRange(plain))
    }

    @Test("a denied range wins until it is deleted by its own text")
    mutating func denial() {
        create(host: "10.0.0.0/8")
        create(host: "10.9.0.0/16", .deny)
        #expect(delete([nil], host: "10.9.0.1")[0].matchingAcls.isEmpty)
        #expect(!mayRead(from: "10.9.0.1"))
        #expect(delete([nil], host: "10.9.0.0/16")[0].matchingAcls.count == 1)
        #expect(mayRead(from: "10.9.0.1"))
    }

    @Test("a rule is made once and deleted once, however its address is spelled")
    mutating func once() {
        create(["t", "t"], host: "::1")
        create(host: "0::1")
        #expect(delete(["t", nil], host: "0:0::1").map(\.matchingAcls.count) == [1, 0])
        #expect(world.image.accessRules.isEmpty)
    }

    @Test("filters that search all rules are bounded; as many with exact names all pass")
    mutating func bounded() {
        let topics = (0..<500).map { "t\($0)" }
        create(topics)
        let searched = delete(topics, pattern: 2)
        let refused = searched.count { $0.errorCode == ErrorCode.policyViolation.rawValue }
        #expect(refused == 400)
        #expect(world.image.accessRules.all.count == refused)
        #expect(delete(topics).allSatisfy { $0.errorCode == 0 })
        #expect(world.image.accessRules.isEmpty)
    }
}
