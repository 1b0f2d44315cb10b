internal import ApusSimulation
internal import Glibc

/// What came of the seeds so far. Failures are told as they come.
struct SeedTally {
    /// Failures beyond it are counted and not told.
    private static let toldFailures = 10

    /// The command that repeats a seed.
    let command: (UInt64) -> String
    private(set) var seeds = 0
    private(set) var failures = 0
    private(set) var simulatedMilliseconds: Int64 = 0
    private(set) var batches = 0
    private var excuses: [Excuse: (use: Excuse.Use, seeds: Int, highest: Int)] = [:]
    private var milestones: [Milestone: (count: Int, seeds: Int)] = [:]

    init(command: @escaping (UInt64) -> String) { self.command = command }

    mutating func add(_ seed: UInt64, _ result: SeedResult) {
        seeds += 1
        switch result {
        case .passed(let milliseconds, let batches, let applied, let reached):
            simulatedMilliseconds += milliseconds
            self.batches += batches
            for (excuse, use) in applied {
                let before = excuses[excuse]
                let highest = max(before?.highest ?? 0, use.count)
                excuses[excuse] = (
                    before?.use.merging(use) ?? use, (before?.seeds ?? 0) + 1, highest
                )
            }
            for (milestone, count) in reached {
                let before = milestones[milestone] ?? (0, 0)
                milestones[milestone] = (before.count + count, before.seeds + 1)
            }
        case .failed(let text):
            failures += 1
            if failures > Self.toldFailures { return }
            print("\(command(seed))\n\(SeedResult.indented(text))")
            // Whoever reads a pipe sees it now, not when the buffer is full.
            fflush(nil)
        }
    }

    /// One line for each milestone that a seed has reached and passed.
    var milestoneLines: [String] {
        Milestone.allCases.compactMap { milestone in
            milestones[milestone].map {
                "reached \($0.count) in \($0.seeds) of \(seeds) seeds: \(milestone.label)"
            }
        }
    }

    /// One line for each excuse that applied in a seed that passed.
    var excuseLines: [String] {
        Excuse.allCases.compactMap { excuse in
            excuses[excuse].map {
                "excused \($0.use.count) in \($0.seeds) of \(seeds) seeds, at most \($0.highest) in one, "
                    + "nearest to its ceiling \($0.use.peak) of \($0.use.ceiling): "
                    + "\(excuse) (\(excuse.origin.rawValue)): \(excuse.explanation)"
            }
        }
    }
}
