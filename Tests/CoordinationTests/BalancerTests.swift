import ApusBalancing
import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusCoordination

/// A controller with brokers 0 to 2 and six partitions of 100 MiB on all of them, and its balancer.
private struct BalancedCluster {
    static let size: Int64 = 100 << 20

    var scenario: Scenario
    var balancer = Balancer()
    var seconds: Int64 = 0
    /// By broker; half for the others.
    var percentUsed: [Int32: Int64] = [:]
    var silent: Set<Int32> = []

    init() throws {
        scenario = try Scenario(brokers: 3)
        let assignments: [(Int32, [Int32])] = (0..<6).map {
            ($0, [$0 % 3, ($0 + 1) % 3, ($0 + 2) % 3])
        }
        scenario.create(Scenario.topic("t", assignments: assignments))
    }

    var partitions: [PartitionImage] { scenario.image.topic(named: "t")?.partitions ?? [] }

    func count(on broker: Int32) -> Int {
        partitions.count { $0.replicas.contains(BrokerID(broker)) }
    }

    private var disks: [BrokerID: [DiskReport]] {
        var disks: [BrokerID: [DiskReport]] = [:]
        for broker in scenario.image.brokers.values
        where broker.isActive && !silent.contains(broker.id.rawValue) {
            let own = partitions.filter { $0.isr.contains(broker.id) }
                .map { (TopicPartition(topic: "t", partition: $0.index), Self.size) }
            let free = (100 - percentUsed[broker.id.rawValue, default: 50]) * Self.size / 2
            disks[broker.id] = [
                DiskReport(
                    total: 50 * Self.size, free: free, sizes: Dictionary(uniqueKeysWithValues: own))
            ]
        }
        return disks
    }

    mutating func plan(after elapsed: Int64 = 1) throws -> Balancer.Round {
        seconds += elapsed
        return balancer.step(
            scenario.image, disks: disks, try #require(scenario.machine.balanceSettings),
            at: MonotonicTime(nanoseconds: seconds * 1_000_000_000))
    }

    @discardableResult
    mutating func round(after elapsed: Int64 = 1) throws -> Balancer.Round {
        let round = try plan(after: elapsed)
        #expect(scenario.commit(scenario.machine.start(round)) == round.moves)
        return round
    }

    /// Lets new replicas catch up and runs rounds until the balancer rests. Returns its moves.
    @discardableResult
    mutating func settle() throws -> [BalancePlan.Move] {
        var moves: [BalancePlan.Move] = []
        for _ in 0..<30 {
            for partition in partitions {
                for added in partition.addingReplicas where scenario.image.isActive(added) {
                    _ = scenario.join(added.rawValue, "t", partition.index.rawValue)
                }
            }
            let round = try round()
            moves += round.moves
            if !round.isBusy, !round.electsLeaders { return moves }
        }
        Issue.record("the balancer does not come to rest")
        return moves
    }
}

@Suite("The controller's balancer") struct BalancerTests {
    @Test("a new broker is filled two partitions at a time, and then nothing moves")
    func fill() throws {
        var cluster = try BalancedCluster()
        #expect(try cluster.round().moves.isEmpty)
        try cluster.scenario.start(broker: 3)
        let first = try cluster.round()
        #expect(first.moves.count == 2)
        #expect(first.progress.first?.hasSuffix("to spread its topic evenly") == true)
        #expect(try cluster.round().moves.isEmpty)
        try cluster.settle()
        #expect((0..<4).map(cluster.count(on:)).sorted() == [4, 4, 5, 5])
        #expect(cluster.partitions.allSatisfy { $0.leader == $0.replicas.first })
        #expect(Set(cluster.partitions.map(\.leader)).count == 4)
        let later = try cluster.round(after: 100_000)
        #expect(later.moves.isEmpty && later.progress.isEmpty && later.obstacles.isEmpty)
    }

