internal import ApusEvents
internal import ApusPrimitives
internal import LogCore

/// Backups, the script's `JobRestore`, and the remedy after a refusal.
extension JobSeed {
    private var allTopics: [String] {
        script.plan.topics.map(\.name) + script.plan.ownTopics
            + JobResult.Topic.allCases.map(\.rawValue)
    }

    func backUp(stoppingJob: Bool) throws(Violation) {
        guard let restore = script.restore else { return }
        try inCalm { () throws(Violation) in
            try awaitOpenTransactions()
            if stoppingJob, random.chance(3) { try commit(.kill) }
            if stoppingJob { try stopJob() }
            let moment = backups.count
            scene.trace?(.info, "backup \(moment)")
            var backup = JobBackup(positions: try writer.positions(of: script.plan.stageNames))
            if restore.disk == moment {
                let states = script.plan.stageNames.map(JobPlan.state)
                let records = try writer.records(of: states)
                backup.emptyStates = states.filter { records[$0]?.contains { $0.isEmpty } ?? true }
                backup.disk = (site as? StoreSite)?.content ?? scene.nodes[0].content
            }
            backup.topics = try writer.records(
                of: allTopics.filter { restore.topics[$0] == moment })
            backups.append(backup)
        }
    }

    func restore() throws(Violation) {
        guard let restore = script.restore else { return }
        try backUp(stoppingJob: true)
        try inCalm { () throws(Violation) in
            try writer.audit()
            scene.trace?(.info, "restores \(restore)")
            scene.judge.take(.destroyedCopies)
            replaceOperator()
            if let disk = restore.disk.flatMap({ backups[$0].disk }) { try putBack(disk) }
            for topic in allTopics {
                guard let moment = restore.topics[topic] else { continue }
                try writer.replace(topic, with: backups[moment].topics[topic])
            }
            for stage in script.plan.stageNames { try putBackPositions(of: stage, restore) }
            ledger.didRestore(
                outputs: try writer.outputs(), expecting: script.results, try outcome(of: restore))
            writer.observe()
        }
    }

    private func outcome(of restore: JobRestore) throws(Violation) -> JobLedger.Restored {
        let (plan, steps) = (script.plan, script.steps)
        let states = plan.stageNames.map(JobPlan.state)
        var restored = JobLedger.Restored()
        restored.mayDiverge = restore.mayDiverge(plan, steps, isOnBroker: script.nodes > 0)
        restored.mayMixSteps = states.count > 1 && restore.isMixed(plan, steps)
        restored.hasEqualRecords = restore.hasEqualRecords(steps)
        restored.hasTornState = states.contains { topic in
            restore.topics[topic].map { backups[$0].isTorn(topic) } == true
        }
        restored.hasEmptyState = states.contains { topic in
            if let moment = restore.topics[topic] {
                return (backups[moment].topics[topic] ?? []).joined().isEmpty
            }
            // A disk that goes back as a whole has the positions of its states.
            if case .left = restore.positions { return false }
            return restore.disk.map { backups[$0].emptyStates.contains(topic) } == true
        }
        guard restored.hasEmptyState else { return restored }
        let records = try writer.records(of: states)
        let positions = try writer.positions(of: plan.stageNames)
        let blank = plan.stageNames.filter { stage in
            (records[JobPlan.state(of: stage)] ?? []).joined().isEmpty
                && (positions[stage] ?? [:]).values.allSatisfy { $0.offset == 0 }
        }
        // A step may have been added, but it cannot have run before the job itself.
        restored.looksNew =
            blank.contains(JobPlan.name) ? blank.count == states.count : !blank.isEmpty
        return restored
    }

    /// Does what the job's refusal has asked for.
    func reset() throws(Violation) {
        try inCalm { () throws(Violation) in
            try stopJob()
            try writer.audit()
            scene.trace?(.info, "resets the job, because \(ledger.refusal ?? "")")
            let job = GeneratedJob(plan: script.plan, version: instances[0].version, ledger: ledger)
                .make()
            try writer.perform("the job is reset") { try await $0.reset(job) }
            ledger.didReset()
            writer.observe()
        }
        milestones[.resetsAfterRestore] = 1
    }

    /// An operator's requests are not retried, so the nodes are up meanwhile, and the network is sound.
    private func inCalm(_ body: () throws(Violation) -> Void) throws(Violation) {
        let weather = scene.fabric.weather
        try startNodes()
        try body()
        scene.fabric.weather = weather
    }

    private func stopJob() throws(Violation) {
        try stopInstances()
        try awaitDepartures()
    }

    /// Waits until the cluster has given up on the members and transactions of instances that have stopped.
    func awaitDepartures() throws(Violation) {
        guard let cluster = site as? ClusterSite else { return }
        for group in script.plan.stageNames {
            try writer.perform("\(group) has no members") { [process = writer.process] _ in
                try await cluster.awaitEmptyGroup(group, in: process)
            }
        }
        try writer.awaitStableEnds(of: allTopics)
    }

    private func putBack(_ disk: DiskState) throws(Violation) {
        if let store = site as? StoreSite {
            return try store.recover(from: disk.after(.processDeath), seed: random.next())
        }
        scene.replaceDisks(with: [disk.after(.everything)])
        try startNodes()
        try awaitDepartures()
    }

    private func putBackPositions(of stage: String, _ restore: JobRestore) throws(Violation) {
        var positions: [Place: JobPosition] = [:]
        switch restore.positions {
        case .left: return
        case .lost: break
        case .restored(let wanted):
            for (moment, backup) in backups.enumerated() {
                for (place, var position) in backup.positions[stage] ?? [:]
                where moment == min(wanted, restore.moment(of: place.topic)) {
                    if let source = restore.topics[place.topic] {
                        let records = backups[source].topics[place.topic]?[place.partition] ?? []
                        position.offset = Int64(records.count { $0.offset < position.offset })
                    }
                    positions[place] = position
                }
            }
        }
        try writer.setPositions(of: stage, to: positions)
    }
}
