internal import ApusCoordination
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat

/// What goes wrong with a quorum, but never more than the rules of Raft allow for.
extension QuorumSeed {
    func commit(_ fault: QuorumFault) {
        scene.trace?("fault: \(fault)")
        let id = scene.ids[random.below(scene.ids.count)]
        switch fault {
        case .kill, .losePower, .stop, .resign, .pause, .clock, .emptyDisk, .newAddress:
            take(id, fault)
        case .killLeader: if let leader = scene.leader { take(leader, .kill) }
        case .cut: cut([.init(from: id, to: scene.ids[random.below(scene.ids.count)])])
        case .isolate: cut(linksOf(id))
        case .weather:
            if character.isLate { return }
            scene.network.lost = [0, 0, 20, 200][random.below(4)]
            scene.network.doubled = [0, 50, 300][random.below(3)]
            scene.network.late = [0, 50, 300][random.below(3)]
        case .slowDisks: scene.slowestSync = [1, 2, 20, 300][random.below(4)]
        case .fullDisk:
            scene.nodes[id]?.disk.isFull = true
            later(outage) { $0.scene.nodes[id]?.disk.isFull = false }
        case .snapshot: scene.takeSnapshot(on: id, trimming: random.chance(2))
        case .damagedSnapshot: damageSnapshot(of: id)
        case .voters: changeVoters()
        }
    }

    /// One node has trouble.
    func take(_ id: BrokerID, _ trouble: QuorumFault) {
        switch trouble {
        case .pause: scene.pause(id, milliseconds: Int(outage))
        case .clock:
            scene.advanceClock(of: id, milliseconds: [100, 3000, 100_000][random.below(3)])
        case .stop: scene.step(id, .stopAsked)
        case .resign: scene.step(id, .resignationAsked)
        default:
            // Where the configuration names the voters, it has their addresses, too.
            if trouble == .newAddress, scene.configured.count > 0 { return }
            let isLasting = trouble == .emptyDisk || trouble == .newAddress
            if isLasting, !scene.canSpareDisk(of: id) { return }
            scene.crash(id, losingPower: trouble == .losePower || trouble == .emptyDisk)
            if trouble == .emptyDisk { scene.loseDisk(of: id) }
            if trouble == .newAddress { scene.ports[id, default: 9093] += 1 }
            // In the end all are started at once, but for one that is spared.
            later(outage) { if !$0.isHealed { $0.scene.start(id) } }
        }
    }

    /// The worst moment for a static voter to lose its disk: a minority lags, and the leader goes too.
    /// Single faults seldom meet like this.
    func emptyDiskBesideLaggingVoters() {
        guard let leader = scene.leader else { return }
        let followers = scene.configured.voters.map(\.id).filter { $0 != leader }
        guard let emptied = followers.first else { return }
        for id in followers.suffix(followers.count / 2) { scene.pause(id, milliseconds: 300) }
        later(299) { seed in
            if seed.isHealed { return }
            seed.take(emptied, .emptyDisk)
            seed.take(leader, .kill)
        }
    }

    /// How long something lasts, in milliseconds.
    private var outage: Int64 {
        Int64(random.below([20, 300, character.longestOutage][random.below(3)]))
    }

    private func damageSnapshot(of id: BrokerID) {
        // A log that begins with it is lost at the next start. Until then the node may lead, and has nothing
        // for those who need a snapshot.
        let isNeeded = scene.nodes[id]?.disk.needsNewestSnapshot == true
        guard isNeeded ? scene.canSpareDisk(of: id) : scene.canSpare(id) else { return }
        scene.nodes[id]?.disk.damageNewestSnapshot()
    }

    // MARK: The network

    private func cut(_ links: [QuorumNetwork.Link]) {
        scene.network.cuts.formUnion(links)
        later(outage) { if !$0.isHealed { $0.scene.network.cuts.subtract(links) } }
    }

    /// From a node to all others, or from them to it, or both.
    func linksOf(_ id: BrokerID) -> [QuorumNetwork.Link] {
        let direction = random.below(3)
        return scene.ids.flatMap { other in
            (direction != 1 ? [QuorumNetwork.Link(from: id, to: other)] : [])
                + (direction != 2 ? [QuorumNetwork.Link(from: other, to: id)] : [])
        }
    }

    // MARK: The voters

    /// What an operator does: has the log name the voters, replaces those whose disk is lost, adds nodes,
    /// takes some out.
    private func changeVoters() {
        // What waits for the end of a pause would come when other things are wrong.
        guard let leader = scene.active, leader.waiting == nil, let machine = leader.machine else {
            return
        }
        if machine.log.voters.kraftVersion == 0 {
            return scene.step(leader.id, .dynamicVotersAsked)
        }
        let voters = machine.voters
        let present = scene.nodes.filter { $0.value.isController }.mapValues(\.replica)
        if let lost = voters.replicas.first(where: { present[$0.id] != $0 }) {
            scene.ask(.removeVoter(lost), of: leader.id)
        } else if let new = scene.ids.first(where: { voters[$0] == nil && present[$0] != nil }),
            let replica = present[new], !random.chance(3)
        {
            let endpoints = scene.endpoints(of: new)
            scene.ask(.addVoter(.init(voter: replica, endpoints: endpoints)), of: leader.id)
        } else {
            let voter = voters.replicas[random.below(voters.count)]
            // Those that are left have to be a majority of themselves.
            if scene.canSpare(voter.id) { scene.ask(.removeVoter(voter), of: leader.id) }
        }
    }
}