    @Test("nothing moves while a broker is down, and its replicas are replaced after the timeout")
    func replacement() throws {
        var cluster = try BalancedCluster()
        try cluster.scenario.start(broker: 3)
        try cluster.scenario.fence(broker: 0)
        #expect(try cluster.round().obstacles.first?.hasPrefix("broker 0 is down") == true)
        #expect(try cluster.round(after: 59).moves.isEmpty)
        #expect(
            try cluster.round().moves.map(\.reason) == [
                .replaces(BrokerID(0)), .replaces(BrokerID(0)),
            ])
        try cluster.settle()
        #expect(cluster.count(on: 0) == 0 && cluster.partitions.allSatisfy { $0.isr.count == 3 })
    }

    @Test("a broker that keeps restarting is replaced, although other moves use up all slots")
    func restart() throws {
        var cluster = try BalancedCluster()
        try cluster.scenario.start(broker: 3)
        cluster.scenario.create(Scenario.topic("slow", assignments: [(0, [1]), (1, [1])]))
        #expect(cluster.scenario.reassign("slow", [(0, [2]), (1, [2])]) == [0, 0])
        #expect(try cluster.round().obstacles.first?.hasPrefix("other reassignments") == true)
        try cluster.scenario.fence(broker: 0)
        try cluster.round()
        try cluster.scenario.start(broker: 0, incarnation: 2)
        try cluster.scenario.fence(broker: 0)
        let round = try cluster.round(after: 60)
        #expect(round.moves.count == 2 && round.progress.last == "more replacements are planned: 4")
    }

    @Test("without another broker the replicas stay, and it says so")
    func noReplacement() throws {
        var cluster = try BalancedCluster()
        try cluster.scenario.fence(broker: 0)
        try cluster.round()
        let round = try cluster.round(after: 60)
        #expect(round.moves.isEmpty && round.obstacles.first?.hasSuffix("add a broker") == true)
    }

    @Test("replacements fill no disk beyond the limit")
    func replacementLimit() throws {
        var cluster = try BalancedCluster()
        try cluster.scenario.start(broker: 3)
        try cluster.scenario.fence(broker: 0)
        // A partition is 2 % of a disk.
        cluster.percentUsed[3] = 84
        try cluster.round()
        let round = try cluster.round(after: 60)
        #expect(round.moves.isEmpty && round.obstacles.first?.hasSuffix("add a broker") == true)
        cluster.percentUsed[3] = 82
        #expect(try cluster.round().moves.count == 1)
    }

    @Test("a move to a broker that is gone for good gets another target")
    func deadTarget() throws {
        var cluster = try BalancedCluster()
        try cluster.scenario.start(broker: 3)
        try cluster.round()
        try cluster.scenario.fence(broker: 3)
        try cluster.round()
        try cluster.round(after: 60)
        try cluster.settle()
        #expect(
            cluster.count(on: 3) == 0 && !cluster.partitions.contains(where: \.isBeingReassigned))
    }

    @Test("a nearly full disk is relieved once, and is not filled again during the hold time")
    func fullDisk() throws {
        var cluster = try BalancedCluster()
        cluster.percentUsed[0] = 86
        #expect(
            try cluster.round().obstacles.first?.hasPrefix("a disk of broker 0 is nearly") == true)
        try cluster.scenario.start(broker: 3)
        // The disk stays as full as it was, as it does until the files are deleted.
        let relief = try cluster.settle().filter { $0.reason == .fullDisk(BrokerID(0)) }
        #expect(relief.count == 3 && cluster.count(on: 0) == 3)
        cluster.percentUsed[0] = 50
        #expect(try cluster.round(after: 200).moves.isEmpty)
        #expect(try cluster.round(after: 3600).moves.contains { $0.added == [BrokerID(0)] })
    }

    @Test("a broker that is silent, cordoned or short of space gets nothing")
    func unfit() throws {
        var cluster = try BalancedCluster()
        try cluster.scenario.start(broker: 3)
        cluster.silent = [3]
        #expect(try cluster.round().obstacles.count == 1 && cluster.count(on: 3) == 0)
        (cluster.silent, cluster.percentUsed[3]) = ([], 76)
        #expect(try cluster.round().obstacles.count == 1 && cluster.count(on: 3) == 0)
        cluster.percentUsed = [:]
        #expect(cluster.scenario.alter(4, "3", [("cordoned.log.dirs", 0, "*")]) == 0)
        #expect(try cluster.round().moves.isEmpty)
    }

    @Test("a move that an operator or a failure has overtaken is not started")
    func overtaken() throws {
        var cluster = try BalancedCluster()
        try cluster.scenario.start(broker: 3)
        let round = try cluster.plan()
        var failed = cluster.scenario
        try failed.fence(broker: 3)
        #expect(failed.machine.start(round).records.isEmpty)
        let first = round.moves[0].partition.partition.rawValue
        _ = cluster.scenario.reassign("t", [(first, [0, 1])])
        #expect(cluster.scenario.machine.start(round).response == [round.moves[1]])
    }
}
