internal import ApusPrimitives

/// A layout while it is being changed. Brokers and partitions are known by their positions in arrays.
///
/// Invariants: each broker's totals match `partitions`; `topicCounts` is all zero outside `forEachTopic`.
/// Sizes are `Double`, so that no sum of sizes that a broker reported can overflow.
struct Placement {
    struct Broker {
        let id: BrokerID
        let state: ClusterLayout.Broker.State
        /// Equal for brokers of one rack. A broker without a rack has one of its own.
        let rackNumber: Int
        let freeBytes: Double
        let spareBytes: Double
        var bytes = 0.0
        var replicaCount = 0
        /// What it has to copy. What leaves it is not subtracted, because that may leave later.
        var incomingBytes = 0.0
    }

    struct Partition {
        let topic: Int
        let position: Int
        let bytes: Double
        let isMovable: Bool
        var avoided: [Int]
        let original: [Int]
        var replicas: [Int]
        var reason: BalancePlan.Reason?
    }

    /// Differences below this many bytes are not worth a move.
    static let negligibleBytes = Double(1 << 20)

    let layout: ClusterLayout
    /// The listed brokers in the layout's order, then the others.
    private(set) var brokers: [Broker] = []
    private(set) var partitions: [Partition] = []
    /// The brokers that may get replicas, by ascending id.
    private(set) var open: [Int] = []
    /// Each topic's partitions, the largest first. Topics with the largest partitions come first.
    private(set) var topics: [[Int]] = []
    /// By broker, its replicas of the topic that `forEachTopic` is at.
    private(set) var topicCounts: [Int] = []
    /// The partitions that have changed, in the order of their first change.
    private(set) var changed: [Int] = []
    /// Whether some brokers share a rack.
    private(set) var hasRacks = false
    /// Grows with every change.
    private(set) var changeCount = 0

    init(_ layout: ClusterLayout) {
        self.layout = layout
        var (positions, racks) = ([BrokerID: Int](), [ExactString: Int]())
        func add(_ broker: ClusterLayout.Broker, to brokers: inout [Broker]) -> Int {
            let position = brokers.count
            if let name = broker.rack?.exact, racks[name] == nil { racks[name] = position }
            brokers.append(
                Broker(
                    id: broker.id, state: positions[broker.id] == nil ? broker.state : .closed,
                    rackNumber: broker.rack.flatMap { racks[$0.exact] } ?? position,
                    freeBytes: Double(broker.freeBytes), spareBytes: Double(broker.spareBytes)))
            if positions[broker.id] == nil { positions[broker.id] = position }
            return position
        }
        var brokers: [Broker] = []
        for broker in layout.brokers { _ = add(broker, to: &brokers) }
        var groups: [[Int]] = []
        for (topic, listed) in layout.topics.enumerated() where !listed.partitions.isEmpty {
            let first = partitions.count
            for (position, partition) in listed.partitions.enumerated() {
                let bytes = Double(max(partition.bytes, 0))
                let replicas = partition.replicas.map {
                    positions[$0] ?? add(.init($0, state: .leaving), to: &brokers)
                }
                for replica in replicas {
                    brokers[replica].bytes += bytes
                    brokers[replica].replicaCount += 1
                }
                partitions.append(
                    Partition(
                        topic: topic, position: position, bytes: bytes,
                        isMovable: partition.isMovable,
                        avoided: partition.avoided.compactMap { positions[$0] },
                        original: replicas, replicas: replicas))
            }
            groups.append(Array(first..<partitions.count))
        }
        self.brokers = brokers
        let sizes = partitions.map(\.bytes)
        topics = groups.map { $0.sorted { sizes[$0] > sizes[$1] } }
            .sorted { sizes[$0[0]] > sizes[$1[0]] }
        open = brokers.indices.filter { brokers[$0].state == .open }
            .sorted { brokers[$0].id < brokers[$1].id }
        hasRacks = Set(brokers.map(\.rackNumber)).count < brokers.count
        topicCounts = Array(repeating: 0, count: brokers.count)
    }

