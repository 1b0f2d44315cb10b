internal import ApusClient
internal import ApusPrimitives

/// Which partitions get other replicas, and which: nothing is done by it.
struct ReassignmentPlan {
    struct Step: Equatable {
        let partition: TopicPartition
        let current: [BrokerID]
        let target: [BrokerID]
    }

    /// In the order of the partitions; none where nothing changes.
    let steps: [Step]
    /// What is under way is taken back.
    let cancels: Bool

    init(_ steps: [Step], cancels: Bool = false) {
        self.steps = steps.filter { cancels || $0.current != $0.target }.sorted {
            $0.partition < $1.partition
        }
        self.cancels = cancels
    }

    /// What is wanted of partitions without naming the brokers of each.
    struct Wish {
        /// nil for all that are active.
        var brokers: Set<BrokerID>?
        var drained: Set<BrokerID> = []
        /// nil for as many replicas as there are.
        var count: Int?
        /// Brokers are to have as many replicas as each other, and to lead as many partitions.
        var isEven = false
    }

    /// - Parameters:
    ///   - partitions: those that are meant.
    ///   - held: the replicas of all partitions of the cluster, for they show how much each broker has.
    /// - Throws: where there are not enough brokers.
    init(
        _ wish: Wish, for partitions: [TopicPartition], in held: [TopicPartition: [BrokerID]],
        _ brokers: [BrokerDescription]
    ) throws(ClientError) {
        let active = Set(brokers.lazy.filter { !$0.isFenced }.map(\.id))
        let candidates = (wish.brokers ?? active).subtracting(wish.drained)
        try brokers.check(candidates)
        try brokers.check(wish.drained.subtracting(held.values.joined()))
        var load: [BrokerID: Int] = [:]
        for replica in held.values.joined() { load[replica, default: 0] += 1 }
        let silent = Set(brokers.lazy.filter(\.isFenced).map(\.id)).subtracting(wish.drained)
        let racks = Dictionary(
            brokers.compactMap { broker in broker.rack.map { (broker.id, $0) } },
            uniquingKeysWith: { first, _ in first })
        var spread = ReplicaSpread(
            candidates: candidates, settled: wish.brokers == nil ? silent : [], racks: racks,
            load: load)
        var steps: [Step] = []
        for id in partitions.sorted() {
            guard let current = held[id] else { throw .missing(.partition(id)) }
            if !wish.drained.isEmpty, wish.drained.isDisjoint(with: current) { continue }
            let count = wish.count ?? current.count
            guard let target = spread.place(current, count: count) else {
                let verb = candidates.count == 1 ? "is" : "are"
                throw .invalid(
                    "partition \(id) is to have \(count.counted("replica")), and there \(verb) only "
                        + "\(candidates.count.counted("broker")) for them")
            }
            steps.append(Step(partition: id, current: current, target: target))
        }
        self.init(wish.isEven ? Self.even(steps, in: held, candidates, racks) : steps)
    }

    private static func even(
        _ steps: [Step], in held: [TopicPartition: [BrokerID]], _ candidates: Set<BrokerID>,
        _ racks: [BrokerID: String]
    ) -> [Step] {
        var planned = held
        for step in steps { planned[step.partition] = step.target }
        var balance = ReplicaBalance(
            candidates: candidates, racks: racks, partitions: planned.values)
        var targets = steps.map(\.target)
        balance.even(&targets)
        return zip(steps, targets).map { step, target in
            Step(partition: step.partition, current: step.current, target: target)
        }
    }
}

extension [BrokerDescription] {
    /// Throws for one of `named` that is not among them.
    func check(_ named: Set<BrokerID>) throws(ClientError) {
        guard let unknown = named.subtracting(map(\.id)).min() else { return }
        throw .invalid("broker \(unknown) is not registered; apus broker list shows all brokers")
    }
}

extension ClusterSession {
    /// The replicas of every partition; where they are changing, those that it is getting.
    func replicas(
        in topics: [ClusterMetadata.Topic]
    ) async throws -> [TopicPartition: [BrokerID]] {
        var replicas: [TopicPartition: [BrokerID]] = [:]
        for topic in topics {
            for partition in topic.partitions {
                let id = TopicPartition(topic: topic.name, partition: partition.index)
                replicas[id] = partition.replicas
            }
        }
        for change in try await admin.reassignments() {
            replicas[change.partition] = change.replicas.filter { !change.removing.contains($0) }
        }
        return replicas
    }
}
