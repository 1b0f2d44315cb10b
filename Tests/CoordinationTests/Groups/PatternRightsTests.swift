import ApusCoordination
import ApusPrimitives
import ApusWireProtocol
import Testing

@Suite("A pattern matches what its subscriber may describe")
struct PatternRightsTests {
    private let world: ConsumerScenario

    init() throws { world = try ConsumerScenario(topics: [("t1", 1), ("t2", 2), ("u", 4)]) }

    private func allow(_ user: String, _ topic: String, id: UInt64) throws {
        var rule = AccessControlEntryRecord()
        (rule.id, rule.principal, rule.host) = (UUID128(high: 0, low: id), "User:\(user)", "*")
        (rule.resourceType, rule.resourceName, rule.patternType) = (2, topic, 3)
        (rule.operation, rule.permissionType) = (AccessOperation.describe.rawValue, 3)
        try world.apply([.accessControlEntry(rule)])
    }

    /// The member's id is its user's name.
    private func heartbeat(_ client: inout ConsumerClient) throws {
        let access = Access(
            of: Principal(user: client.id), from: "127.0.0.1", by: AccessPolicy(), in: world.cluster
        )
        let answer = try world.groups.ask(version: 1) {
            $0.consumerGroupHeartbeat(client.request, $1, access: access)
        }
        if case .consumerHeartbeat(let response) = answer { client.take(response) }
    }

    @Test("a changed ACL applies within ten seconds")
    func changes() throws {
        try allow("alice", "t1", id: 1)
        var alice = world.consumer("alice", topics: nil) { $0.pattern = "t.*" }
        try heartbeat(&alice)
        #expect(alice.count == 1)
        try allow("alice", "t2", id: 2)
        world.pass(milliseconds: 10_000)
        try heartbeat(&alice)
        #expect(alice.count == 3)
        var removal = RemoveAccessControlEntryRecord()
        removal.id = UUID128(high: 0, low: 1)
        try world.apply([.removeAccessControlEntry(removal)])
        world.pass(milliseconds: 10_000)
        try heartbeat(&alice)
        #expect(alice.count == 2)
    }

    @Test("the rights of a member without the pattern do not count, also after a restart")
    func otherMember() throws {
        try allow("alice", "t1", id: 1)
        try allow("bob", "*", id: 2)
        var alice = world.consumer("alice", topics: nil) { $0.pattern = "t.*" }
        var bob = world.consumer("bob", topics: ["u"])
        try heartbeat(&alice)
        try heartbeat(&bob)
        try world.restart()
        try heartbeat(&bob)
        try heartbeat(&alice)
        #expect([alice.count, bob.count] == [1, 4])
        try allow("alice", "t2", id: 3)
        for _ in 0..<2 {
            world.pass(milliseconds: 10_000)
            try heartbeat(&bob)
            try heartbeat(&alice)
        }
        #expect([alice.count, bob.count] == [3, 4])
    }
}
