import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusGroupsAndTransactions

@Suite("The administration of share groups")
struct ShareAdministrationTests {
    @Test("changes need an empty group")
    func nonEmpty() throws {
        let world = try ConsumerScenario()
        _ = try world.worker("a")
        for ticket in [world.alter([0: 1]), world.deleteOffsets(in: ["t"]), world.deleteGroup()] {
            #expect(world.errors(of: ticket) == [.nonEmptyGroup])
        }
        #expect(world.groups.orders.isEmpty)
    }

    @Test("altering creates the group, and members go on from its offsets")
    func alterNewGroup() throws {
        let world = try ConsumerScenario(topics: [("t", 3)])
        #expect(world.errors(of: world.alter([0: 1], in: "none")) == [.unknownTopicOrPartition])
        #expect(try world.listed() == [])
        let ticket = world.alter([-1: 0, 0: 7, 1: -2, 3: 0])
        var a = ShareClient(id: "a")
        #expect(try world.beat(&a) == .coordinatorLoadInProgress)
        #expect(world.errors(of: world.deleteGroup()) == [.coordinatorLoadInProgress])
        #expect(world.errors(of: ticket) == nil)
        #expect(world.finishOrders().map(\.startOffsets) == [[7, -1, -1]])
        #expect(
            world.errors(of: ticket)
                == [.unknownTopicOrPartition, .noError, .invalidRequest, .unknownTopicOrPartition])
        try world.beat(&a)
        #expect(a.assigned.count == 3 && world.groups.orders.isEmpty)
    }

    @Test("what a request names twice is changed once")
    func repeats() throws {
        let world = try ConsumerScenario(topics: [("t", 1)])
        var request = AlterShareGroupOffsetsRequest()
        (request.groupId, request.topics) = ("g", [.init()])
        (request.topics[0].topicName, request.topics[0].partitions) = ("t", [.init(), .init()])
        request.topics[0].partitions[1].startOffset = 9
        let altered = world.groups.submit(version: 0) { $0.alterShareGroupOffsets(request, $1) }
        #expect(world.finishOrders().map(\.startOffsets) == [[0]])
        #expect(world.errors(of: altered) == [.noError, .invalidRequest])
        let deleted = world.deleteOffsets(in: ["t", "t"])
        world.finishOrders()
        #expect(world.errors(of: deleted) == [.noError])
    }

    @Test("an alteration that fails or is interrupted does not reset the partition later")
    func interruptedAlteration() throws {
        let world = try ConsumerScenario(topics: [("t", 2)])
        try world.leave(try world.worker("a"))
        let failed = world.alter([0: 5])
        #expect(world.finishOrders { _ in true }.map(\.startOffsets) == [[5]])
        #expect(world.errors(of: failed) == [.coordinatorNotAvailable])
        let late = world.alter([0: 5])
        world.pass(milliseconds: 30_000)
        #expect(world.errors(of: late) == [.requestTimedOut])
        _ = world.alter([0: 5])
        try world.restart()
        var a = ShareClient(id: "a")
        try world.beat(&a)
        #expect(a.assigned.count == 2 && world.groups.orders.isEmpty)
    }

    @Test("each new state has a higher epoch than any before, also in a re-created group")
    func stateEpochs() throws {
        let world = try ConsumerScenario()
        var epochs: [Int32] = []
        func finish() { epochs += world.finishOrders().map(\.epoch.rawValue) }
        func joinAndLeave() throws {
            var a = ShareClient(id: "a")
            try world.beat(&a)
            finish()
            try world.leave(a)
        }
        try joinAndLeave()
        for _ in 0..<2 {
            _ = world.alter([0: 1])
            finish()
        }
        _ = world.deleteOffsets(in: ["t"])
        finish()
        try joinAndLeave()
        _ = world.deleteGroup()
        finish()
        try world.restart()
        try joinAndLeave()
        #expect(epochs.count == 7 && zip(epochs, epochs.dropFirst()).allSatisfy { $0 < $1 })
    }

    @Test("offsets are deleted by topic, and a failed deletion can be repeated")
    func deleteOffsets() throws {
        let world = try ConsumerScenario(topics: [("t", 2), ("u", 1), ("v", 1)])
        #expect(world.errors(of: world.deleteOffsets(in: ["t"])) == [.groupIdNotFound])
        try world.leave(try world.worker("a", topics: ["t", "u"]))
        let first = world.deleteOffsets(in: ["t", "v", "none"])
        world.finishOrders { $0.key.partition.rawValue == 0 }
        #expect(
            world.errors(of: first)
                == [.coordinatorNotAvailable, .unknownTopicOrPartition, .unknownTopicOrPartition])
        let second = world.deleteOffsets(in: ["t"])
        #expect(world.finishOrders().map(\.startOffsets) == [[nil, nil]])
        #expect(world.errors(of: second) == [.noError])
        #expect(world.errors(of: world.deleteOffsets(in: ["t"])) == [.unknownTopicOrPartition])
        var a = ShareClient(id: "a", topics: ["t", "u"])
        try world.beat(&a)
        #expect(a.assigned.count == 1 && world.groups.orders.map(\.startOffsets) == [[-1, -1]])
    }

    @Test(
        "a group goes only after its state, even across a crash, with tombstones in Kafka's order")
    func deleteGroup() throws {
        let world = try ConsumerScenario(topics: [("t", 2)])
        // Its partitions are still initializing.
        var a = ShareClient(id: "a")
        try world.beat(&a)
        try world.leave(a)
        _ = world.deleteGroup()
        try world.restart()
        let failed = world.deleteGroup()
        world.finishOrders { _ in true }
        #expect(world.errors(of: failed) == [.coordinatorNotAvailable])
        #expect(try world.listed() == ["g share Empty"])
        let ticket = world.deleteGroup()
        let logged = world.logged
        #expect(world.finishOrders().map(\.startOffsets) == [[nil, nil]])
        #expect(world.errors(of: ticket) == [.noError])
        #expect(world.recordTypes(from: logged) == [-12, -15, -11])
        #expect(world.compactedLog(upTo: world.logged, dropsTombstones: true).isEmpty)
        #expect(try world.listed() == [] && world.groups.commit([("t", 0, 1)]) == [0])
    }
}
