internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// What goes wrong with a cluster and its bucket.
enum ArchiveFault: PlannedFault {
    case kill, stop, pause, isolate, disconnect, losePower, blackout, fullDisk, slowDisk, clockJump
    /// A partition gets other replicas, or another leader.
    case reassign
    /// A node loses the topic's files.
    case wipe
    /// A follower falls behind, and comes back when the others have died.
    case uncleanElection
    /// The bucket is away for one node, or for all.
    case outage, totalOutage
    /// Many calls to the bucket have a mishap.
    case storm

    var usualWeight: Int {
        switch self {
        case .reassign: 6
        case .kill, .storm: 3
        case .pause, .isolate, .losePower, .wipe, .uncleanElection, .outage, .totalOutage: 2
        case .stop, .disconnect, .blackout, .fullDisk, .slowDisk, .clockJump: 1
        }
    }
}

extension ArchiveSeed {
    func commit(_ fault: ArchiveFault) {
        let node = scene.nodes[random.below(scene.nodes.count)]
        let length = Int64(random.below([300, 2000, 5000][random.below(3)]))
        scene.trace?(.info, "fault: \(fault), node \(node.id), \(length) ms")
        switch fault {
        case .kill: restart([node], after: length) { $0.kill() }
        case .stop: restart([node], after: length) { $0.stop() }
        case .pause: node.pause(milliseconds: length)
        case .isolate: scene.isolate(node, milliseconds: length)
        case .disconnect: scene.fabric.cutOne(notices: .both)
        case .losePower where isLossy || flushes, .blackout where isLossy || flushes:
            restart(fault == .blackout ? scene.nodes : [node], after: length) {
                $0.losePower(
                    [.nothing, .everything, .random(seed: random.next())][random.below(3)])
            }
        case .fullDisk, .slowDisk:
            node.trouble(
                spare: fault == .fullDisk ? random.below(3000) : nil,
                slowSyncs: fault == .slowDisk ? 5...100 : nil)
            later(length) { _ in node.repair() }
        case .clockJump:
            check.hasClockJumped = true
            node.setClock(aheadBy: Int64(random.below(4 * 3_600_000)) - 2 * 3_600_000)
            later(length) { _ in node.repair() }
        case .reassign: reassign()
        case .wipe where isLossy && replicationFactor > 1: restart([node], after: length, wipe)
        case .uncleanElection where isLossy: electUncleanly(node)
        case .outage, .totalOutage:
            let outage = BucketWeather.Outage.allCases[
                random.below(BucketWeather.Outage.allCases.count)]
            let hosts = (fault == .outage ? [node] : scene.nodes).map(\.host)
            for host in hosts { weather.outages[host] = outage }
            later(length) { seed in
                for host in hosts where !seed.isHealed { seed.weather.outages[host] = nil }
            }
        case .storm:
            weather.percent = 40
            later(length) { if !$0.isHealed { $0.weather.percent = $0.usualPercent } }
        case .losePower, .blackout, .wipe, .uncleanElection: break
        }
    }

    func restart(
        _ nodes: [SimulatedNode], after milliseconds: Int64, _ end: (SimulatedNode) -> Void
    ) {
        for node in nodes {
            end(node)
            later(milliseconds) { seed in
                node.start()
                seed.startLater(node)
            }
        }
    }

    private func wipe(_ node: SimulatedNode) {
        node.kill()
        node.change { disk in
            for index in 0..<2 where disk.node("/data/\(Self.topic)-\(index)") != nil {
                disk.remove("/data/\(Self.topic)-\(index)")
            }
        }
    }

    private func electUncleanly(_ node: SimulatedNode) {
        restart([node], after: 3000) { $0.kill() }
        later(2900) { seed in
            let leader = seed.scene.nodes.image?.topic(named: Self.topic)?.partitions.first?.leader
            let leading = seed.scene.nodes.filter {
                $0.id == Int(leader?.rawValue ?? -1) && !seed.isHealed
            }
            seed.restart(leading, after: 3500) { $0.kill() }
        }
    }

    private func reassign() {
        let partition = Int32(random.below(clients?.ledger.partitions.count ?? 1))
        let replicas = scene.nodes.map { Int32($0.id) }.shuffled(using: &random).prefix(
            replicationFactor)
        let request = AlterPartitionReassignmentsRequest(
            Self.topic, [partition], replicas: Array(replicas))
        var election = ElectLeadersRequest()
        election.topicPartitions = [.with { ($0.topic, $0.partitions) = (Self.topic, [partition]) }]
        election.timeoutMs = 2000
        scene.onLoop { [asker, election] in
            asker.askAnyone(request, version: 0) { _ in
                asker.later(0...800) { asker.askAnyone(election, version: 2) { _ in } }
            }
        }
    }
}
