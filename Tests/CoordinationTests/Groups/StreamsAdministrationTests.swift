import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusGroupsAndTransactions

@Suite("Offsets and the life of streams groups")
struct StreamsAdministrationTests {
    private let world: ConsumerScenario
    private var member = StreamsClient("a")

    /// One member has all tasks, and has committed offset 7 of "t".
    init() throws {
        world = try .ofStreams()
        try world.beat(&member)
        #expect(
            try world.groups.commit([("t", 0, 7)], member: "a", generation: member.epoch) == [0])
    }

    private func commit(
        _ topic: String, _ partition: Int32, as member: String = "a", epoch: Int32,
        version: Int16 = 9, inTransaction: Bool = false
    ) throws -> ErrorCode? {
        let write = TransactionalWrite(
            by: TransactionalWriter(id: ProducerID(1), epoch: ProducerEpoch(0)),
            .open(LeaderEpoch(0)))
        let codes = try world.groups.commit(
            [(topic, partition, 1)], member: member, generation: epoch, version: version,
            in: inTransaction ? write : nil)
        return ErrorCode(rawValue: codes[0])
    }

    @Test(
        "an older epoch may commit only for tasks that the member has held since then",
        arguments: [false, true])
    func commits(inTransaction: Bool) throws {
        let (first, stale) = (
            member.epoch, inTransaction ? ErrorCode.illegalGeneration : .staleMemberEpoch
        )
        var members = [member, StreamsClient("b")]
        try world.settle(&members)
        #expect(try commit("t", 1, epoch: first, inTransaction: inTransaction) == stale)
        try world.leave(&members[1])
        try world.beat(&members[0])
        try world.restart()
        let now = members[0].epoch
        let cases: [(String, Int32, Int32, ErrorCode)] = [
            ("t", 0, first, .noError), ("by-key", 0, first, .noError), ("t", 1, first, stale),
            ("counts", 0, first, stale), ("t", 1, now, .noError), ("t", 0, now + 1, stale),
        ]
        for (topic, partition, epoch, code) in cases {
            #expect(
                try commit(topic, partition, epoch: epoch, inTransaction: inTransaction) == code)
        }
        #expect(
            try commit("t", 0, as: "b", epoch: now, inTransaction: inTransaction)
                == .unknownMemberId)
    }

    @Test("a member needs version 9, and a tool needs the group to be empty")
    mutating func outsiders() throws {
        #expect(try commit("t", 0, epoch: member.epoch, version: 8) == .unsupportedVersion)
        #expect(try commit("t", 0, as: "", epoch: -1) == .unknownMemberId)
        var fetch = OffsetFetchRequest.OffsetFetchRequestGroup()
        (fetch.groupId, fetch.memberId, fetch.memberEpoch) = ("g", "a", member.epoch - 1)
        #expect(try world.groups.fetch(fetch).errorCode == ErrorCode.staleMemberEpoch.rawValue)
        try world.leave(&member)
        #expect(try commit("t", 0, as: "", epoch: -1) == .noError)
    }

    @Test(
        "a classic member takes over the group once it is empty, and a streams member takes it back"
    )
    mutating func takeover() throws {
        let refused = world.groups.joined(world.groups.join())
        #expect(refused?.errorCode == ErrorCode.inconsistentGroupProtocol.rawValue)
        try world.leave(&member)
        let logged = world.logged
        let classic = try world.groups.settle(1).members[0]
        #expect(world.recordTypes(from: logged) == [-20, -17, -23, 2])
        try world.restart()
        #expect(try world.listed() == ["g classic Stable"] && world.groups.offset() == 7)

        #expect(try world.beat(&member) == .groupIdNotFound)
        #expect(try world.groups.leave([(classic, nil)]) == [0])
        member.topology.removeLast()
        #expect(try world.beat(&member) == .noError)
        try world.restart()
        #expect(try world.listed() == ["g streams Stable"] && world.groups.offset() == 7)
    }

    @Test("members of consumer groups and of share groups cannot join, even when it is empty")
    mutating func otherKinds() throws {
        try world.leave(&member)
        var (consumer, worker) = (
            ConsumerClient(id: "c", topics: ["t"]).request, ShareClient(id: "w")
        )
        consumer.groupId = "g"
        #expect(try world.send(consumer).errorCode == ErrorCode.groupIdNotFound.rawValue)
        #expect(try world.beat(&worker) == .groupIdNotFound)
    }

    @Test("offsets and group stay while there are members, and can be deleted afterwards")
    mutating func deletion() throws {
        var request = OffsetDeleteRequest()
        request.groupId = "g"
        request.topics = [.with { ($0.name, $0.partitions) = ("t", [.init()]) }]
        let answer = try world.groups.ask(version: 0) { $0.deleteOffsets(request, $1) }
        #expect(
            (answer.content as? OffsetDeleteResponse)?.topics.first?.partitions.first?.errorCode
                == ErrorCode.groupSubscribedToTopic.rawValue)
        #expect(world.errors(of: world.deleteGroup()) == [.nonEmptyGroup])
        try world.leave(&member)
        #expect(world.errors(of: world.deleteGroup()) == [.noError])
        #expect(world.compactedLog(upTo: world.logged, dropsTombstones: true).isEmpty)
        #expect(try world.listed() == [])
    }

    @Test("offsets expire only in an empty group, which then ends")
    mutating func expiry() throws {
        world.groups.skip(milliseconds: GroupScenario.retention)
        try world.beat(&member)
        world.pass(milliseconds: 1)
        #expect(try world.groups.offset() == 7)
        try world.leave(&member)
        world.pass(milliseconds: world.groups.settings.offsetExpiryInterval)
        #expect(try world.groups.offset() == -1 && world.listed() == [])
    }

    @Test(
        "while the feature is off, DescribeGroups shows an empty group, so that tools can delete it"
    )
    mutating func disabled() throws {
        try world.leave(&member)
        #expect(try world.groups.describe().groupState == "Dead")
        try world.setStreamsVersion(0)
        let group = try world.groups.describe()
        #expect([group.groupState, group.protocolType] == ["Empty", "streams"])
    }
}
