internal import ApusPrimitives

/// What happens after the script's last step, when nothing goes wrong any more.
extension JobSeed {
    func finish() throws(Violation) {
        ledger.failsOnce = false
        try startNodes()
        // Windows may also be closed by a run that has a backlog.
        if script.ending != .closing || instances[0].runs.begun > 0 && random.chance(2) {
            try awaitResults()
        }
        switch script.ending {
        case .open: break
        case .closing: try closeWindows()
        case .quiet: try passQuietTime()
        }
        try awaitTrimming()
        try stopInstances()
        if ledger.refusal != nil {
            try reset()
            return try finish()
        }
        try writer.audit()
        if ledger.settle() { milestones[.continuedAfterRestore] = 1 }
        try scene.requireLegal()
    }

    var diagnosis: String {
        ([ledger.shortfall] + instances.map(\.status)).joined(separator: "\n")
    }

    /// Returns when the job has committed all that the ledger expects, or has refused to go on.
    private func awaitResults() throws(Violation) {
        let checksLastRun = instances[0].settings.stopsAtEnd && instances.count == 1
        if checksLastRun {
            try awaitOpenTransactions()
            try runToEnd()
        } else {
            try startInstances(all: true)
        }
        try scene.within(Self.healing, "the job commits all results; \(diagnosis)") {
            ledger.isComplete || ledger.refusal != nil
        }
    }

    /// A partition's end is its last stable offset, which an open transaction holds back.
    func awaitOpenTransactions() throws(Violation) {
        guard let cluster = site as? ClusterSite else { return }
        if !cluster.busyIDs.isEmpty {
            milestones[.waitsForOpenTransactions] = 1
            try scene.within(Self.healing, "the input's transactions end") {
                cluster.busyIDs.isEmpty
            }
        }
        // The markers are written after the response to a commit or an abort.
        try writer.awaitStableEnds(of: script.plan.topics.map(\.name))
    }

    /// Stops the first instance after a whole run, which has to have committed everything.
    private func runToEnd() throws(Violation) {
        let runsBefore = instances[0].runs.begun
        if instances[0].process == nil { start(instances[0]) }
        try scene.within(Self.healing, "the job reaches the end; \(diagnosis)") {
            instances[0].runs.ended > runsBefore || ledger.refusal != nil
        }
        try instances[0].stop()
    }

    private func awaitTrimming() throws(Violation) {
        // A run with a stop point leaves the last parcels of its steps, which have no records.
        if instances[0].settings.stopsAtEnd { return }
        try writer.awaitTrimming(of: script.plan.stepTopics(in: instances[0].version))
    }

    private func closeWindows() throws(Violation) {
        try stopInstances()
        try awaitOpenTransactions()
        scene.trace?(.info, "the instances get closesWindowsAtEnd")
        closesWindows = true
        for instance in instances { instance.settings.stopsAtEnd = true }
        ledger.expect(script.finalResults)
        if random.chance(3) {
            for instance in instances { start(instance) }
            try awaitBusyMoment()
            try commit(.kill)
        }
        try awaitResults()
    }

    /// Lets the clock move on by more than `quietAfter`. Idle time costs much on a cluster, so there the
    /// clock jumps between two runs.
    private func passQuietTime() throws(Violation) {
        let time = 2 * JobPlan.quietMilliseconds
        if script.nodes == 0, !script.settings.stopsAtEnd, random.chance(2) {
            // Nothing may come before a partition has been quiet for long enough.
            try scene.pass(milliseconds: JobPlan.quietMilliseconds / 2)
            ledger.expect(script.finalResults)
            try scene.pass(milliseconds: time)
            return try awaitResults()
        }
        // A partition's quiet time begins with its last record, so one instance handles all that is left.
        try stopInstances()
        try awaitDepartures()
        instances[0].settings.stopsAtEnd = true
        try awaitOpenTransactions()
        try runToEnd()
        instances[0].settings.stopsAtEnd = script.settings.stopsAtEnd
        scene.trace?(.info, "the clock jumps by \(time) ms")
        scene.agenda.clock.jump(milliseconds: time)
        ledger.expect(script.finalResults)
        try awaitResults()
    }
}
