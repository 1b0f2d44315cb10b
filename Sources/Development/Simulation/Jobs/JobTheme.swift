/// What a seed is about, besides faults. Few random jobs reach these cases, so a script searches for one.
enum JobTheme {
    case plain
    case restore
    /// Windows or a join finish because other records of their partition move on.
    case rareRecords
    /// The clock finishes what is open.
    case quiet(inStep: Bool)
    /// A last run has `closesWindowsAtEnd`.
    case closing(inStep: Bool)

    init(_ random: inout SeededRandom) {
        self =
            switch random.below(16) {
            case 0..<5: .plain
            case 5..<11: .restore
            case 11: .rareRecords
            case 12, 13: .quiet(inStep: random.chance(2))
            default: .closing(inStep: random.chance(2))
            }
    }

    var isPlain: Bool { if case .plain = self { true } else { false } }
    var isRestore: Bool { if case .restore = self { true } else { false } }
    var isClosing: Bool { if case .closing = self { true } else { false } }

    var hasQuietAfter: Bool {
        switch self {
        case .rareRecords, .quiet: true
        case .plain, .restore, .closing: false
        }
    }

    /// Whether the ending has to make a step forward records.
    var needsStep: Bool {
        switch self {
        case .quiet(let inStep), .closing(let inStep): inStep
        case .plain, .restore, .rareRecords: false
        }
    }

    func suits(_ plan: JobPlan) -> Bool {
        if needsStep, !plan.forwardsByTime { return false }
        switch self {
        case .plain, .rareRecords, .closing: return true
        case .restore: return !plan.isStateless
        case .quiet: return ending(of: plan) == .quiet
        }
    }

    func ending(of plan: JobPlan) -> JobModel.Ending {
        if isClosing { return .closing }
        // By the clock, a step and its reader move on in no promised order.
        let isOrdered = !plan.forwardsByTime || plan.stages.count(where: \.usesTime) == 1
        return hasQuietAfter && isOrdered ? .quiet : .open
    }
}
