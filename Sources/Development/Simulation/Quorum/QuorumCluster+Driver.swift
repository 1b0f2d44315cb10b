internal import ApusCoordination
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat

/// What a driver does: steps, and their effects in order.
extension QuorumCluster {
    func step(_ id: BrokerID, _ event: QuorumEvent) {
        guard let node = nodes[id], let machine = node.machine else { return }
        if node.waiting != nil {
            nodes[id]?.waiting?.append(event)
            return
        }
        countStep()
        let event = tampering.event(event, machine)
        var effects: [QuorumEffect] = []
        nodes[id]?.machine?.step(event, at: node.time(at: now), into: &effects)
        guard let after = nodes[id]?.machine else { return }
        noteRole(of: id, before: machine, after: after)
        for effect in effects + tampering.addition(after) {
            for reaction in tampering.effect(effect, after) {
                switch reaction {
                case .perform(let effect): perform(effect, on: id, life: node.life)
                case .step(let event):
                    self.after(microseconds: 0) { $0.step(id, life: node.life, event) }
                }
            }
        }
        plan(id)
    }

    /// For what concerns one process, and nobody if that is gone.
    func step(_ id: BrokerID, life: Int, _ event: QuorumEvent) {
        if nodes[id]?.life == life { step(id, event) }
    }

    private func noteRole(of id: BrokerID, before: QuorumMachine, after: QuorumMachine) {
        if case .leader = after.role {
            rules.note(leader: id, of: after.epoch, by: id)
            if before.epoch != after.epoch || before.role.name != "leader" { crashAtMilestone(id) }
        }
        guard trace != nil, before.role.name != after.role.name || before.epoch != after.epoch
        else {
            return
        }
        var line = "\(id) is \(after.role.name) in epoch \(after.epoch)"
        if case .follower(let follower) = after.role { line += " of \(follower.leader.id)" }
        trace?(line)
    }

    private func perform(_ effect: QuorumEffect, on id: BrokerID, life: Int) {
        guard let node = nodes[id], node.life == life, let machine = node.machine else { return }
        switch effect {
        case .persist(let state):
            nodes[id]?.disk.nextElection = state
            finish(on: node) { cluster in
                cluster.nodes[id]?.disk.endPersist()
                cluster.step(id, .electionPersisted)
            }
        case .send(let request, .peer(let peer), let content):
            deliver(content, request, from: node, to: peer.id, at: peer.endpoints)
        case .send(let request, .anyController, let content):
            let others = ids.filter { $0 != id && nodes[$0]?.isController == true }
            if !others.isEmpty {
                let turn = (node.turn + 1) % others.count
                nodes[id]?.turn = turn
                deliver(content, request, from: node, to: others[turn])
            }
        case .answer(let ticket, let answer): reply(answer, to: ticket, from: node)
        case .append, .copy, .truncate, .flush, .storeSnapshot, .installSnapshot:
            write(effect, on: node)
        case .committed(let end):
            agenda.note(UInt64(bitPattern: end.rawValue))
            // A change of voters that this step appends later had no part in the commit.
            let deciding = machine.log.voters.state(below: node.disk.end).voters
            rules.note(committed: end, on: node.disk, voters: disks(of: deciding))
            rules.note(machine.log.voters.state(below: end), below: end, by: node.replica)
            if node.activeEpoch != nil { crashAtMilestone(id) }
        case .leadershipBegan(let epoch): nodes[id]?.activeEpoch = epoch
        case .leadershipEnded: nodes[id]?.activeEpoch = nil
        case .stopped:
            crash(id, losingPower: false)
            if restartsStoppedNodes { after(milliseconds: 50) { $0.start(id) } }
        case .reportViolation(let text): rules.fail("\(id) reports: \(text)")
        case .halt(let reason):
            halts[id] = reason
            rules.fail("\(id) halts: \(reason)")
            crash(id, losingPower: false)
        }
    }

    private func disks(of voters: VoterSet) -> [QuorumDisk] {
        voters.voters.compactMap { voter in
            let disk = nodes[voter.id]?.disk
            guard voter.directoryID == .zero else {
                return disk?.replica == voter.replica ? disk : lostDisks[voter.replica]
            }
            // What a static voter acknowledged with a lost disk counts until it fetches again.
            let lost = lostDisks.values.filter { $0.replica.id == voter.id }
            return (lost + [disk].compactMap(\.self)).max { $0.syncedEnd < $1.syncedEnd }
        }
    }

