internal import ApusArguments
internal import ApusSimulation

/// What the command line asks of the simulated broker, cluster, transactions, share group, client, job or quorum.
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
        "simulate [cluster|balance|transactions|shares|archive|client|jobs|state|standby|quorum] --seeds A..B [--limit SECONDS] | --seed N [--trace]   [--sabotage NAME] [--interleave] [--twice]"

    init(_ arguments: [String], of subject: SeedSubject) throws(UsageError) {
        self.subject = subject
        var reader = ArgumentReader(arguments)
        while let argument = reader.next() {
            switch argument {
            case .option("--trace"): traces = true
            case .option("--twice"): runsTwice = true
            case .option("--interleave"):
                guard [.cluster, .transactions, .shares].contains(subject) else {
                    throw UsageError(
                        reason: "--interleave is for cluster, transactions and shares")
                }
                isInterleaved = true
            case .option("--seed"):
                let seed: UInt64 = try reader.number()
                plan.seeds = seed...seed
            case .option("--sabotage"): sabotage = try sabotage(reader.value())
            default:
                try plan.take(argument, &reader)
            }
        }
    }

    private func sabotage(_ word: String?) throws(UsageError) -> String {
        if let word, Sabotage(rawValue: word)?.isCompiledIn == false {
            throw UsageError(
                reason: "this build lacks \(word); scripts/simulate makes one that has it")
        }
        if let word, subject.sabotages.contains(word) { return word }
        let names = subject.sabotages.joined(separator: ", ")
        throw UsageError(reason: "--sabotage takes one of \(names)")
    }
}
