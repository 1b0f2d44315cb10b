import ApusGroupsAndTransactions
import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Testing

@Suite("Offsets without a retention") struct IdleGroupTests {
    private static let day: Int64 = 24 * 3_600_000
    private let allowance = MemoryAllowance(limit: 20_000)
    private let memory: GroupMemory

    init() { memory = GroupMemory(allowance) }

    /// A shard with the broker's default.
    private func shard() -> GroupScenario {
        GroupScenario(memory: memory) { $0.offsetRetention = GroupSettings().offsetRetention }
    }

    private func commit(as group: String, in world: GroupScenario) throws {
        #expect(try world.commit([("t", 0, 1)]) { $0.groupId = group } == [0])
    }

    private func passRounds(_ count: Int, in worlds: GroupScenario...) {
        for _ in 0..<count {
            for world in worlds { world.pass(milliseconds: world.settings.offsetExpiryInterval) }
        }
    }

    @Test("stay for years, of an empty group and of a standalone consumer")
    func stay() throws {
        let world = shard()
        let member = try world.settle(1).members[0]
        _ = try world.commit([("t", 0, 1)], member: member, generation: 1)
        _ = try world.leave([(member, nil)])
        try commit(as: "alone", in: world)
        world.skip(milliseconds: 1000 * Self.day)
        passRounds(3, in: world)
        #expect(try world.offset() == 1 && world.offset(group: "alone") == 1)
    }

    @Test("count against the groups' memory until they are deleted, also in transactions")
    func counted() throws {
        let world = shard()
        try commit(as: "g", in: world)
        let one = allowance.used
        try commit(as: "g", in: world)
        #expect(one > 0 && allowance.used == one)
        for id: Int64 in 1...3 {
            let writer = TransactionalWriter(id: ProducerID(id), epoch: ProducerEpoch(0))
            let write = TransactionalWrite(by: writer, .open(LeaderEpoch(0)))
            #expect(try world.commit([("t", 0, 2), ("u", 0, 2)], in: write) == [0, 0])
        }
        let pending = allowance.used
        _ = world.step { shard, _ in
            shard.replayEnd(of: ProducerID(1), isCommit: true)
            shard.replayEnd(of: ProducerID(2), isCommit: false)
            return []
        }
        #expect(one < allowance.used && allowance.used < pending)
        _ = try world.ask(version: 2) { $0.deleteGroup("g", $1) }
        #expect(allowance.used == 0)
    }

    @Test("expire when memory is short: the longest-idle of all shards, and no more than needed")
    func longestIdle() throws {
        let (first, second) = (shard(), shard())
        // The ids are in another order than the ages.
        let groups = (0..<20).map { (id: "g\($0 * 7 % 20)", world: $0 < 5 ? second : first) }
        for group in groups {
            try commit(as: group.id, in: group.world)
            for world in [first, second] { world.skip(milliseconds: Self.day) }
        }
        let each = allowance.used / groups.count
        try #require(allowance.isUsedUp)
        // Each has its overdue round, and reports its groups.
        for world in [first, second] { world.pass(milliseconds: 0) }
        passRounds(2, in: first, second)
        let stays = try groups.map { try $0.world.offset(group: $0.id) == 1 }
        #expect(stays.drop { !$0 }.allSatisfy { $0 })
        #expect((17_500 - each...17_500).contains(allowance.used))
        #expect(try second.reader().durableRecords.isEmpty)
    }

    @Test("stay in a group with members, and in one that was used since the last round")
    func inUse() throws {
        let world = shard()
        let member = try world.settle(1) { wish, _ in wish.session = 1_800_000 }.members[0]
        _ = try world.commit([("t", 0, 1)], member: member, generation: 1)
        for id in ["back"] + (0..<20).map({ "idle\($0)" }) { try commit(as: id, in: world) }
        passRounds(1, in: world)
        world.pass(milliseconds: 1)
        try commit(as: "back", in: world)
        passRounds(1, in: world)
        #expect(!allowance.isUsedUp)
        #expect(try world.offset() == 1 && world.offset(group: "back") == 1)
    }

    @Test("are not pushed out by large members")
    func largeMembers() throws {
        let world = shard()
        try commit(as: "idle", in: world)
        _ = try world.settle(1) { wish, _ in
            wish.session = 1_800_000
            wish.topics = (0..<3000).map { "topic-\($0)" }
        }
        passRounds(2, in: world)
        #expect(allowance.isUsedUp)
        #expect(try world.offset(group: "idle") == 1)
    }

    @Test("of a large group expire in steps, and a member that joins meanwhile keeps the rest")
    func largeGroup() throws {
        let world = shard()
        try world.commitWidely()
        passRounds(1, in: world)
        for _ in 0..<10 where try world.offset(of: "t0") == 1 {
            world.carryOut(world.step { $0.fired(.offsetExpiry, at: $1) })
        }
        #expect(try world.offset(of: "t0") == -1)
        _ = world.join { $0.session = 1_800_000 }
        world.pass(milliseconds: 0)
        #expect(try world.offset(of: "t9") == 1)
    }

    @Test("a retention that is set is kept, however short memory is")
    func setRetention() throws {
        let world = GroupScenario(memory: memory)
        try world.commitWidely()
        passRounds(3, in: world)
        #expect(allowance.isUsedUp)
        #expect(try world.offset(of: "t0") == 1)
    }
}