    /// The worst moments for a crash are those in which something was just promised.
    func crashAtMilestone(_ id: BrokerID) {
        guard happens(crashesAtMilestones) else { return }
        after(microseconds: random.below(2000)) { cluster in
            cluster.crash(id, losingPower: true)
            cluster.after(milliseconds: cluster.random.below(30)) { $0.start(id) }
        }
    }

    func happens(_ ofThousand: Int) -> Bool {
        ofThousand > 0 && random.below(1000) < ofThousand
    }
}

// MARK: The disk

extension QuorumCluster {
    /// Delay before the driver writes again what a full disk did not take, in milliseconds.
    private static let fullDiskPause = 100

    /// Calls `body` when what the node writes now is synced, if its process still runs then.
    private func finish(
        on node: QuorumNode, _ body: @escaping @Sendable (QuorumCluster) -> Void
    ) {
        let (id, life) = (node.id, node.life)
        after(microseconds: 100 + random.below(max(1, slowestSync * 1000))) { cluster in
            guard let now = cluster.nodes[id], now.life == life else { return }
            if !now.disk.isFull { return body(cluster) }
            cluster.after(milliseconds: Self.fullDiskPause) { cluster in
                if let now = cluster.nodes[id], now.life == life { cluster.finish(on: now, body) }
            }
        }
    }

    private func write(_ effect: QuorumEffect, on node: QuorumNode) {
        let id = node.id
        switch effect {
        case .append(let batch): append(batch, on: node)
        case .copy(let received):
            if failsWithoutRoom(node) { return }
            for batch in received.batches { nodes[id]?.disk.append(batch) }
        case .truncate(let end):
            trace?("\(id) cuts its log at \(end)")
            let cut = nodes[id]?.disk.truncate(to: end) ?? []
            rules.note(cut: cut, from: node.replica)
        case .flush(let flush):
            nodes[id]?.disk.beginFlush(flush)
            finish(on: node) { cluster in
                cluster.nodes[id]?.disk.endFlush(flush)
                cluster.step(id, .flushed(flush))
            }
        case .storeSnapshot(_, let position, let bytes):
            nodes[id]?.disk.store(bytes, at: Int(position))
        case .installSnapshot(let snapshot): install(snapshot, on: node)
        default: break
        }
    }

    private func append(_ batch: LogBatch, on node: QuorumNode) {
        if failsWithoutRoom(node) { return }
        var (controls, count, value) = ([ControlRecord](), Int32(0), UInt64(0))
        switch batch.content {
        case .controls(let records):
            (controls, count) = (records, Int32(records.count))
            value = UInt64(batch.timestamp?.rawValue ?? 0)
        case .proposal(let proposal):
            (count, value) = (proposal.recordCount, proposal.content.load(at: 0, as: UInt64.self))
        }
        nodes[node.id]?.disk.append(
            StoredBatch(
                baseOffset: batch.baseOffset, end: batch.baseOffset.advanced(by: Int64(count)),
                epoch: batch.epoch, controls: controls, value: value))
    }

    /// The machine counts on these records, so a process that finds no room for them ends.
    private func failsWithoutRoom(_ node: QuorumNode) -> Bool {
        guard node.disk.isFull else { return false }
        trace?("\(node.id) has no room for its log")
        crash(node.id, losingPower: false)
        after(milliseconds: 1000) { if $0.restartsStoppedNodes { $0.start(node.id) } }
        return true
    }

    private func install(_ id: SnapshotID, on node: QuorumNode) {
        guard !node.disk.isFull, node.disk.isPartialSnapshotGood else {
            trace?("\(node.id) cannot use snapshot \(id)")
            return after(microseconds: 100) {
                $0.step(node.id, life: node.life, .snapshotRefused)
            }
        }
        trace?("\(node.id) installs snapshot \(id)")
        guard let source = snapshots[id], node.disk.partialSnapshot == Int(source.stored.size),
            rules.epoch(before: id.endOffset) == id.epoch
        else { return rules.fail("\(node.id) installs snapshot \(id), which nobody has") }
        finish(on: node) { cluster in
            cluster.nodes[node.id]?.disk.install(source)
            cluster.step(
                node.id, .snapshotInstalled(source.stored, controls: source.controls))
        }
    }
}
