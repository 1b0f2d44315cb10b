import ApusBalancing
import ApusPrimitives

let megabyte: Int64 = 1 << 20

extension ClusterLayout.Topic {
    init(_ name: String, _ replicas: [[Int32]], bytes: (Int) -> Int64 = { _ in 0 }) {
        self.init(
            name,
            partitions: replicas.enumerated().map { index, brokers in
                .init(
                    PartitionIndex(Int32(index)), replicas: brokers.map { BrokerID($0) },
                    bytes: bytes(index))
            })
    }

    /// Partitions whose replicas go round the first brokers.
    init(
        _ name: String, partitions: Int, replicas: Int, on brokers: Int,
        bytes: (Int) -> Int64 = { _ in 0 }
    ) {
        self.init(
            name,
            (0..<partitions).map { index in (0..<replicas).map { Int32((index + $0) % brokers + 1) }
            },
            bytes: bytes)
    }
}

extension ClusterLayout {
    /// With open brokers that are numbered from 1.
    init(brokers count: Int32, _ topics: Topic...) {
        self.init(brokers: (1...count).map { Broker(BrokerID($0)) }, topics: topics)
    }

    var partitions: [Partition] { topics.flatMap(\.partitions) }

    func applying(_ plan: BalancePlan) -> ClusterLayout {
        let targets = Dictionary(uniqueKeysWithValues: plan.moves.map { ($0.partition, $0.target) })
        var next = self
        for (place, topic) in topics.enumerated() {
            for (position, partition) in topic.partitions.enumerated() {
                let id = TopicPartition(topic: topic.name, partition: partition.index)
                next.topics[place].partitions[position].replicas = targets[id] ?? partition.replicas
            }
        }
        return next
    }

    var balanced: ClusterLayout { applying(BalancePlan(self)) }

    /// For each open broker, the sum over the partitions that it has.
    func totals(
        of topic: String? = nil, _ figure: (Partition, BrokerID) -> Int64 = { _, _ in 1 }
    ) -> [Int64] {
        let counted = topics.filter { topic == nil || $0.name == topic }.flatMap(\.partitions)
        return brokers.filter { $0.state == .open }.map { broker in
            counted.filter { $0.replicas.contains(broker.id) }
                .reduce(0) { $0 + figure($1, broker.id) }
        }
    }

    func leaders(of topic: String? = nil) -> [Int64] {
        totals(of: topic) { $0.replicas.first == $1 ? 1 : 0 }
    }

    var bytes: [Int64] { totals { partition, _ in partition.bytes } }

    func rackCount(_ replicas: [BrokerID]) -> Int {
        Set(replicas.map { id in brokers.first { $0.id == id }?.rack ?? "\(id)" }).count
    }
}

extension BalancePlan {
    var copiedBytes: Int64 { moves.reduce(0) { $0 + $1.bytes * Int64($1.added.count) } }
    var targets: [[Int32]] { moves.map { $0.target.map(\.rawValue) } }
}

extension [Int64] {
    var range: Int64 { (self.max() ?? 0) - (self.min() ?? 0) }

    /// The largest distance from the mean, as a fraction of it.
    var deviation: Double {
        let mean = Double(reduce(0, +)) / Double(count)
        return map { abs(Double($0) - mean) / mean }.max() ?? 0
    }
}

/// A linear congruential generator, so that a seed repeats.
struct SeededRandom: RandomNumberGenerator {
    var seed: UInt64

    mutating func next() -> UInt64 {
        seed = seed &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
        return seed
    }

    mutating func below(_ bound: Int) -> Int { Int.random(in: 0..<bound, using: &self) }
    mutating func chance(_ one: Int) -> Bool { below(one) == 0 }
}
