import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusGroupsAndTransactions

@Suite("Groups of kinds that are not served")
struct UnservedGroupTests {
    private func record(_ type: Int16, member: String? = nil)
        -> EncodedRecord
    {
        var key = ByteWriter()
        key.write(type)
        key.write(string: "g", compact: false)
        if let member { key.write(string: member, compact: false) }
        return EncodedRecord(key: key.finish(), value: Bytes([0, 0, 1]))
    }

    /// A group with a committed offset, and then these records.
    private func scenario(_ records: [EncodedRecord]) throws -> ConsumerScenario {
        let world = try ConsumerScenario()
        #expect(try world.groups.commit([("t", 0, 7)]) == [0])
        try world.groups.load(encoded: world.groups.log + records)
        return world
    }

    @Test("keep their id and their offsets")
    func kept() throws {
        let (world, type) = (try scenario([record(99)]), "unknown")
        let logged = world.logged
        world.pass(milliseconds: GroupScenario.retention + 3_600_000)
        #expect(try world.groups.offset() == 7)
        #expect(try world.listed(types: [type]) == ["g \(type) Empty"])
        #expect(
            world.groups.joined(world.groups.join())?.errorCode
                == ErrorCode.inconsistentGroupProtocol.rawValue)
        var join = ConsumerGroupHeartbeatRequest()
        (join.groupId, join.memberId, join.rebalanceTimeoutMs) = ("g", "c", 1)
        (join.topicPartitions, join.subscribedTopicNames) = ([], ["t"])
        let refused = try world.send(join)
        #expect(refused.errorCode == ErrorCode.groupIdNotFound.rawValue)
        #expect(refused.errorMessage?.contains("its type is \(type)") == true)
        var worker = ShareClient(id: "a")
        #expect(try world.beat(&worker) == .groupIdNotFound)
        #expect(world.logged == logged)
    }

    @Test("are described as empty, because tools describe a group before they reset or delete it")
    func described() throws {
        let answer = try scenario([record(99)]).groups.ask(version: 6) { $0.describeGroup("g", $1) }
        let group = try #require(answer.content as? DescribeGroupsResponse.DescribedGroup)
        #expect(group.errorCode == 0)
        #expect(
            [group.groupId, group.groupState, group.protocolType] == ["g", "Empty", "unknown"])
    }

    @Test("free their id when every record has a tombstone")
    func tombstones() throws {
        let records = [record(98, member: "m"), record(99)]
        let gone = records.map { EncodedRecord(key: $0.key, value: nil) }
        #expect(try scenario(records + gone.dropLast()).listed() == ["g unknown Empty"])
        #expect(try scenario(records + gone).listed() == ["g classic Empty"])
    }

    @Test("a record of a retired type takes no id")
    func retired() throws {
        #expect(try scenario([record(18)]).listed() == ["g classic Empty"])
    }

    @Test("an unknown record does not hide a group that is served")
    func laterRecordType() throws {
        let world = try ConsumerScenario()
        _ = try world.worker("a")
        try world.groups.load(encoded: [record(99)] + world.groups.log + [record(98)])
        #expect(try world.listed() == ["g share Stable"])
    }

    @Test("cannot be deleted")
    func deletion() throws {
        let unknown = try scenario([record(99)])
        #expect(unknown.errors(of: unknown.deleteGroup()) == [.unsupportedVersion])
        #expect(try unknown.groups.offset() == 7)
    }
}
