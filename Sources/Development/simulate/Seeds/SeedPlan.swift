internal import ApusArguments

/// Which seeds are to be run, and how they are shared out to processes: what the commands that run
/// seeds have in common.
struct SeedPlan {
    /// What a worker does at a seed in place of running it, for the supervisor's own test.
    enum Mishap {
        case trap
        case hang
    }

    /// Seeds in a range: more than anyone can wait for, and few enough to be counted.
    private static let longestRange: UInt64 = 1_000_000_000

    var seeds: ClosedRange<UInt64> = 1...100
    /// The part of them that this process runs as a worker.
    private(set) var slice: ClosedRange<UInt64>?
    /// Seconds of wall time after which a seed is taken for one that never ends; 0 for none. A seed
    /// takes a sixth of a second, a few seconds in a debug build on a busy machine.
    private(set) var limit: UInt32 = 120
    private(set) var mishaps: [UInt64: Mishap] = [:]

    /// Takes an option with its value, and throws if it is none of these.
    mutating func take(
        _ argument: ArgumentReader.Argument, _ reader: inout ArgumentReader
    ) throws(UsageError) {
        switch argument {
        case .option("--seeds"): seeds = try Self.range(&reader)
        case .option("--worker"): slice = try Self.range(&reader)
        case .option("--limit"): limit = try reader.number()
        case .option("--trap-at"): mishaps[try reader.number()] = .trap
        case .option("--hang-at"): mishaps[try reader.number()] = .hang
        default: throw reader.unknown
        }
    }

    private static func range(
        _ reader: inout ArgumentReader
    ) throws(UsageError) -> ClosedRange<UInt64> {
        try reader.value(expecting: "a range like 1..1000, of at most \(longestRange) seeds,") {
            text in
            let ends = text.split(separator: "..").map { UInt64($0) }
            guard ends.count == 2, let first = ends[0], let last = ends[1], first <= last,
                last - first < longestRange
            else { return nil }
            return first...last
        }
    }
}
