internal import ApusSimulation

/// Runs what is simulated by seeds. A failure's first line is the command that repeats it.
struct SeedCommand {
    let options: SeedOptions

    /// Returns whether nothing failed.
    func run() -> Bool {
        SeedRun(plan: options.plan, isTraced: options.traces, command: command)
            .run(run, report: report)
    }

    private func run(_ seed: UInt64) -> SeedResult {
        var trace: (@Sendable (String) -> Void)?
        if options.traces { trace = { line in print(line) } }
        func runOnce() throws(Violation) -> [BrokerSeed.Outcome] {
            try options.subject.run(
                seed, sabotage: options.sabotage ?? "none", isInterleaved: options.isInterleaved,
                trace: trace)
        }
        do throws(Violation) {
            let runs = try runOnce()
            if options.runsTwice, try runOnce().map(\.fingerprint) != runs.map(\.fingerprint) {
                return .failed("two runs of this seed differ")
            }
            return .passed(
                milliseconds: runs.reduce(0) { $0 + $1.simulatedMilliseconds },
                batches: runs[0].batches,
                excuses: runs.reduce([:]) { all, run in all.merging(run.uses) { $0.merging($1) } },
                milestones: runs[0].milestones)
        } catch {
            return .failed(error.description)
        }
    }

    private func command(_ seed: UInt64) -> String {
        "\(options.subject.command) --seed \(seed)"
            + (options.sabotage.map { " --sabotage \($0)" } ?? "")
            + (options.isInterleaved ? " --interleave" : "")
            + (options.runsTwice ? " --twice" : "")
    }

    private func report(_ tally: SeedTally, milliseconds: Int64) {
        for line in tally.milestoneLines + tally.excuseLines { print(line) }
        let verdict = tally.failures == 0 ? "all legal" : "\(tally.failures) failed"
        print(
            "\(tally.seeds) seeds in \(milliseconds) ms, "
                + "\(Int64(tally.seeds) * 1000 / milliseconds) a second; "
                + "\(tally.simulatedMilliseconds / milliseconds) simulated seconds a second, "
                + "\(tally.batches) batches: \(verdict)")
    }
}
