import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Foundation
import Testing

@testable import ApusGroupsAndTransactions

/// Threads of a few processes come, go, pause and lose responses. Meanwhile topics and the number of
/// standbys change, the log refuses records, and the coordinator moves, also to a compacted log.
///
/// After every step, among the threads whose sessions are alive: no task is active twice, no process has a
/// task open twice, and only a task's owner can commit for it. In the end the group settles with every task
/// active. `APUS_STREAMS_SEEDS` sets the number of seeds.
@Suite("Streams groups, whatever happens")
struct StreamsRandomTests {
    private static let seeds = ProcessInfo.processInfo.environment["APUS_STREAMS_SEEDS"].flatMap(
        UInt64.init)

    @Test(
        "no task is active twice or twice in a process, and the group settles",
        arguments: 1...(seeds ?? 12))
    func anything(seed: UInt64) throws {
        var run = try Run(seed: seed)
        for _ in 0..<250 {
            try run.step()
            try run.check()
        }
        try run.heal()
    }

    private struct Run {
        let random: SeededRandom
        let world: ConsumerScenario
        var clients: [StreamsClient] = []
        var names = 0
        var standbys = 1

        init(seed: UInt64) throws {
            random = SeededRandom(seed: seed)
            world = try .ofStreams(topics: [("t", 3)]) {
                $0.standbys = 1
                if seed % 2 == 0 { ($0.initialDelay, $0.assignmentInterval) = (3_000, 1_000) }
            }
        }

        mutating func step() throws {
            world.pass(milliseconds: Int64(random.below(600)))
            let index = random.below(max(clients.count, 1))
            switch clients.isEmpty ? 0 : random.below(100) {
            case 0..<6 where clients.count < 7:
                names += 1
                clients.append(StreamsClient("m\(names)", in: "p\(random.below(3))"))
                clients[clients.count - 1].isQuick = random.below(3) == 0
            case 6..<8: clients.remove(at: index)
            case 8..<11:
                // A thread closes its tasks before it leaves.
                var request = clients[index].request
                (request.memberEpoch, request.topology) = (-1, nil)
                clients.remove(at: index)
                _ = try world.send(request)
            case 11..<18:
                _ = try world.send(clients[index].request)
                clients[index].noteLoss()
            case 18..<21:
                world.groups.refusal = .coordinatorNotAvailable
                world.pass(milliseconds: 2_000)
                try world.beat(&clients[index])
                world.groups.refusal = nil
            case 21..<25: try moveCoordinator()
            case 25..<27:
                standbys = random.below(3)
                try world.setStandbys(standbys)
            case 27: try recreateTopics()
            case 28: world.pass(milliseconds: 25_000)
            case 29..<45: clients[index].closeRevokedTasks()
            default: try beat(index)
            }
        }

        private mutating func beat(_ index: Int) throws {
            let code = try world.beat(&clients[index])
            #expect([.noError, .unknownMemberId, .fencedMemberEpoch].contains(code))
        }

        private func moveCoordinator() throws {
            let before = bytes(of: world.groups.shard)
            try world.groups.load(
                encoded: world.compactedLog(
                    upTo: random.below(world.logged + 1), dropsTombstones: random.below(2) == 0))
            #expect(bytes(of: world.groups.shard) == before)
        }

        private func recreateTopics() throws {
            for name in ["t", "by-key", "counts"] where world.id(of: name) != .zero {
                try world.delete(name)
            }
            try world.create("t", Int32(2 + random.below(4)))
        }

        func check() throws {
            // A thread that was removed is a zombie: it may have tasks open, but commits nothing.
            let members = clients.filter { world.streamsImage?.members[$0.id] != nil }
            let active = members.flatMap { $0.tasks(.active) }
            try #require(Set(active).count == active.count, "active twice: \(active.sorted())")
            let open = members.flatMap { client in
                client.open.all.map { "\(client.process) \($0.subtopology)_\($1)" }
            }
            try #require(Set(open).count == open.count, "twice in a process: \(open.sorted())")
            let owners = try clients.filter { $0.tasks(.active).contains("0_0") }.filter {
                try world.groups.commit([("t", 0, 1)], member: $0.id, generation: $0.epoch) == [0]
            }
            try #require(owners.count <= 1, "\(owners.map(\.id)) commit for one task")
        }

        mutating func heal() throws {
            if clients.isEmpty { clients = [StreamsClient("last")] }
            // Longer than a session, so that the threads which vanished are removed.
            for _ in 0..<16 {
                world.pass(milliseconds: 5_000)
                for index in clients.indices {
                    clients[index].closeRevokedTasks()
                    try beat(index)
                    try check()
                }
            }
            #expect(try world.describeStreams().groupState == "Stable")
            let width = try #require(world.cluster.topic(named: "t")).partitions.count
            let copies = min(standbys, Set(clients.map(\.process)).count - 1)
            #expect(clients.flatMap { $0.tasks(.active) }.count == 2 * width)
            #expect(clients.flatMap { $0.tasks(.standby) }.count == copies * width)
            let counted = world.streamsImage?.byteCount
            try moveCoordinator()
            #expect(world.streamsImage?.byteCount == counted)
        }
    }
}
