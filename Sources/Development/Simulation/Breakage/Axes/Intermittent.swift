internal import ApusPrimitives

/// A breakage comes and goes. It must be one that is inflicted in an instant.
struct Intermittent: Breakage {
    let base: any Breakage
    /// Seconds for which the node is broken, and then well.
    let rhythm: (broken: Int64, well: Int64)

    var name: String {
        "intermittent, \(rhythm.broken) s on and \(rhythm.well) s off, \(base.name)"
    }

    var terms: BreakageTerms {
        base.terms.with {
            ($0.duration, $0.settling) = (BreakageTerms.relapsingDuration, .never)
            // A leader that was replaced keeps its clients until it finds out, although the fault may be over sooner.
            $0.tolerance *= 2
            $0.clearing = BreakageTerms.relapsingClearing
            // The probes of one broker may always come while the link is up, and those of another never.
            $0.mayNameWitness = true
        }
    }

    /// One rhythm is too quick for most timeouts, and the other lets them run out.
    static func all(like trial: BreakageTrial) -> [any Breakage] {
        let processes: [any Breakage] = [
            ProcessBreakage.disk, ProcessBreakage.loop(0, isOfQuorum: false),
            ProcessBreakage.lane(.durability), ProcessBreakage.killed,
        ]
        return (LinkBreakage.withAllNodes(in: trial) + processes).flatMap { base in
            [(3, 1), (8, 4)].map { Self(base: base, rhythm: $0) }
        }
    }

    func inflict(in trial: BreakageTrial) throws(Violation) {
        try base.inflict(in: trial)
        trial.after(milliseconds: 1000 * rhythm.broken) { $0.relieveVictim() }
        trial.after(milliseconds: 1000 * (rhythm.broken + rhythm.well), inflict)
    }
}
