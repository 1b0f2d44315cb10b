internal import ApusArguments

/// What the command line asks of the fuzzer.
struct FuzzOptions {
    /// For all targets together.
    var seconds = 60
    var seed: UInt64 = 1
    /// What the process of one target may have in memory at its greatest, in MiB.
    var memoryMebibytes = 256
    var targets: [FuzzTarget] = FuzzTarget.all
    /// Run just this input of one target.
    var only: UInt64?
    /// Where a worker notes the number of the input it is at; nil in the process that watches.
    var worker: String?

    init(_ arguments: [String]) throws(UsageError) {
        var names: [String] = []
        var reader = ArgumentReader(arguments)
        while let argument = reader.next() {
            switch argument {
            case .option("--seconds"): seconds = try reader.number(from: 0)
            case .option("--seed"): seed = try reader.number()
            case .option("--memory"): memoryMebibytes = try reader.number(from: 0)
            case .option("--only"): only = try reader.number() as UInt64
            case .option("--worker"): worker = try reader.text("a path")
            case .option: throw reader.unknown
            case .operand(let name): names.append(name)
            }
        }
        if names.isEmpty { return }
        for name in names
        where !FuzzTarget.all.contains(where: { Self.matches(name, $0) }) {
            throw UsageError(reason: "no target \(name)")
        }
        targets = FuzzTarget.all.filter { target in
            names.contains { Self.matches($0, target) }
        }
    }

    private static func matches(_ name: String, _ target: FuzzTarget) -> Bool {
        target.name == name || target.name.hasPrefix(name + "/")
    }
}
