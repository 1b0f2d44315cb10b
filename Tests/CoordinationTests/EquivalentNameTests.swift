import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@Suite("Coordinators keep equivalent Unicode forms apart")
struct EquivalentNameTests {
    private let names = ["caf\u{E9}", "cafe\u{301}"]

    @Test("two members of a consumer group share its partitions, and time out separately")
    func consumerMembers() throws {
        let world = try ConsumerScenario()
        var clients = names.map { name in world.consumer(name) { $0.instance = name } }
        try world.settle(&clients)
        #expect(clients.map(\.count) == [3, 3])
        #expect(
            try world.error(names[1], epoch: clients[1].epoch, instance: names[0])
                == .fencedInstanceId)
        try world.restart()
        for _ in 0..<2 {
            world.pass(milliseconds: 30_000)
            try clients[1].heartbeat(world)
        }
        #expect(try world.describe().members.map(\.memberId.exact) == [names[1].exact])
    }

    @Test("two instances of a classic group do not fence each other")
    func classicInstances() throws {
        let world = GroupScenario { $0.initialRebalanceDelay = 100 }
        let group = try world.settle(2) { wish, index in
            (wish.instance, wish.version) = (names[index], 5)
        }
        for (member, name) in zip(group.members, names) {
            #expect(try world.heartbeat(member, generation: group.generation, instance: name) == 0)
        }
    }

    @Test("two protocols are not a common one")
    func protocols() throws {
        let world = GroupScenario()
        _ = try world.settle(1) { wish, _ in wish.protocols = [names[0]] }
        let response = world.joined(world.join { $0.protocols = [names[1]] })
        #expect(response?.errorCode == ErrorCode.inconsistentGroupProtocol.rawValue)
    }

    @Test("a producer id that a release logged under two forms stays with the last one")
    func mergedTransactionalIDs() throws {
        // Each of these hands out the same producer id first.
        let log = try names.flatMap { name in
            let earlier = TransactionScenario()
            _ = try earlier.producer(name)
            return earlier.log
        }
        let world = TransactionScenario()
        try world.load(log)
        #expect(try world.list().map(\.exact) == [names[1].exact])
    }

    @Test("a principal's name may begin with a combining mark")
    func principal() {
        #expect(Principal("User:\u{301}a") == Principal(user: "\u{301}a"))
    }
}
