import ApusBalancing
import ApusPrimitives
import Testing

@Suite("Properties of plans for random layouts") struct PlanPropertyTests {
    /// Replicas lie at random on some of the brokers.
    private func layout(_ random: inout SeededRandom, partitions: ClosedRange<Int>) -> ClusterLayout
    {
        let used = Int32(3 + random.below(4))
        var layout = ClusterLayout(brokers: used + Int32(random.below(3)))
        for number in 0...random.below(5) {
            let (count, size) = (1 + random.below(3), [0, 10, 300][random.below(3)])
            let replicas = (0..<Int.random(in: partitions, using: &random)).map { _ in
                Array((1...used).shuffled(using: &random).prefix(count))
            }
            layout.topics.append(
                .init("t\(number)", replicas) { _ in Int64(size + random.below(size + 1)) * megabyte
                })
        }
        return layout
    }

    @Test("whatever the racks and states, a plan breaks no rule and leaves nothing to plan")
    func rules() {
        for seed: UInt64 in 1...300 {
            var random = SeededRandom(seed: seed)
            var layout = layout(&random, partitions: 1...12)
            let racks = random.below(4)
            for index in layout.brokers.indices {
                if racks > 0 { layout.brokers[index].rack = "r\(random.below(racks))" }
                if random.chance(5) {
                    layout.brokers[index].state = random.chance(2) ? .closed : .leaving
                }
            }
            layout.topics[0].partitions[0].isMovable = false
            let states = Dictionary(uniqueKeysWithValues: layout.brokers.map { ($0.id, $0.state) })
            let plan = BalancePlan(layout)
            for move in plan.moves {
                #expect(move.partition.description != "t0-0", "seed \(seed)")
                #expect(Set(move.target).count == move.current.count, "seed \(seed)")
                #expect(move.added.allSatisfy { states[$0] == .open }, "seed \(seed)")
                #expect(move.removed.allSatisfy { states[$0] != .closed }, "seed \(seed)")
                let staying = move.current.filter { states[$0] != .leaving }
                #expect(layout.rackCount(move.target) >= layout.rackCount(staying), "seed \(seed)")
                if !plan.unplaced.contains(move.partition) {
                    #expect(move.target.allSatisfy { states[$0] != .leaving }, "seed \(seed)")
                }
            }
            #expect(BalancePlan(layout.applying(plan)).moves == [], "seed \(seed)")
        }
    }

    @Test("with enough partitions, replicas, bytes and leaders end even")
    func even() {
        for seed: UInt64 in 1...100 {
            var random = SeededRandom(seed: seed)
            let after = layout(&random, partitions: 60...90).balanced
            for topic in after.topics {
                #expect(after.totals(of: topic.name).range <= 1, "seed \(seed)")
                #expect(after.leaders(of: topic.name).range <= 2, "seed \(seed)")
            }
            if after.bytes.contains(where: { $0 > 0 }) {
                #expect(after.bytes.deviation <= 0.1, "seed \(seed)")
            }
            #expect(after.leaders().range <= 2, "seed \(seed)")
        }
    }

    @Test("filling new brokers copies little more than they end up with")
    func cost() {
        for seed: UInt64 in 1...100 {
            var random = SeededRandom(seed: seed)
            var layout = layout(&random, partitions: 60...90).balanced
            layout.brokers.append(.init(BrokerID(20)))
            let plan = BalancePlan(layout)
            let needed = layout.applying(plan).bytes.last ?? 0
            #expect(Double(plan.copiedBytes) <= 1.2 * Double(needed), "seed \(seed)")
        }
    }
}
