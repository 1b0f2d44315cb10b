import ApusBalancing
import ApusPrimitives
import Testing

@Suite("Plans for replicas and leaders") struct PlanTests {
    @Test("a fourth broker gets its share of the data, not only of the internal topic")
    func fourthBroker() {
        let layout = ClusterLayout(
            brokers: 4, .init("__consumer_offsets", partitions: 50, replicas: 3, on: 3),
            .init("orders", partitions: 12, replicas: 3, on: 3) { _ in 100 * megabyte })
        let plan = BalancePlan(layout)
        let after = layout.applying(plan)
        #expect(after.totals(of: "orders") == [9, 9, 9, 9])
        #expect(after.leaders(of: "orders") == [3, 3, 3, 3])
        #expect(after.totals().range <= 1 && after.leaders().range <= 1)
        #expect(plan.copiedBytes == 900 * megabyte)
    }

    @Test("a broker that leads everything shares the leaders of each topic, and nothing is copied")
    func leaders() {
        let layout = ClusterLayout(
            brokers: 3, .init("__consumer_offsets", Array(repeating: [1, 2, 3], count: 50)),
            .init("orders", Array(repeating: [1, 2, 3], count: 6)) { _ in 100 * megabyte })
        let plan = BalancePlan(layout)
        #expect(layout.applying(plan).leaders(of: "orders") == [2, 2, 2])
        #expect(plan.moves.allSatisfy { $0.reason == .leaders && $0.added.isEmpty })
    }

    @Test("topics of one partition are spread by their bytes, and empty ones by their number")
    func singlePartitions() {
        var layout = ClusterLayout(brokers: 3)
        layout.topics = (0..<18).map { number in
            .init("t\(number)", [[1]]) { _ in number < 9 ? 100 * megabyte : 0 }
        }
        #expect(layout.balanced.bytes == Array(repeating: 300 * megabyte, count: 3))
        #expect(layout.balanced.totals() == [6, 6, 6])
    }

    @Test("a large partition is swapped for a small one if the counts are even already")
    func swap() {
        let layout = ClusterLayout(
            brokers: 2, .init("t", [[1], [1], [2], [2]]) { $0 < 2 ? 100 * megabyte : megabyte })
        #expect(layout.balanced.bytes == [101 * megabyte, 101 * megabyte])
    }

    @Test("a replacement takes the place of the broker that leaves, and the others stay")
    func drain() {
        var layout = ClusterLayout(brokers: 4, .init("t", [[3, 1, 2], [1, 3], [1, 2]]))
        layout.brokers[2].state = .leaving
        let plan = BalancePlan(layout, .replicas)
        #expect(plan.targets == [[4, 1, 2], [1, 4]])
        #expect(plan.moves.allSatisfy { $0.reason == .replaces(BrokerID(3)) })
        layout.topics[0].partitions[0].replicaCount = 4
        let short = BalancePlan(layout, .replicas)
        #expect(short.unplaced.map(\.description) == ["t-0"] && short.targets == [[1, 4]])
    }

    @Test("a lower replication factor drops leaving brokers first, then the last replicas")
    func fewer() {
        var layout = ClusterLayout(brokers: 2, .init("t", [[3, 1, 2], [1, 2]]))
        layout.topics[0].partitions[0].replicaCount = 2
        layout.topics[0].partitions[1].replicaCount = 1
        #expect(BalancePlan(layout, .replicas).targets == [[1, 2], [1]])
    }

    @Test("a closed broker keeps its replicas and gets none")
    func closed() {
        var layout = ClusterLayout(brokers: 4, .init("t", Array(repeating: [1, 2], count: 6)))
        (layout.brokers[1].state, layout.brokers[3].state) = (.closed, .closed)
        let after = layout.balanced
        #expect(after.totals() == [3, 3])
        #expect(after.partitions.allSatisfy { $0.replicas.contains(BrokerID(2)) })
    }

    @Test("new replicas go to other racks, and replicas that share a rack are separated")
    func racks() {
        var layout = ClusterLayout(brokers: 4, .init("t", [[1], [1, 2]]))
        for (index, rack) in ["a", "a", "b", "b"].enumerated() { layout.brokers[index].rack = rack }
        layout.topics[0].partitions[0].replicaCount = 2
        #expect(BalancePlan(layout, .replicas).targets == [[1, 3]])
        #expect(layout.balanced.partitions.allSatisfy { layout.rackCount($0.replicas) == 2 })
    }

    @Test("a second broker in one rack takes half of that rack's bytes")
    func unevenRacks() {
        var layout = ClusterLayout(brokers: 4)
        layout.topics = (0..<12).map { .init("t\($0)", [[1, 2, 3]]) { _ in 100 * megabyte } }
        for (index, rack) in ["a", "b", "c", "a"].enumerated() { layout.brokers[index].rack = rack }
        #expect(layout.balanced.totals() == [6, 12, 12, 6])
    }

    @Test("a full disk gives up enough of its own replicas, to a broker with room")
    func fullDisk() {
        var layout = ClusterLayout(
            brokers: 3, .init("t", partitions: 12, replicas: 1, on: 3) { _ in 100 * megabyte })
        let stored = [0, 3, 6].map { TopicPartition(topic: "t", partition: PartitionIndex($0)) }
        layout.brokers[0].fullDisks = [.init(excessBytes: 150 * megabyte, partitions: Set(stored))]
        (layout.brokers[0].spareBytes, layout.brokers[1].spareBytes) = (0, 50 * megabyte)
        let plan = BalancePlan(layout)
        #expect(plan.targets == [[3], [3]])
        #expect(plan.moves.allSatisfy { stored.contains($0.partition) })
        #expect(plan.moves.allSatisfy { $0.reason == .fullDisk(BrokerID(1)) })
    }

    @Test("an avoided broker, or one without spare room, is used only to restore a replica")
    func lastResort() {
        var avoiding = ClusterLayout(brokers: 2, .init("t", [[1], [1]]) { _ in 100 * megabyte })
        var full = avoiding
        for index in 0..<2 { avoiding.topics[0].partitions[index].avoided = [BrokerID(2)] }
        full.brokers[1].spareBytes = 0
        for var layout in [avoiding, full] {
            #expect(BalancePlan(layout).moves.isEmpty)
            layout.brokers[0].state = .leaving
            #expect(BalancePlan(layout).targets == [[2], [2]])
            layout.brokers[1].freeBytes = 150 * megabyte
            layout.brokers[1].spareBytes = 0
            #expect(BalancePlan(layout).unplaced.count == 1)
        }
    }

    @Test("absurd sizes, repeated brokers and empty lists do not trap")
    func absurd() {
        var layout = ClusterLayout(
            brokers: 3, .init("t", [[1, 1], [], [1], [1], [9]]) { [.max, .min][$0 % 2] },
            .init("empty", []))
        layout.brokers.append(layout.brokers[0])
        layout.topics[0].partitions[2].replicaCount = .max
        #expect(BalancePlan(layout).unplaced.contains { $0.description == "t-2" })
        #expect(BalancePlan(ClusterLayout(brokers: [], topics: layout.topics)).moves.isEmpty)
    }
}
