internal import ApusPrimitives
internal import ApusWireProtocol

/// What goes wrong with a cluster, and how it gets well again.
extension ClusterSeed {
    func commit(_ fault: ClusterFault) {
        scene.trace?(.info, "fault: \(fault)")
        let node = scene.nodes[random.below(scene.nodes.count)]
        switch fault {
        case .kill: kill(node)
        case .killSeveral:
            for node in scene.nodes where random.chance(2) { kill(node) }
        case .losePower: losePower([node])
        case .blackout: losePower(scene.nodes)
        case .stop:
            node.stop()
            startLater(node)
        case .pause:
            node.pause(milliseconds: Int64(random.below([300, 3000, 15_000][random.below(3)])))
        case .cut:
            // Its id is the place of the next one.
            separate(node, from: [scene.nodes[(node.id + random.below(2)) % scene.nodes.count]])
        case .isolate: separate(node, from: scene.nodes.filter { $0 !== node })
        case .fullDisk:
            node.trouble(spare: random.below(5000), slowSyncs: nil)
            repairLater(node)
        case .slowDisk:
            node.trouble(spare: nil, slowSyncs: [5...50, 50...300][random.below(2)])
            repairLater(node)
        case .clockJump:
            node.setClock(aheadBy: Int64(random.below(4 * 3_600_000)) - 2 * 3_600_000)
            repairLater(node)
        // The balancer does that.
        case .reassign where isBalanced: break
        case .reassign:
            // At least as many as have to be in sync.
            let nodes = scene.nodes.map { Int32($0.id) }.shuffled(using: &random)
            reassign(
                random.below(topic.histories.count),
                to: Array(nodes.prefix(topic.minimumInSync + random.below(2))))
        case .disconnect:
            scene.fabric.cutOne(notices: [.both, .both, .client, .server][random.below(4)])
        }
    }

    private func kill(_ node: SimulatedNode) {
        node.kill()
        startLater(node)
    }

    private func repairLater(_ node: SimulatedNode) {
        later(Int64(random.below(15_000))) { seed in
            if seed.isHealed { return }
            seed.scene.trace?(.info, "disk and clock of node \(node.id) are well")
            node.repair()
        }
    }

    /// The process has given up, and is restarted.
    func restart(_ node: SimulatedNode) {
        node.stop()
        startLater(node)
    }

    /// Asks once for other replicas of a partition.
    func reassign(_ partition: Int, to replicas: [Int32]) {
        committedBatches.noteReassignment(of: partition, to: replicas)
        let request = AlterPartitionReassignmentsRequest(
            topic.name, [Int32(partition)], replicas: replicas)
        scene.trace?(.info, "\(topic.name)-\(partition) is to have the replicas \(replicas)")
        scene.onLoop { [asker] in asker.askAnyone(request, version: 0) { _ in } }
    }

    /// Nothing gets from a node to others, or back, or both, for a while.
    private func separate(_ node: SimulatedNode, from others: [SimulatedNode]) {
        close(node, from: others, random.below(4))
        let number = networkTroubles
        later(Int64(random.below([300, 3000, 15_000][random.below(3)]))) { seed in
            if seed.networkTroubles != number { return }
            seed.scene.trace?(.info, "the network is well")
            seed.scene.fabric.openAll()
        }
    }

    /// - Parameter direction: 1 closes the ways to the node, 2 those from it, any other number both.
    func close(_ node: SimulatedNode, from others: [SimulatedNode], _ direction: Int) {
        for other in others {
            if direction != 1 { scene.fabric.close(from: node.host, to: other.host) }
            if direction != 2 { scene.fabric.close(from: other.host, to: node.host) }
        }
        networkTroubles += 1
    }
}
