internal import ApusMetadata
internal import ApusPrimitives

/// The phases that only an interleaved run has.
extension ClusterSeed {
    /// Starts the side load. In one run of three, reads also fail on one node for a while.
    func beginRaces(_ load: SideLoad) {
        load.start()
        scene.pauses?.isGentle = false
        guard load.random.chance(3) else { return }
        let (node, oneIn) = (randomNode(load), [1, 3, 20][load.random.below(3)])
        let start = Int64(load.random.below(Int(plan.duration)))
        later(start) { _ in node.failReads(oneIn: oneIn) }
        later(start + Int64(load.random.below(3000))) { _ in node.failReads(oneIn: nil) }
    }

    /// Ends the churn with one more failover. A new leader epoch would hide what a race has left stuck, so none
    /// follows. In half of the runs, the other nodes' reads fail meanwhile.
    func endRaces(_ load: SideLoad) throws(Violation) {
        load.churn.stop()
        let node = randomNode(load)
        if load.random.chance(2) {
            let oneIn = 1 + load.random.below(3)
            for other in scene.nodes where other !== node { other.failReads(oneIn: oneIn) }
        }
        if load.random.chance(2) { node.kill() } else { node.stop() }
        startLater(node)
        try scene.pass(milliseconds: Int64(1000 + load.random.below(5000)))
        scene.pauses?.isGentle = true
    }

    private func randomNode(_ load: SideLoad) -> SimulatedNode {
        scene.nodes[load.random.below(scene.nodes.count)]
    }

    /// A fourth broker gets a replica and is cut off. A second process with its id and an empty disk takes its
    /// place. When the first one can reach the cluster again, it must stop, and the second must have every record.
    func replaceBroker() throws(Violation) {
        let availability = AvailabilityCheck(topic, in: scene, producer: 1001)
        availability.start()
        defer { availability.stop() }
        let id = scene.nodes.count + 1
        let partition = TopicPartition(topic: topic.name, partition: PartitionIndex(0))
        func waitUntilInSync(_ node: SimulatedNode) throws(Violation) {
            try scene.eventually(within: Self.healing) {
                if node.isDown { node.start() }
                let image = scene.nodes.image?.partition(partition)
                if node.isUp, image?.isr.contains(BrokerID(Int32(id))) == true { return nil }
                reassign(0, to: [1, 2, Int32(id)])
                return "\(node.host) is in sync with \(partition)"
            }
        }
        let first = try scene.addBroker(id, host: "node-\(id)")
        try waitUntilInSync(first)
        close(first, from: scene.nodes, 0)
        try scene.eventually(within: Self.healing) {
            scene.nodes.image?.broker(BrokerID(Int32(id)))?.isFenced == true
                ? nil : "\(first.host) is fenced"
        }
        let second = try scene.addBroker(id, host: "node-\(id)-again")
        try waitUntilInSync(second)
        let hasGivenUp = Flag()
        first.expectToGiveUp { hasGivenUp.set() }
        scene.fabric.openAll()
        try scene.within(Self.healing, "the replaced process of broker \(id) gives up") {
            hasGivenUp.isSet
        }
        first.stop()
        try availability.require(pausesBelow: Self.healing, "after broker \(id) was replaced")
        availability.stop()
        try scene.eventually(within: Self.healing) {
            ReplicaCheck(log: "\(partition)").difference(among: [scene.nodes[0], second])
        }
        try restoreReplicas(of: 0)
        second.stop()
    }
}
