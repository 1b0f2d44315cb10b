import ApusGroupsAndTransactions
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusMetadata

/// What a client may say of itself, and how much one step does.
@Suite("Bounds of groups") struct GroupBoundsTests {
    /// One byte more than a string of Kafka's may have.
    private static let long = String(repeating: "x", count: 32_768)

    @Test("a group id that no record can hold is refused, and nothing is logged")
    func longGroupID() throws {
        let world = GroupScenario()
        let code = ErrorCode.invalidGroupId.rawValue
        #expect(try world.commit([("t", 0, 5)]) { $0.groupId = Self.long } == [code])
        #expect(world.joined(world.join { $0.group = Self.long })?.errorCode == code)
        #expect(world.log.isEmpty)
    }

    @Test(
        "a join with a string that no record can hold is refused",
        arguments: [
            { $0.instance = long }, { $0.type = long }, { $0.protocols = ["range", long] },
        ] as [@Sendable (inout GroupScenario.Wish) -> Void])
    func longJoin(change: @Sendable (inout GroupScenario.Wish) -> Void) throws {
        let world = GroupScenario()
        let answer = world.joined(world.join("", change))
        #expect(answer?.errorCode == ErrorCode.invalidRequest.rawValue)
        #expect(try world.state() == "Dead")
    }

    @Test("a client with the longest name there is gets a member id that a record can hold")
    func longClientID() throws {
        let world = GroupScenario()
        var request = JoinGroupRequest()
        request.groupId = "g"
        request.sessionTimeoutMs = 10_000
        request.protocolType = "consumer"
        request.protocols = [.init()]
        let call = world.call(version: 4, client: String(repeating: "é", count: 16_383))
        let asked = request
        world.carryOut(world.step { shard, _ in shard.joinGroup(asked, call) })
        let answer = try #require(world.joined(call.ticket))
        #expect(answer.errorCode == ErrorCode.memberIdRequired.rawValue)
        #expect(answer.memberId.utf8.count <= 32_767)
    }

    @Test("metadata that no record can hold is refused, whatever the setting allows")
    func longMetadata() throws {
        let world = GroupScenario { $0.offsetMetadataLimit = 100_000 }
        let codes = try world.commit([("t", 0, 1), ("t", 1, 1)]) {
            $0.topics[0].partitions[0].committedMetadata = Self.long
            $0.topics[1].partitions[0].committedMetadata = String(Self.long.dropLast())
        }
        #expect(codes == [ErrorCode.offsetMetadataTooLarge.rawValue, 0])
    }

    @Test(
        "a heartbeat with a string that no record can hold is refused",
        arguments: [
            { $0.groupId = long }, { $0.memberId = long }, { $0.instanceId = long },
            { $0.rackId = long }, { $0.subscribedTopicNames = ["t", long] },
            // One character of a set, and so a pattern of one step.
            { $0.subscribedTopicRegex = "[\(long)]" },
        ] as [@Sendable (inout ConsumerGroupHeartbeatRequest) -> Void])
    func longHeartbeat(
        change: @Sendable (inout ConsumerGroupHeartbeatRequest) -> Void
    ) throws {
        let world = try ConsumerScenario()
        var request = world.consumer("a").request
        change(&request)
        let response = try world.send(request)
        #expect(response.errorCode == ErrorCode.invalidRequest.rawValue)
        #expect(world.logged == 0)
    }

    @Test("members of all groups share the memory for what they say, and give it back")
    func sharedMemory() throws {
        let memory = MemoryAllowance(limit: 50_000)
        let world = GroupScenario(memory: GroupMemory(memory))
        let long = (0..<3000).map { "topic-of-a-long-name-\($0)" }
        let first = world.join { $0.topics = long }
        world.pass(milliseconds: 0)
        let member = try #require(world.joined(first)?.memberId)
        #expect(memory.isUsedUp)
        // In another group.
        let refused = world.join { ($0.group, $0.topics) = ("h", long) }
        #expect(world.joined(refused)?.errorCode == ErrorCode.groupMaxSizeReached.rawValue)
        let modest = world.join { $0.group = "h" }
        world.pass(milliseconds: 0)
        #expect(world.joined(modest)?.errorCode == 0)

        var request = LeaveGroupRequest()
        (request.groupId, request.memberId) = ("g", member)
        let leaving = request
        _ = try world.ask(version: 2) { $0.leaveGroup(leaving, $1) }
        #expect(!memory.isUsedUp)
        let taken = world.join { ($0.group, $0.topics) = ("i", long) }
        world.pass(milliseconds: 0)
        #expect(world.joined(taken)?.errorCode == 0)
    }

    @Test("what the members of a group say of themselves together is bounded")
    func largeMetadata() throws {
        let world = GroupScenario()
        func join(megabytes: Int) -> Int16? {
            var request = JoinGroupRequest()
            request.groupId = "g"
            request.sessionTimeoutMs = 10_000
            request.protocolType = "consumer"
            var entry = JoinGroupRequest.JoinGroupRequestProtocol()
            entry.name = "range"
            entry.metadata = Bytes([UInt8](repeating: 0, count: megabytes << 20))
            request.protocols = [entry]
            let asked = request
            return world.joined(world.submit(version: 3) { $0.joinGroup(asked, $1) })?.errorCode
        }
        #expect(join(megabytes: 10) == nil)
        #expect(join(megabytes: 10) == ErrorCode.groupMaxSizeReached.rawValue)
        #expect(join(megabytes: 1) == nil)
    }

    @Test("what expires is taken out in batches that the log takes, however long the group's id is")
    func expiryOfLongID() throws {
        let world = GroupScenario()
        let id = String(Self.long.dropLast())
        let offsets = (0..<100).map { ("t", Int32($0), 1 as Int64) }
        #expect(try world.commit(offsets) { $0.groupId = id }.allSatisfy { $0 == 0 })
        world.skip(milliseconds: 8 * 24 * 3_600_000)
        let appends = world.step { $0.fired(.offsetExpiry, at: $1) }.compactMap { effect in
            if case .append(let append) = effect { append.records } else { nil }
        }
        #expect(appends.reduce(0) { $0 + $1.count } == 101)
        for records in appends {
            let bytes = records.map { GroupRecordCodec.encode($0).key.count }
            #expect(bytes.reduce(0, +) < 1_000_000)
        }
    }

    @Test("a step of expiry removes a thousand offsets at most, also where one group has them all")
    func expiryInPieces() throws {
        let world = GroupScenario()
        try world.commitWidely()
        world.skip(milliseconds: 8 * 24 * 3_600_000)
        var pieces: [Int] = []
        while try world.state() == "Empty" {
            let effects = world.step { $0.fired(.offsetExpiry, at: $1) }
            pieces.append(
                effects.reduce(0) { sum, effect in
                    if case .append(let append) = effect { sum + append.records.count } else { sum }
                })
            world.carryOut(effects)
            try #require(pieces.count < 10)
        }
        #expect(pieces.allSatisfy { $0 <= 1_001 } && pieces.reduce(0, +) >= 2_500)
    }
}
