import ApusPatterns
import ApusWireProtocol
import Testing

@testable import ApusGroupsAndTransactions
@testable import ApusMetadata
@testable import ApusPrimitives

@Suite("Consumer groups: patterns that take more than one step")
struct PatternSearchTests {
    /// Thirty topics with long names. `.*7` matches three of them.
    private let world: ConsumerScenario

    init() throws {
        let stem = String(repeating: "x", count: 200)
        world = try ConsumerScenario(topics: (0..<30).map { ("\(stem)\($0)", 1) }) {
            $0.consumer.assignmentInterval = 1_000
        }
    }

    private func consumer(_ pattern: String, in group: String = "g") -> ConsumerClient {
        world.consumer("a", topics: nil) { ($0.pattern, $0.group) = (pattern, group) }
    }

    @Test("a heartbeat leaves a long search to timers, and the member is asked back soon")
    func later() throws {
        var a = consumer(".*7")
        try a.heartbeat(world)
        #expect(try a.heartbeat(world).heartbeatIntervalMs == 1_000)
        #expect(a.count == 0)
        world.pass(milliseconds: 1_000)
        #expect(try a.heartbeat(world).heartbeatIntervalMs == 5_000)
        #expect(a.count == 3)
        #expect(world.groups.timers[.patternSearch] == nil)
    }

    @Test("a slice ends inside a name, and the next one goes on there")
    func insideName() {
        var names = SortedKeys<ExactString>()
        let name = String(repeating: "x", count: 50)
        for end in ["a", "b"] { names.insert((name + end).exact) }
        var budget = 0
        var search = PatternSearch(for: "(.?){600}b", in: names, budget: &budget)
        var outcome: PatternSearch.Outcome?
        for _ in 0..<100 where outcome == nil {
            budget = PatternSearch.slice
            outcome = search.advance(budget: &budget)
            #expect(budget > -3 * TopicPattern.sizeLimit)
        }
        #expect(outcome == .topics([name + "b"]))
    }

    @Test("groups share a result, but not one that is older than their subscription")
    func shared() throws {
        var clients = ["g", "h", "i"].map { consumer(".*7", in: $0) }
        try clients[0].heartbeat(world)
        world.pass(milliseconds: 1_000)
        try clients[1].heartbeat(world)
        try world.create("7", 1)
        try clients[2].heartbeat(world)
        try clients[0].heartbeat(world)
        #expect(clients.map(\.count) == [3, 3, 0])
        world.pass(milliseconds: 10_000)
        for index in clients.indices { try clients[index].heartbeat(world) }
        #expect(clients.map(\.count) == [4, 4, 4])
    }

    @Test("a new coordinator searches again, and members keep their topics meanwhile")
    func restart() throws {
        var a = consumer(".*7")
        try a.heartbeat(world)
        for before in [0, 3] {
            try world.restart()
            try a.heartbeat(world)
            #expect(a.count == before)
            world.pass(milliseconds: 1_000)
            try a.heartbeat(world)
            #expect(a.count == 3)
        }
    }

    @Test("a late match is assigned even if the group reads its topics already")
    func sameTopics() throws {
        var clients = [world.consumer("b", topics: ["u"]), consumer(".*u")]
        try world.create("u", 2)
        for _ in 0..<5 {
            world.pass(milliseconds: 1_000)
            try clients[0].heartbeat(world)
            world.pass(milliseconds: 1_000)
            try clients[1].heartbeat(world)
        }
        #expect(clients.map(\.count) == [1, 1])
    }

    @Test("a pattern that proves too expensive is refused from then on")
    func expensive() throws {
        var clients = ["g", "h"].map { consumer("(.?){600}", in: $0) }
        #expect(try clients[0].heartbeat(world).errorCode == 0)
        world.pass(milliseconds: 1_000)
        for index in clients.indices {
            let code = try clients[index].heartbeat(world).errorCode
            #expect(code == ErrorCode.invalidRegularExpression.rawValue)
        }
    }

    @Test("more patterns than the queue holds all get their topics in the end")
    func manyPatterns() throws {
        try world.create("u", 1)
        // Too long to be read twice in a heartbeat.
        let set = "[" + String(repeating: "u", count: 500) + "]"
        var clients = (0...PatternSearches.limit).map { consumer("\(set)|\($0)", in: "g\($0)") }
        for served in [0, PatternSearches.limit, clients.count] {
            for index in clients.indices { try clients[index].heartbeat(world) }
            #expect(clients.count { $0.count == 1 } == served)
            world.pass(milliseconds: 1_000)
        }
        let kept = world.groups.shard.searches.results.count
        #expect(kept == PatternSearches.limit)
    }
}
