/// Something that goes wrong in a run.
protocol PlannedFault: CaseIterable {
    /// How often it comes, beside others.
    var usualWeight: Int { get }
}

/// What goes wrong in a run, and how often: the seed's character.
struct FaultPlan<Fault: PlannedFault> {
    /// Milliseconds from one fault to the next.
    let pace: ClosedRange<Int64>
    /// How long things go wrong, in milliseconds.
    let duration: Int64
    private let weights: [(fault: Fault, weight: Int)]

    init(pace: ClosedRange<Int64>, duration: Int64, _ random: inout SeededRandom) {
        self.pace = pace
        self.duration = duration
        var weights: [(Fault, Int)] = []
        for fault in Fault.allCases {
            // Each seed goes without some faults, so that others get room.
            weights.append((fault, random.chance(3) ? 0 : fault.usualWeight))
        }
        self.weights = weights
    }

    func next(_ random: inout SeededRandom) -> Fault? {
        let total = weights.reduce(0) { $0 + $1.weight }
        if total == 0 { return nil }
        var place = random.below(total)
        for (fault, weight) in weights {
            if place < weight { return fault }
            place -= weight
        }
        return nil
    }
}
