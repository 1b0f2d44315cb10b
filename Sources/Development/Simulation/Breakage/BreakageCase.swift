/// One case of the enumeration.
package struct BreakageCase: Sendable, CustomStringConvertible {
    /// Faults that come alone, at once and completely.
    static let plainFamilies: [any Breakage.Type] = [
        FileBreakage.self, LinkBreakage.self, ProcessBreakage.self,
    ]
    static let untidyFamilies: [any Breakage.Type] = [
        SlowBreakage.self, RunningFileBreakage.self, DeletedTopicBreakage.self, GapsBreakage.self,
        PowerBreakage.self, Staggered.self, Intermittent.self, BesideStoppedNode.self,
        DuringBulkWork.self, NearlyFull.self, Synced.self, LargeBatchBreakage.self,
        NarrowBreakage.self, ForgottenBreakage.self, HungSegmentBreakage.self, ReadNearby.self,
        StuckLinkBreakage.self,
    ]
    static let families = plainFamilies + untidyFamilies

    let target: BreakageTarget
    let breakage: any Breakage

    package var description: String { "\(target): \(breakage.name)" }

    /// Every breakage of every family, for every target.
    ///
    /// - Parameter texts: only the cases whose descriptions contain all of them.
    package static func all(containing texts: [String]) throws(Violation) -> [BreakageCase] {
        // Listing a target's cases takes several runs.
        let named = BreakageTarget.all.filter { target in
            texts.contains { $0.hasPrefix(target.description) }
        }
        var cases: [BreakageCase] = []
        for target in named.isEmpty ? BreakageTarget.all : named { cases += try all(for: target) }
        return cases.filter { one in texts.allSatisfy { one.description.firstRange(of: $0) != nil }
        }
    }

    static func all(
        for target: BreakageTarget, of families: [any Breakage.Type] = families
    ) throws(Violation) -> [BreakageCase] {
        let trial = try BreakageTrial(target)
        var cases: [BreakageCase] = []
        for family in families {
            cases += try family.all(like: trial).map { BreakageCase(target: target, breakage: $0) }
        }
        return cases
    }

    /// Throws the first promise that is not kept.
    ///
    /// - Parameter compares: false saves the run without self-healing.
    package func run(
        compares: Bool = true, trace: (@Sendable (String) -> Void)? = nil
    ) throws(Violation) {
        do throws(Violation) {
            let outcome = try runWithHealing(trace: trace)
            if compares, outcome.excess(over: .harmless) != nil {
                try compare(outcome, trace: trace)
            }
        } catch {
            throw error.during(description)
        }
    }

    private func runWithHealing(
        trace: (@Sendable (String) -> Void)?
    ) throws(Violation) -> BreakageOutcome {
        let trial = try BreakageTrial(target, terms: breakage.terms, trace: trace)
        let loops = trial.clients.loops(on: trial.victim)
        try breakage.inflict(in: trial)
        let judgement = BreakageJudgement(trial)
        var outcome = try judgement.endure()
        outcome.loops = loops
        try breakage.conclude(in: trial)
        if !trial.terms.destroysRecords { try judgement.checkRecovery() }
        return outcome
    }

    private func compare(
        _ outcome: BreakageOutcome, trace: (@Sendable (String) -> Void)?
    ) throws(Violation) {
        trace?("the same without self-healing")
        let unhealed: BreakageOutcome
        do throws(Violation) {
            let trial = try BreakageTrial(target, terms: breakage.terms, heals: false, trace: trace)
            // A producer on a stalled loop waits for its own timeout, so both runs must have the same ones there.
            if target.role == .leader,
                case .loop(_, isOfQuorum: false)? = breakage as? ProcessBreakage
            {
                try trial.clients.move(to: outcome.loops, on: trial.victim)
            }
            try breakage.inflict(in: trial)
            unhealed = try outcome.repeated(in: trial)
        } catch {
            throw error.during("without self-healing")
        }
        if let excess = outcome.excess(over: unhealed) { throw Violation(excess) }
    }
}
