internal import ApusSimulation

/// What is run by seeds, as the command line names it.
enum SeedSubject: String {
    /// Not named: what follows the program's name are options.
    case broker = ""
    case cluster
    case balance
    case transactions
    case shares
    case archive
    case client
    case jobs
    case state
    case standby
    case quorum

    /// Before the options, in the command that repeats a seed.
    var command: String { self == .broker ? "simulate" : "simulate \(rawValue)" }

    /// Ways to break it on purpose.
    var sabotages: [String] {
        switch self {
        case .broker, .cluster, .balance, .transactions, .shares, .archive, .client, .jobs, .state,
            .standby:
            Sabotage.allCases.map(\.rawValue)
        case .quorum: QuorumSabotage.allCases.map(\.rawValue)
        }
    }

    /// Runs one seed, and returns the outcome of each of its runs.
    ///
    /// - Parameter sabotage: one of `sabotages`.
    func run(
        _ seed: UInt64, sabotage: String, isInterleaved: Bool, trace: (@Sendable (String) -> Void)?
    ) throws(Violation) -> [BrokerSeed.Outcome] {
        switch self {
        case .broker:
            let sabotage = Sabotage(rawValue: sabotage) ?? .none
            return [
                try BrokerSeed(seed: seed, sabotage: sabotage, trace: trace).run(),
                try BusySeed(seed: seed, sabotage: sabotage, trace: trace).run(),
            ]
        case .cluster, .balance:
            let sabotage = Sabotage(rawValue: sabotage) ?? .none
            return [
                try ClusterSeed(
                    seed: seed, sabotage: sabotage, isInterleaved: isInterleaved,
                    isBalanced: self == .balance, trace: trace
                ).run()
            ]
        case .transactions:
            let sabotage = Sabotage(rawValue: sabotage) ?? .none
            return [
                try TransactionSeed(
                    seed: seed, sabotage: sabotage, isInterleaved: isInterleaved, trace: trace
                ).run()
            ]
        case .shares:
            let sabotage = Sabotage(rawValue: sabotage) ?? .none
            return [
                try ShareSeed(
                    seed: seed, sabotage: sabotage, isInterleaved: isInterleaved, trace: trace
                ).run()
            ]
        case .archive:
            let sabotage = Sabotage(rawValue: sabotage) ?? .none
            return [try ArchiveSeed(seed: seed, sabotage: sabotage, trace: trace).run()]
        case .client:
            let sabotage = Sabotage(rawValue: sabotage) ?? .none
            return [try ClientSeed(seed: seed, sabotage: sabotage, trace: trace).run()]
        case .jobs:
            let run = try JobSeed(
                seed: seed, sabotage: Sabotage(rawValue: sabotage) ?? .none, trace: trace)
            var outcome = try run.run()
            outcome.milestones = run.milestones
            return [outcome]
        case .state:
            let sabotage = Sabotage(rawValue: sabotage) ?? .none
            return [try StateSeed(seed: seed, sabotage: sabotage, trace: trace).run()]
        case .standby:
            let sabotage = Sabotage(rawValue: sabotage) ?? .none
            return [try StandbySeed(seed: seed, sabotage: sabotage, trace: trace).run()]
        case .quorum:
            let sabotage = QuorumSabotage(rawValue: sabotage) ?? .none
            return [try QuorumSeed(seed: seed, sabotage: sabotage, trace: trace).run()]
        }
    }
}
