internal import ApusArguments

/// What the command line asks of `Benchmarks`. A count that it does not give is nil.
struct BenchmarkOptions {
    private(set) var bench = Workbench()
    /// The names of scenarios, and of families of them.
    private(set) var names: [String] = []
    private(set) var lists = false
    private(set) var writesResults = false
    private(set) var runs: Int?
    private(set) var rounds: Int?
    private(set) var warmRounds: Int?

    init(_ arguments: [String]) throws(UsageError) {
        var reader = ArgumentReader(arguments)
        while !lists, let argument = reader.next() {
            switch argument {
            case .option("--results"): writesResults = true
            case .option("--runs"): runs = try reader.number(from: 1) as Int
            case .option("--rounds"): rounds = try reader.number(from: 1) as Int
            case .option("--warm-rounds"): warmRounds = try reader.number(from: 1) as Int
            case .option("--scale"):
                bench.scale = try reader.value(expecting: "a number above 0") { text in
                    Double(text).flatMap { $0 > 0 ? $0 : nil }
                }
            case .option("--directory"): bench.directory = try reader.text("a path")
            case .option("--brokerd"): bench.brokerPath = try reader.text("a path")
            case .option("--kafka"): bench.kafka = try reader.text("a path")
            case .option, .operand("-"): throw reader.unknown
            case .operand("list"): lists = true
            case .operand(let name): names.append(name)
            }
        }
    }
}
