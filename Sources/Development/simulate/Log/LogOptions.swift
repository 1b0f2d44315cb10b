internal import ApusArguments

/// What the command line asks of `simulate log`.
struct LogOptions {
    enum Job {
        /// Random scenes, as `plan` says.
        case seeds
        /// Every moment of a schedule, or of all of them.
        case schedules(String?)
        /// One moment of a schedule.
        case cut(String, change: Int)
        /// Logs beside a plain model of them, for so many seconds from a seed on; one round of it
        /// without a time.
        case model(seed: UInt64, seconds: Int64?)
        case list
    }

    private(set) var task = Job.schedules(nil)
    private(set) var plan = SeedPlan()
    private(set) var traces = false
    /// The most choices of what survives that a schedule tries at one cut.
    private(set) var endLimit = Int.max

    static let usage = """
        simulate log --seeds A..B [--limit SECONDS] | --seed N [--trace]
               simulate log --schedules | --schedule NAME [--ends N] [--cut K [--trace]] | --list
               simulate log --model [--minutes M | --seconds S] [--seed N]
        """

    init(_ arguments: [String]) throws(UsageError) {
        var reader = ArgumentReader(arguments)
        var seed: UInt64?
        var schedule: String?
        var cut: Int?
        var isModel = false
        var seconds: Int64?
        while let argument = reader.next() {
            switch argument {
            case .option("--trace"): traces = true
            case .option("--list"): task = .list
            case .option("--schedules"): task = .schedules(nil)
            case .option("--seed"): seed = try reader.number() as UInt64
            case .option("--schedule"): schedule = reader.value()
            case .option("--model"): isModel = true
            case .option("--minutes"): seconds = 60 * Int64(try reader.number(from: Int32(1)))
            case .option("--seconds"): seconds = Int64(try reader.number(from: Int32(1)))
            case .option("--ends"): endLimit = try reader.number(from: 1)
            case .option("--cut"): cut = try reader.number() as Int
            default:
                try plan.take(argument, &reader)
                task = .seeds
            }
        }
        if isModel {
            // A seed alone repeats one round.
            task = .model(seed: seed ?? 1, seconds: seconds ?? (seed == nil ? 10 : nil))
        } else if let seed {
            plan.seeds = seed...seed
            task = .seeds
        } else if let schedule {
            task = cut.map { .cut(schedule, change: $0) } ?? .schedules(schedule)
        }
    }
}
