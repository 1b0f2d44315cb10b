import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

/// Replication that is broken in ways that random runs meet seldom. Each scenario passes with the shipping code, and
/// finds out the broken one.
@Suite("Broken replication that a scenario finds out", .needsOptimiser)
struct BrokenReplicationTests {
    private func requireNotice(
        of sabotage: Sabotage, by scenario: (Sabotage) throws -> Void
    ) throws {
        try scenario(.none)
        #expect(throws: (any Error).self, "\(sabotage) is not noticed") { try scenario(sabotage) }
    }

    @Test("a producer that waits for followers hears that another broker leads by now")
    func lostWait() throws {
        try requireNotice(of: .lostWait) { sabotage in
            // A leader that fences itself before it hears of its successor disconnects the producer instead.
            let field = try ClusterField(
                overrides: ["broker.self.fencing.enable=false"], sabotage: sabotage)
            let old = try field.leader()
            field.isolate(old, milliseconds: 4000)
            let answer = try field.produce(field.records(0..<1), to: old, timeout: 15_000)
            if answer?.code != .notLeaderOrFollower {
                throw Violation(
                    "a deposed leader answers with \(answer.map { "\($0)" } ?? "nothing")")
            }
        }
    }

    @Test("a record that is streamed and never arrives is not acknowledged")
    func sentAsConfirmed() throws {
        try requireNotice(of: .sentAsConfirmed) { sabotage in
            let field = try ClusterField(of: 5, sabotage: sabotage)
            // The first record may be acknowledged before both followers have a stream.
            for number in 0..<5 as Range<Int32> {
                try field.insist(field.records(number..<number + 1))
                try field.scene.pass(milliseconds: 20)
            }
            let leader = try field.leader()
            field.isolate(leader, milliseconds: 4000)
            if try field.produce(field.records(5..<6), to: leader)?.code == .noError {
                throw Violation("only the leader has an acknowledged record")
            }
        }
    }

    @Test("a replica that is out of sync does not lead, though nobody else does")
    func uncleanElection() throws {
        try requireNotice(of: .uncleanElection) { sabotage in
            let field = try ClusterField(
                of: 5, settings: [("unclean.leader.election.enable", "false")], sabotage: sabotage)
            try field.insist(field.records(0..<5))
            let leader = try field.leader()
            let stale = field.replicas.first { $0 != leader } ?? -1
            field.node(stale).kill()
            try field.until("\(stale) is out of sync") {
                try !field.partition().isr.contains(BrokerID(stale))
            }
            try field.insist(field.records(5..<10))
            let others = field.replicas.filter { $0 != stale }
            for id in others { field.node(id).kill() }
            try field.start([stale])
            try field.scene.pass(milliseconds: 5000)
            try field.start(others)
            try field.requireRecords(0..<10)
        }
    }

    @Test("two leaders die one after the other, and the third has what the first one committed")
    func cutToWatermark() throws {
        // How far the third one has got when the second one dies is a matter of milliseconds.
        func tryOut(_ sabotage: Sabotage, killingAfter pause: Int64, seed: UInt64) throws {
            let field = try ClusterField(of: 5, seed: seed, sabotage: sabotage)
            try field.insist(field.records(0..<5))
            let first = try field.leader()
            // Whoever cuts its log takes long to fill it again.
            for id in field.replicas { field.node(id).trouble(spare: nil, slowSyncs: 300...300) }
            // The others have the last one, and have not heard yet that it is committed.
            try field.insist(field.records(5..<6))
            field.node(first).kill()
            let second = try field.leader(after: first)
            try field.scene.pass(milliseconds: pause)
            field.node(second).kill()
            try field.leader(after: second)
            for id in field.replicas { field.node(id).repair() }
            try field.start([first, second])
            try field.requireRecords(0..<6)
        }
        // And it depends on who leads the quorum, which the seed decides.
        for seed in 1...5 as ClosedRange<UInt64> {
            for pause in [5, 20, 50, 100, 200, 400, 800] as [Int64] {
                try tryOut(.none, killingAfter: pause, seed: seed)
                do { try tryOut(.cutToWatermark, killingAfter: pause, seed: seed) } catch { return }
            }
        }
        Issue.record("it is not noticed")
    }

    @Test("who leads again does not tell the end that it knew when it led before")
    func earlyEnd() throws {
        try requireNotice(of: .earlyEnd) { sabotage in
            let field = try ClusterField(of: 5, sabotage: sabotage)
            try field.insist(field.records(0..<3))
            let first = try field.leader()
            try field.until("consumers hear of it") {
                try field.read(at: first)?.numbers.count == 3
            }
            field.isolate(first, milliseconds: 4000)
            let second = try field.leader(after: first)
            try field.insist(field.records(3..<10))
            try field.until("all are in sync") { try field.partition().isr.count == 3 }
            try field.insist(field.records(10..<11))
            for id in field.replicas where id != first { field.node(id).kill() }
            try field.leader(after: second)
            for _ in 0..<50 {
                if let end = try field.end(at: first), end.code == .noError, end.offset < 11 {
                    throw Violation("the end is told to be \(end.offset)")
                }
                try field.scene.pass(milliseconds: 20)
            }
        }
    }
}
