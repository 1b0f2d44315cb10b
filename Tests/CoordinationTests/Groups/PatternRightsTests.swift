import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusGroupsAndTransactions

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

    /// Alice may describe t1 and t2, and Bob only t1.
    private func unequalMembers() throws -> (alice: ConsumerClient, bob: ConsumerClient) {
        try allow("alice", "*", id: 1)
        try allow("bob", "t1", id: 2)
        return (
            world.consumer("alice", topics: nil) { $0.pattern = "t.*" },
            world.consumer("bob", topics: nil) { $0.pattern = "t.*" }
        )
    }

    /// Lets both catch up. Bob's heartbeat comes first, and never hands him a hidden topic.
    private func settle(_ alice: inout ConsumerClient, _ bob: inout ConsumerClient) throws {
        for _ in 0..<4 {
            world.pass(milliseconds: 10_000)
            try heartbeat(&bob)
            #expect(bob.count == bob.count(of: world.id(of: "t1")))
            try heartbeat(&alice)
        }
    }

    @Test(
        "each subscriber gets what it may describe, whoever joins first", arguments: [true, false])
    func unequalRights(isAliceFirst: Bool) throws {
        var (alice, bob) = try unequalMembers()
        if isAliceFirst { try heartbeat(&alice) }
        try settle(&alice, &bob)
        #expect([alice.count, bob.count] == [2, 1])
        try world.create("t3", 8)
        try settle(&alice, &bob)
        #expect([alice.count, bob.count] == [10, 1])
        _ = try alice.leave(world)
        try heartbeat(&bob)
        #expect(bob.count == 1)
    }

    @Test("a restart and an unrelated ACL or topic start no rebalance")
    func steady() throws {
        var (alice, bob) = try unequalMembers()
        try heartbeat(&alice)
        try settle(&alice, &bob)
        let epoch = alice.epoch
        try world.restart()
        try settle(&alice, &bob)
        try allow("carol", "t2", id: 3)
        try world.create("v", 1)
        try settle(&alice, &bob)
        #expect([alice.epoch, bob.epoch] == [epoch, epoch])
        #expect([alice.count, bob.count] == [2, 1])
    }

    @Test("a new right to a topic that the pattern already has is used")
    func gain() throws {
        var (alice, bob) = try unequalMembers()
        try settle(&alice, &bob)
        _ = try alice.leave(world)
        try heartbeat(&bob)
        try allow("bob", "t2", id: 3)
        try heartbeat(&bob)
        #expect(bob.count == 3)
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
