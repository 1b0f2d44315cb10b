internal import ApusBalancing
internal import ApusClient
internal import ApusPrimitives

/// Which partitions get other replicas, and which: nothing is done by it.
struct ReassignmentPlan {
    struct Step: Equatable {
        let partition: TopicPartition
        let current: [BrokerID]
        let target: [BrokerID]
        /// What the new replicas have to copy; nil if the plan does not come from sizes.
        var bytes: Int64?
    }

    /// In the order of the partitions; none where nothing changes.
    let steps: [Step]
    /// What is under way is taken back.
    let cancels: Bool
    /// False if no replication factor is meant to change. The controller then catches a plan from outdated metadata.
    private var mayResize = true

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
        /// Replicas, bytes and leaders are to be evened out.
        var isEven = false
    }

    /// - Parameter partitions: those that may move. The others count towards their brokers' load.
    /// - Throws: if there are not enough brokers with room.
    init(
        _ wish: Wish, for partitions: [TopicPartition], in layout: ClusterLayout
    ) throws(ClientError) {
        var layout = layout
        let registered = layout.brokers.map(\.id)
        let holders = layout.topics.lazy.flatMap(\.partitions).flatMap(\.replicas)
        try registered.check(wish.brokers?.subtracting(wish.drained) ?? [])
        try registered.check(wish.drained.subtracting(holders))
        for (index, id) in registered.enumerated() {
            // A broker that is named gets replicas even while it is fenced.
            if let named = wish.brokers {
                layout.brokers[index].state = named.contains(id) ? .open : .leaving
            }
            if wish.drained.contains(id) { layout.brokers[index].state = .leaving }
        }
        let meant = Set(partitions)
        var counts: [TopicPartition: Int] = [:]
        for (place, topic) in layout.topics.enumerated() {
            layout.topics[place].partitions = topic.partitions.map { partition in
                let id = TopicPartition(topic: topic.name, partition: partition.index)
                var partition = partition
                partition.isMovable =
                    meant.contains(id)
                    && (wish.drained.isEmpty || !wish.drained.isDisjoint(with: partition.replicas))
                partition.replicaCount = wish.count ?? partition.replicaCount
                counts[id] = partition.replicaCount
                return partition
            }
        }
        let plan = wish.isEven ? BalancePlan(layout) : BalancePlan(layout, .replicas)
        if let id = plan.unplaced.first, let count = counts[id] {
            let open = layout.brokers.count { $0.state == .open }
            throw .invalid(
                "partition \(id) is to have \(count.counted("replica")), and "
                    + (open < count
                        ? "there \(open == 1 ? "is" : "are") only \(open.counted("broker")) for them"
                        : "too few brokers have room for them"))
        }
        self.init(
            plan.moves.map { move in
                Step(
                    partition: move.partition, current: move.current, target: move.target,
                    bytes: move.added.total { _ in move.bytes })
            })
        mayResize = wish.count != nil
    }

    /// What all new replicas have to copy.
    var bytes: Int64? { steps.total(\.bytes) }

    /// Has the cluster begin it. Returns the partitions for which that was refused.
    func start(_ session: ClusterSession) async throws -> [TopicPartition: ClientError] {
        try await session.admin.reassign(
            Dictionary(
                steps.map { ($0.partition, cancels ? nil : $0.target) },
                uniquingKeysWith: { first, _ in first }), mayResize: mayResize)
    }
}

extension [BrokerID] {
    /// Throws for one of `named` that is not among these registered brokers.
    func check(_ named: Set<BrokerID>) throws(ClientError) {
        guard let unknown = named.subtracting(self).min() else { return }
        throw .invalid("broker \(unknown) is not registered; apus broker list shows all brokers")
    }
}
