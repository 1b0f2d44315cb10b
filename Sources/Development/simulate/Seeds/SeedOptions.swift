internal import ApusSimulation

/// What the command line asks of the simulated broker, cluster, transactions, share group, client or quorum.
struct SeedOptions {
    let subject: SeedSubject
    private(set) var plan = SeedPlan()
    private(set) var traces = false
    private(set) var isInterleaved = false
    /// Runs each seed again, and requires the same run.
    private(set) var runsTwice = false
    /// By name; see `SeedSubject`.
    private(set) var sabotage: String?

    static let usage =
        "simulate [cluster|balance|transactions|shares|archive|client|quorum] --seeds A..B [--limit SECONDS] | --seed N [--trace]   [--sabotage NAME] [--interleave] [--twice]"

    init(_ arguments: [String], of subject: SeedSubject) throws(InvalidOption) {
        self.subject = subject
        var words = arguments[...]
        while let word = words.popFirst() {
            switch word {
            case "--trace": traces = true
            case "--twice": runsTwice = true
            case "--interleave":
                guard [.cluster, .transactions, .shares].contains(subject) else {
                    throw InvalidOption(
                        description: "--interleave is for cluster, transactions and shares")
                }
                isInterleaved = true
            case "--seed":
                let seed: UInt64 = try OptionValue.number(word, words.popFirst())
                plan.seeds = seed...seed
            case "--sabotage": sabotage = try sabotage(words.popFirst())
            default:
                guard try plan.take(word, &words) else {
                    throw InvalidOption(description: "unknown argument '\(word)'")
                }
            }
        }
    }

    private func sabotage(_ word: String?) throws(InvalidOption) -> String {
        if let word, Sabotage(rawValue: word)?.isCompiledIn == false {
            throw InvalidOption(
                description: "this build lacks \(word); scripts/simulate makes one that has it")
        }
        if let word, subject.sabotages.contains(word) { return word }
        let names = subject.sabotages.joined(separator: ", ")
        throw InvalidOption(description: "--sabotage takes one of \(names)")
    }
}
