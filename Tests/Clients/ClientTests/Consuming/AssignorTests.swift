import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusClient

@Suite("The assignors of classic groups")
struct AssignorTests {
    private func shares(
        _ assignor: PartitionAssignor, _ members: [MemberSubscription],
        _ counts: [ExactString: Int32]
    ) -> [ExactString: [String]] {
        assignor.assign(members, counts: counts).mapValues { $0.map(\.description) }
    }

    private func member(_ id: String, owning: [Int32], in generation: Int32 = 1)
        -> MemberSubscription
    {
        MemberSubscription(
            member: id, topics: ["t"], owned: owning.map { TopicPartition("t", $0) },
            generation: generation)
    }

    @Test("range cuts each topic into runs, and the first members have one more")
    func runs() {
        let members = ["c", "a", "b"].map { MemberSubscription(member: $0, topics: ["t", "u"]) }
        #expect(
            shares(.range, members, ["t": 4, "u": 2]) == [
                "a": ["t-0", "t-1", "u-0"], "b": ["t-2", "u-1"], "c": ["t-3"],
            ])
    }

    @Test(
        "a member that gets nothing is listed, and a missing topic has no partitions",
        arguments: [PartitionAssignor.range, .roundRobin, .cooperativeSticky])
    func nothing(assignor: PartitionAssignor) {
        let members = ["a", "b"].map { MemberSubscription(member: $0, topics: ["t", "x"]) }
        #expect(shares(assignor, members, ["t": 1]) == ["a": ["t-0"], "b": []])
    }

    @Test("members get only topics that they read, static ones first")
    func subscriptions() {
        let members: [MemberSubscription] = [
            .init(member: "a", topics: ["t"]), .init(member: "b", topics: ["t", "u"]),
            .init(member: "z", instance: "one", topics: ["t"]),
        ]
        for assignor in [PartitionAssignor.range, .roundRobin] {
            #expect(
                shares(assignor, members, ["t": 3, "u": 2]) == [
                    "a": ["t-1"], "b": ["t-2", "u-0", "u-1"], "z": ["t-0"],
                ])
        }
    }

    @Test("round robin goes on across topics")
    func inTurn() {
        let members = ["a", "b"].map { MemberSubscription(member: $0, topics: ["t", "u"]) }
        #expect(
            shares(.roundRobin, members, ["t": 3, "u": 3]) == [
                "a": ["t-0", "t-2", "u-1"], "b": ["t-1", "u-0", "u-2"],
            ])
    }

    @Test("of two claims the newer wins, and equal ones are both revoked")
    func claims() {
        let members = [
            member("a", owning: [0, 1], in: 2), member("b", owning: [0, 2], in: 1),
            member("c", owning: [2, 3], in: 1),
        ]
        #expect(
            shares(.cooperativeSticky, members, ["t": 4]) == [
                "a": ["t-0", "t-1"], "b": [], "c": ["t-3"],
            ])
    }

    @Test(
        "cooperative-sticky moves the fewest partitions, in two rounds and never directly",
        arguments: [1, 7, 12, 50] as [Int32])
    func cooperative(count: Int32) {
        var members: [MemberSubscription] = []
        for number in 1...6 {
            members.append(member("m\(number)", owning: []))
            var revoked = 0
            for round in 0..<2 {
                let given = PartitionAssignor.cooperativeSticky.assign(
                    members, counts: ["t": count])
                let owned = Set(members.flatMap(\.owned))
                for index in members.indices {
                    let (old, new) = (members[index].owned, given[members[index].member] ?? [])
                    #expect(owned.isDisjoint(with: Set(new).subtracting(old)))
                    #expect(round == 0 || Set(new).isSuperset(of: old))
                    revoked += Set(old).subtracting(new).count
                    members[index].owned = new
                }
            }
            let loads = members.map(\.owned.count)
            #expect(Set(members.flatMap(\.owned)).count == count && loads.reduce(0, +) == count)
            #expect((loads.max() ?? 0) - (loads.min() ?? 0) <= 1)
            #expect(revoked == (number == 1 ? 0 : Int(count) / number))
        }
    }

    @Test("a subscription has the layout of Kafka's consumer protocol, version 3")
    func layout() {
        let bytes = ConsumerProtocol.encode(
            member("m", owning: [2], in: 5), for: .cooperativeSticky)
        let topics: [UInt8] = [0, 0, 0, 1, 0, 1, 0x74]
        let parts: [[UInt8]] = [
            [0, 3], topics, [0, 0, 0, 4, 0, 0, 0, 5], topics, [0, 0, 0, 1, 0, 0, 0, 2],
            [0, 0, 0, 5],
            [0xff, 0xff],
        ]
        #expect(bytes.array == parts.flatMap { $0 })
    }

    @Test("older and newer subscriptions are read, and a damaged one is an error")
    func versions() throws {
        func read(_ bytes: Bytes) throws -> MemberSubscription {
            var member = JoinGroupResponse.JoinGroupResponseMember()
            (member.memberId, member.metadata) = ("m", bytes)
            return try ConsumerProtocol.subscription(of: member, in: "g")
        }
        let expected = member("m", owning: [2], in: 5)
        let bytes = ConsumerProtocol.encode(expected, for: .cooperativeSticky)
        let older = try ConsumerProtocolSubscription(versionPrefixed: bytes).versionPrefixed(1)
        #expect(try read(older) == expected)
        #expect(try read(Bytes([0, 9] + bytes.array.dropFirst(2) + [1, 2, 3])) == expected)
        #expect(throws: ClientError.self) { try read(Bytes([0, 1, 9])) }
    }
}
