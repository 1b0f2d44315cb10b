internal import ApusMetadata
internal import ApusPrimitives

/// Broken machines and recoveries: what `ClusterIncident` lists, and lasting disk faults among the random ones.
///
/// All of it is drawn from `incidentRandom`, so that it does not change the seed's other choices.
extension ClusterSeed {
    /// Schedules the backup that an incident may restore, and in one run of three a disk fault that lasts.
    func scheduleMachineEvents() {
        later(Int64(incidentRandom.below(Int(plan.duration)))) { $0.backup = $0.victim.backUp() }
        guard incidentRandom.chance(3) else { return }
        let node = scene.nodes[incidentRandom.below(scene.nodes.count)]
        let fault = [ClusterIncident.fullDisk, .failedDisk, .hangingDisk][incidentRandom.below(3)]
        later(Int64(incidentRandom.below(Int(plan.duration)))) { seed in
            seed.scene.trace?(.info, "fault: \(fault) on node \(node.id)")
            seed.inflict(fault, on: node)
        }
    }

    /// Runs the incident, and waits until the cluster is healthy again.
    func undergoIncident() throws(Violation) {
        let availability = AvailabilityCheck(topic, in: scene)
        availability.start()
        defer { availability.stop() }
        try waitUntilHealthy(availability.partitions)
        try availability.require(pausesBelow: Self.healing, "while all is well")
        scene.trace?(.info, "incident: \(incident), node \(victim.id)")
        switch incident {
        case .restore, .restoreAfterBlackout: try restoreVictim()
        case .relocation: try relocate()
        case .lostReplicas: try loseReplicas()
        case .lastingBlackout: try leaveVictimDown(availability)
        default: try breakVictim(availability)
        }
        try repairMachines()
        try waitUntilHealthy(availability.partitions)
        try availability.require(pausesBelow: Self.healing, "after \(incident)")
    }

    private func breakVictim(_ availability: AvailabilityCheck) throws(Violation) {
        inflict(incident, on: victim)
        // Mostly short, to keep runs cheap. A long one shows a node that rejoins while it is still broken.
        let isLong = incidentRandom.chance(6) || incident == .wrongClock
        let duration = Int64(1000 + incidentRandom.below(isLong ? 20_000 : 2000))
        try availability.require(
            pausesBelow: incident.longestPause, for: duration,
            "with \(incident) on node \(victim.id)"
        ) {
            if incident == .pause { victim.prolongPause() }
            // A supervisor restarts a process that has ended.
            if incident.restartsNode, victim.isDown, incidentRandom.chance(10) { victim.start() }
        }
    }

    private func inflict(_ incident: ClusterIncident, on node: SimulatedNode) {
        switch incident {
        case .kill, .restore: node.kill()
        case .powerLoss: losePower([node])
        case .restoreAfterBlackout, .lastingBlackout: losePower(scene.nodes)
        case .stop, .lostReplicas: node.stop()
        case .pause: node.prolongPause()
        case .isolation:
            close(node, from: scene.nodes.filter { $0 !== node }, incidentRandom.below(4))
        case .fullDisk: node.trouble(spare: 0, slowSyncs: nil)
        case .failedDisk: node.failDisk()
        case .hangingDisk: node.hangDisk()
        case .wrongClock:
            node.setClock(aheadBy: 30 * Self.day)
            // A new process has not compared its clock with the others yet.
            if incidentRandom.chance(2) { node.kill() }
        case .relocation:
            switch incidentRandom.below(3) {
            case 0: losePower(scene.nodes)
            case 1: for node in scene.nodes { node.kill() }
            default: for node in scene.nodes { node.stop() }
            }
        }
    }

    /// A restored voter has forgotten votes and metadata that it had acknowledged, which Raft does not allow for. So
    /// it starts only after the other two have committed a change without it. Then both have all that was ever
    /// committed, and no election in which it voted is still open. The restore therefore excuses nothing.
    private func restoreVictim() throws(Violation) {
        let others = scene.nodes.filter { $0 !== victim }
        if let backup {
            committedBatches.noteRestore(of: victim.id, from: backup, among: scene.nodes)
        }
        inflict(incident, on: victim)
        if let backup { victim.restore(backup) }
        for node in others { node.start() }
        try scene.eventually(within: Self.healing) {
            let id = BrokerID(Int32(victim.id))
            let isFenced = others.allSatisfy { $0.isUp && $0.image?.broker(id)?.isFenced == true }
            return isFenced ? nil : "the others go on without node \(id)"
        }
        try scene.pass(milliseconds: Int64(incidentRandom.below(3000)))
    }

    private func leaveVictimDown(_ availability: AvailabilityCheck) throws(Violation) {
        inflict(incident, on: victim)
        for node in scene.nodes where node !== victim { node.start() }
        let circumstance = "without node \(victim.id) after a power cut"
        try availability.require(pausesBelow: Self.healing, for: 100, circumstance)
        let before = answerCounts
        try scene.within(2 * Self.healing, "groups read \(circumstance)") {
            zip(answerCounts, before).allSatisfy(>)
        }
    }

    private func loseReplicas() throws(Violation) {
        let others = scene.nodes.filter { $0 !== victim }
        inflict(incident, on: victim)
        try scene.within(Self.healing, "node \(victim.id) stops") { victim.isDown }
        try scene.pass(milliseconds: Int64(incidentRandom.below(2000)))
        // A clean stop writes the checkpoints, from which a node knows that it had records.
        for node in others { node.stop() }
        try scene.within(Self.healing, "all nodes stop") { others.allSatisfy(\.isDown) }
        scene.judge.take(.destroyedCopies)
        for history in topic.histories {
            for node in others {
                let directory = StoredLog(of: history.name, on: node.content).directory
                node.change { $0.remove(directory) }
            }
            history.filesLost(keeping: StoredLog(of: history.name, on: victim.content).end)
        }
    }

    private func relocate() throws(Violation) {
        inflict(.relocation, on: victim)
        try scene.within(Self.healing, "all nodes stop") { scene.nodes.allSatisfy(\.isDown) }
        try scene.relocate(leavesSilence: incidentRandom.chance(2))
    }

    /// Until all nodes know that each of the partitions has a leader, and all its replicas in sync.
    private func waitUntilHealthy(_ partitions: [TopicPartition]) throws(Violation) {
        try scene.eventually(within: Self.healing) {
            for node in scene.nodes {
                for id in partitions {
                    guard node.isUp, let partition = node.image?.partition(id) else {
                        return "node \(node.id) is up and knows \(id)"
                    }
                    if partition.isr.count < partition.replicas.count || partition.leader == .none {
                        return "node \(node.id) knows \(id) as healthy: "
                            + "leader \(partition.leader), in sync \(partition.isr)"
                    }
                }
            }
            // A voter that has not found the quorum's leader again would be a second broken node.
            return scene.nodes.agree ? nil : "all nodes have the same metadata"
        }
    }
}
