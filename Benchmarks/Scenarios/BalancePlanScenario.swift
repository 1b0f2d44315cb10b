internal import ApusBalancing
internal import ApusPrimitives

/// How long the planner takes when a cluster with three replicas of each partition grows by a quarter.
struct BalancePlanScenario: Scenario {
    let name = "balance-plan"
    let summary = "time to plan the balance of 100,000 partitions after brokers were added"

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        let partitions = bench.scaled(100_000)
        var figures: [Figure] = []
        for (brokers, perTopic) in [(4, partitions), (40, 100), (40, 1)] {
            let topics = max(partitions / perTopic, 1)
            let layout = Self.layout(topics: topics, of: perTopic, on: brokers)
            let seconds = try bench.best { () throws(BenchmarkFailed) in
                let start = monotonicSeconds()
                if BalancePlan(layout).moves.isEmpty { throw BenchmarkFailed("the plan is empty") }
                return monotonicSeconds() - start
            }
            figures.append(
                Figure(
                    what:
                        "\(topics) × \(perTopic) partitions, \(brokers) brokers become \(brokers * 5 / 4)",
                    unit: "s", ours: seconds, budget: .atMost(1)))
        }
        return figures
    }

    /// Partitions have between 1 MiB and 1 GiB.
    private static func layout(topics: Int, of count: Int, on brokers: Int) -> ClusterLayout {
        let ids = (0..<brokers * 5 / 4).map { BrokerID(Int32($0)) }
        let all = (0..<topics).map { topic in
            let partitions = (0..<count).map { index in
                let number = topic * count + index
                return ClusterLayout.Partition(
                    PartitionIndex(Int32(index)),
                    replicas: (0..<3).map { ids[(number + $0) % brokers] },
                    bytes: Int64(1 + number * 7919 % 1021) << 20)
            }
            return ClusterLayout.Topic("topic-\(topic)", partitions: partitions)
        }
        return ClusterLayout(brokers: ids.map { .init($0) }, topics: all)
    }
}