    /// The difference from the layout. A replica that was moved twice counts once.
    var moves: [BalancePlan.Move] {
        changed.compactMap { index in
            let partition = partitions[index]
            guard partition.replicas != partition.original, let reason = partition.reason else {
                return nil
            }
            let isReordered =
                partition.replicas.count == partition.original.count
                && partition.replicas.allSatisfy(partition.original.contains)
            return BalancePlan.Move(
                partition: id(of: index), current: listed(index).replicas,
                target: partition.replicas.map { brokers[$0].id }, bytes: listed(index).bytes,
                reason: isReordered ? .leaders : reason)
        }
    }

    func listed(_ partition: Int) -> ClusterLayout.Partition {
        layout.topics[partitions[partition].topic].partitions[partitions[partition].position]
    }

    func id(of partition: Int) -> TopicPartition {
        TopicPartition(
            topic: layout.topics[partitions[partition].topic].name,
            partition: listed(partition).index)
    }

    /// Calls `body` with each topic's partitions, while `topicCounts` is that topic's.
    mutating func forEachTopic(_ body: (inout Placement, [Int]) -> Void) {
        for topic in topics {
            for index in topic {
                for broker in partitions[index].replicas { topicCounts[broker] += 1 }
            }
            body(&self, topic)
            for index in topic {
                for broker in partitions[index].replicas { topicCounts[broker] = 0 }
            }
        }
    }

    // MARK: Rules

    /// Whether one of `replicas`, other than `leaving`, is in the broker's rack.
    func sharesRack(_ broker: Int, with replicas: [Int], except leaving: Int? = nil) -> Bool {
        replicas.contains { $0 != leaving && brokers[$0].rackNumber == brokers[broker].rackNumber }
    }

    /// Whether an open broker may take over a replica by choice. No such move costs a partition a rack.
    func mayMove(_ index: Int, from source: Int, to target: Int) -> Bool {
        let replicas = partitions[index].replicas
        return partitions[index].isMovable && !replicas.contains(target)
            && !partitions[index].avoided.contains(target)
            && hasRoom(target, for: index, within: brokers[target].spareBytes)
            && (!sharesRack(target, with: replicas, except: source)
                || sharesRack(source, with: replicas, except: source))
    }

    func hasRoom(_ broker: Int, for index: Int, within limit: Double) -> Bool {
        partitions[index].original.contains(broker)
            || brokers[broker].incomingBytes + partitions[index].bytes < limit
    }

    /// Of the open brokers that qualify, the one with the fewest replicas of the topic, then bytes, then replicas.
    func leastLoaded(where qualifies: (Int) -> Bool) -> Int? {
        var best: (broker: Int, rank: (Int, Double, Int))?
        for broker in open {
            let rank = (
                topicCounts[broker], (brokers[broker].bytes / Self.negligibleBytes).rounded(.down),
                brokers[broker].replicaCount
            )
            if let best, best.rank <= rank { continue }
            if qualifies(broker) { best = (broker, rank) }
        }
        return best?.broker
    }

    // MARK: Changes

    /// The new replica takes the place of the old one in the order.
    mutating func move(_ index: Int, from source: Int, to target: Int, _ reason: BalancePlan.Reason)
    {
        assign(partitions[index].replicas.map { $0 == source ? target : $0 }, to: index, reason)
    }

    /// No later move by choice takes the partition to this broker.
    mutating func avoid(_ broker: Int, for index: Int) { partitions[index].avoided.append(broker) }

    /// Only within `forEachTopic`.
    mutating func assign(_ replicas: [Int], to index: Int, _ reason: BalancePlan.Reason) {
        for broker in partitions[index].replicas { count(index, on: broker, by: -1) }
        for broker in replicas { count(index, on: broker, by: 1) }
        partitions[index].replicas = replicas
        changeCount += 1
        if partitions[index].reason == nil {
            partitions[index].reason = reason
            changed.append(index)
        }
    }

    private mutating func count(_ index: Int, on broker: Int, by sign: Int) {
        let bytes = Double(sign) * partitions[index].bytes
        topicCounts[broker] += sign
        brokers[broker].replicaCount += sign
        brokers[broker].bytes += bytes
        if !partitions[index].original.contains(broker) { brokers[broker].incomingBytes += bytes }
    }
}