// MARK: The end of faults

extension QuorumSeed {
    /// Ends all faults but for one voter, where the others are a majority: they have to get on without it.
    func sparing() {
        let id = scene.ids[random.below(scene.ids.count)]
        guard random.chance(2), scene.canSpareAfterRemovals(id) else { return }
        scene.endFaults()
        if random.chance(2) {
            scene.trace?("all is well but for \(id), which is down")
            scene.keepDown(id)
        } else {
            scene.trace?("all is well but for \(id), which is cut off")
            scene.network.cuts = Set(linksOf(id))
        }
        scene.expectProgress(without: id)
    }
}

extension QuorumCluster {
    /// Whether most of the voters keep their disks without this node's.
    func canSpareDisk(of id: BrokerID) -> Bool {
        // A sole static voter, or a majority with empty logs, begins a new cluster.
        let areFilled = configured.voters.allSatisfy { voter in
            guard let disk = nodes[voter.id]?.disk else { return false }
            return voter.id == id
                ? configured.count > 1 : disk.syncedEnd > .zero && !isCatchingUp(disk)
        }
        return areFilled && canSpareAfterRemovals(id)
    }

    /// Whether a process that starts on this disk has to catch up before it counts.
    func isCatchingUp(_ disk: QuorumDisk) -> Bool {
        CatchUp(of: disk.replica, log: disk.log(configured: configured), election: disk.election)
            .isPending
    }

    /// The replicas of the other nodes, as far as their votes count.
    private func voting(without id: BrokerID) -> Set<QuorumReplica> {
        Set(nodes.values.filter { $0.id != id && !isCatchingUp($0.disk) }.map(\.replica))
    }

    /// As `canSpare`, now and after each pending removal, which a leader has accepted but which may be in no log yet.
    func canSpareAfterRemovals(_ id: BrokerID) -> Bool {
        guard canSpare(id) else { return false }
        return removals.allSatisfy { ticket, removed in
            outcomes[ticket] != nil
                || hasMajority(of: voting(without: id), without: removed)
        }
    }

    /// Whether the others can go on while this node is away.
    func canSpare(_ id: BrokerID) -> Bool {
        let others = nodes.values.filter { $0.id != id }
        return others.allSatisfy { $0.disk.snapshots.last?.isDamaged != true && $0.disk.canStart }
            && hasMajority(of: voting(without: id)) && hasAddresses
    }

    /// Whether every log has the present address of every voter. Without it some cannot ask others for votes.
    private var hasAddresses: Bool {
        nodes.values.allSatisfy { node in
            node.disk.log(configured: configured).voters.current.voters.allSatisfy {
                $0.endpoints == endpoints(of: $0.id)
            }
        }
    }

    private func hasMajority(of present: Set<QuorumReplica>, without removed: BrokerID = .none)
        -> Bool
    {
        nodes.values.allSatisfy { node in
            let voters = node.disk.log(configured: configured).voters.current.without(removed)
            let count = voters.voters.count { voter in
                present.contains { voters.voter(for: $0) == voter }
            }
            return voters.count == 0 || count >= voters.majority
        }
    }

    /// The node loses power, and stays down until `endFaults`.
    func keepDown(_ id: BrokerID) {
        crash(id, losingPower: true)
        keptDown = id
    }

    func endFaults() {
        network.heal()
        slowestSync = 2
        crashesAtMilestones = 0
        keptDown = nil
        for id in ids {
            nodes[id]?.disk.isFull = false
            goOn(id)
        }
        startAll()
    }

    /// Ends all faults. Then there must be a leader soon, and every node must have what it commits.
    func healAndExpectProgress() {
        endFaults()
        expectProgress()
        for id in ids { if let node = nodes[id] { rules.compare(node.disk) } }
    }

    /// There must be a leader within the fetch timeout and ten election timeouts, and soon after every
    /// node but the one that is away must have what it commits.
    func expectProgress(without absent: BrokerID? = nil) {
        let before = rules.committedEnd
        let isLed = { (cluster: QuorumCluster) in
            cluster.active.map { $0.id != absent } ?? false
        }
        guard run(milliseconds: 12_000, until: isLed) else {
            return rules.fail("no leader after all faults ended: \(summary)")
        }
        propose()
        let isDone = { (cluster: QuorumCluster) in
            cluster.rules.committedEnd > before
                && cluster.nodes.values.allSatisfy {
                    $0.id == absent || $0.machine?.highWatermark == cluster.rules.committedEnd
                }
        }
        if run(milliseconds: 2000, until: isDone) { return }
        // Where a snapshot is damaged, somebody has to take the next one.
        for id in ids { takeSnapshot(on: id, trimming: true) }
        if !run(milliseconds: 10_000, until: isDone) {
            rules.fail("committed \(rules.committedEnd), but \(summary)")
        }
    }

    /// Every node in a few words.
    private var summary: String {
        ids.map { id in
            guard let node = nodes[id], let machine = node.machine else { return "\(id) is down" }
            let voters = machine.voters.replicas.map { "\($0.id)/\($0.directoryID.high)" }
            return "\(id)/\(node.replica.directoryID.high) is \(machine.role.name) in epoch "
                + "\(machine.epoch), last \(machine.log.lastEpoch), end \(machine.log.end), committed "
                + "\(machine.highWatermark ?? Offset.none), voters \(voters.joined(separator: " "))"
        }.joined(separator: "; ")
    }
}
