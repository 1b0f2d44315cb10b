import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusCoordinatorShards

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

    private var streams: [EncodedRecord] {
        [record(19, member: "m"), record(23), record(17), record(22, member: "m")]
    }

    @Test("keep their id and their offsets", arguments: ["streams", "unknown"])
    func kept(type: String) throws {
        let world = try scenario(type == "streams" ? streams : [record(99)])
        let logged = world.logged
        world.pass(milliseconds: world.groups.settings.offsetRetention + 3_600_000)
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
        let answer = try scenario(streams).groups.ask(version: 6) { $0.describeGroup("g", $1) }
        let group = try #require(answer.content as? DescribeGroupsResponse.DescribedGroup)
        #expect(group.errorCode == 0)
        #expect(
            [group.groupId, group.groupState, group.protocolType] == ["g", "Empty", "streams"])
    }

    @Test("free their id when every record has a tombstone")
    func tombstones() throws {
        let gone = streams.map { EncodedRecord(key: $0.key, value: nil) }
        #expect(try scenario(streams + gone.dropLast()).listed() == ["g streams Empty"])
        #expect(try scenario(streams + gone).listed() == ["g classic Empty"])
    }

    @Test("an unknown record does not hide a group that is served")
    func laterRecordType() throws {
        let world = try ConsumerScenario()
        _ = try world.worker("a")
        try world.groups.load(encoded: [record(99)] + world.groups.log + [record(98)])
        #expect(try world.listed() == ["g share Stable"])
    }

    @Test("a streams group is deleted in Kafka's order, and one of an unknown kind not at all")
    func deletion() throws {
        let unknown = try scenario([record(99)])
        #expect(unknown.errors(of: unknown.deleteGroup()) == [.unsupportedVersion])
        #expect(try unknown.groups.offset() == 7)

        let world = try scenario(streams)
        let logged = world.logged
        #expect(world.errors(of: world.deleteGroup()) == [.noError])
        #expect(world.recordTypes(from: logged) == [-22, -21, -20, -19, -17, -23, -1, -2])
        #expect(world.compactedLog(upTo: world.logged, dropsTombstones: true).isEmpty)
        #expect(try world.listed() == [])
    }
}
