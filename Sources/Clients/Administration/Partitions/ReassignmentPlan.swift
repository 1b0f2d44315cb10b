package import ApusBalancing
package import ApusClient
internal import ApusMetadata
package import ApusPrimitives

/// Which partitions get other replicas, and which: nothing is done by it.
package struct ReassignmentPlan {
    package struct Step: Equatable {
        package let partition: TopicPartition
        package let current: [BrokerID]
        package let target: [BrokerID]
        /// What the new replicas have to copy; nil if the plan does not come from sizes.
        package var bytes: Int64?
    }

    /// In the order of the partitions; none where nothing changes.
    package let steps: [Step]
    /// What is under way is taken back.
    package let cancels: Bool
    /// False if no replication factor is meant to change. The controller then catches a plan from outdated metadata.
    private var mayResize = true

    init(_ steps: [Step], cancels: Bool = false) {
        self.steps = steps.filter { cancels || $0.current != $0.target }.sorted {
            $0.partition < $1.partition
        }
        self.cancels = cancels
    }

    /// What is wanted of partitions without naming the brokers of each.
    package struct Wish {
        /// nil for all that are active.
        package var brokers: Set<BrokerID>?
        package var drained: Set<BrokerID> = []
        /// nil for as many replicas as there are.
        package var count: Int?
        /// Replicas, bytes and leaders are to be evened out.
        package var isEven = false

        package init(brokers: Set<BrokerID>? = nil, drained: Set<BrokerID> = []) {
            self.brokers = brokers
            self.drained = drained
        }
    }

    /// - Parameter partitions: those that may move. The others count towards their brokers' load.
    /// - Throws: if there are not enough brokers with room.
    package init(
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
        let (meant, open) = (Set(partitions), layout.brokers.count { $0.state == .open })
        let closed = Set(layout.brokers.filter { $0.state == .closed }.map(\.id))
        var counts: [TopicPartition: Int] = [:]
        for (place, topic) in layout.topics.enumerated() {
            layout.topics[place].partitions = topic.partitions.map { partition in
                let id = TopicPartition(topic: topic.name, partition: partition.index)
                var partition = partition
                partition.isMovable =
                    meant.contains(id)
                    && (wish.drained.isEmpty || !wish.drained.isDisjoint(with: partition.replicas))
                partition.replicaCount = wish.count ?? partition.replicaCount
                if Self.shrinks(id), !wish.drained.isEmpty, wish.count == nil {
                    // A broker that is down for now keeps its replica.
                    let room = open + partition.replicas.count { closed.contains($0) }
                    partition.replicaCount = min(partition.replicaCount, max(room, 1))
                }
                counts[id] = partition.replicaCount
                return partition
            }
        }
        let plan = wish.isEven ? BalancePlan(layout) : BalancePlan(layout, .replicas)
        if let id = plan.unplaced.first, let count = counts[id] {
            throw .invalid(
                "partition \(id) is to have \(count.counted("replica")), and "
                    + (open < count
                        ? "there \(open == 1 ? "is" : "are") only \(open.counted("broker")) for them; "
                            + "add a broker, or lower the count with apus topic alter --replicas"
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

    /// Nobody has chosen the audit topic's number of replicas, so it holds up no broker that leaves. It grows again by itself.
    private static func shrinks(_ partition: TopicPartition) -> Bool {
        TopicName.isAudit(partition.topic)
    }

    /// The reassignments in progress for these partitions, or with `cancels` the way back from them.
    package static func inProgress(
        for partitions: [TopicPartition], cancels: Bool, _ session: any AdminSession
    ) async throws -> ReassignmentPlan {
        let meant = Set(partitions)
        let moves = try await session.admin.reassignments().filter { meant.contains($0.partition) }
        let steps = moves.map { move in
            let original = move.replicas.filter { !move.adding.contains($0) }
            let target = move.replicas.filter { !move.removing.contains($0) }
            return Step(
                partition: move.partition, current: cancels ? move.replicas : original,
                target: cancels ? original : target)
        }
        return ReassignmentPlan(steps, cancels: cancels)
    }

    /// The plan that gives each partition the listed replicas. Throws if a partition or a broker does not exist.
    package static func toward(
        _ targets: [TopicPartition: [BrokerID]], _ session: any AdminSession
    ) async throws -> ReassignmentPlan {
        try await session.admin.brokers().map(\.id).check(Set(targets.values.joined()))
        let current = try await session.targetReplicas().replicas
        let steps = try targets.map { id, target in
            guard let current = current[id] else { throw ClientError.missing(.partition(id)) }
            return Step(partition: id, current: current, target: target)
        }
        return ReassignmentPlan(steps)
    }

    /// What all new replicas have to copy.
    package var bytes: Int64? { steps.total(\.bytes) }

    /// Has the cluster begin it. Returns the partitions for which that was refused.
    package func start(_ session: any AdminSession) async throws -> [TopicPartition: ClientError] {
        var failures: [TopicPartition: ClientError] = [:]
        for resizes in [false, true] {
            let part = steps.filter { resizes == (mayResize || Self.shrinks($0.partition)) }
            if part.isEmpty { continue }
            let targets = Dictionary(part.map { ($0.partition, cancels ? nil : $0.target) }) {
                first, _ in first
            }
            failures.merge(try await session.admin.reassign(targets, mayResize: resizes)) { $1 }
        }
        return failures
    }
}

extension [BrokerID] {
    /// Throws for one of `named` that is not among these registered brokers.
    fileprivate func check(_ named: Set<BrokerID>) throws(ClientError) {
        guard let unknown = named.subtracting(self).min() else { return }
        throw .invalid("broker \(unknown) is not registered; apus broker list shows all brokers")
    }
}
