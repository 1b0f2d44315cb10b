internal import ApusArguments
internal import ApusDaemon
internal import ApusPrimitives
internal import Glibc

/// Runs this process's command line, and ends the process.
package func runBenchmarks() -> Never {
    let arguments = Array(CommandLine.arguments.dropFirst())
    if arguments.first == Workbench.brokerCommand {
        PosixProcess.exit(NodeProcess.run(.brokerd, arguments: arguments))
    }
    exit(CommandLineTool.run(arguments))
}

/// `Benchmarks`, `Benchmarks list` and `Benchmarks NAME…`.
enum CommandLineTool {
    static let subjects = [
        Subject(
            "Producing and fetching",
            [
                NetworkScenario(), ProduceScenario(), ProduceValidationScenario(),
                DecompressionScenario(), FetchScenario(),
                TLSFetchScenario(), TLSHandshakeScenario(), SmallRequestsScenario(),
            ]),
        Subject("Starting and idling", [StartupScenario(), IdleScenario()]),
        Subject(
            "The storage engine",
            [
                LogAppendScenario(), DurableAppendScenario(), RecoveryScenario(),
                PartitionScaleScenario(),
            ]),
        Subject(
            "The embedded store",
            [RecordsScenario(), ReadScenario(), TailScenario(), KeysScenario()]),
        Subject(
            "EventLog and stream jobs",
            [EventLayerScenario(), WindowedCountScenario(), JoinScenario()]),
        Subject("SQL", [SQLScenario()]),
        Subject("Metadata and balancing", [MetadataScaleScenario(), BalancePlanScenario()]),
        Subject(
            "Growth",
            [
                ConnectionGrowthScenario(), PartitionGrowthScenario(), QuietPartitionsScenario(),
                ConnectionBurstScenario(), TopicGrowthScenario(), ReturningNodeScenario(),
                CoresScenario(), OldDataScenario(),
                BurstScenario(),
            ]),
        Subject(
            "Groups",
            [
                GroupLoadScenario(), GroupSettleScenario(), GroupHeartbeatScenario(),
                GroupConsumeScenario(), ShareScenario(),
            ]),
        Subject("Transactions", [TransactionsScenario(), ReplicatedTransactionsScenario()]),
        Subject(
            "Replication",
            [
                ReplicationScenario.latency, BulkReplicationScenario(),
                ReplicationScenario.idle, SequentialReplicationScenario(),
                DurableReplicationScenario(), SyncedReplicationScenario(), SlowDiskScenario(),
            ]),
        Subject(
            "Between zones", [ZoneLatencyScenario(), ZoneRateScenario(), ZoneCatchUpScenario()]),
        Subject("Crashes and failover", [CrashStartScenario(), FailoverScenario()]),
        Subject(
            "Instructions and allocations",
            [CostsScenario.alone, CostsScenario.replicated, SharedWritesScenario()]),
    ]
    static let scenarios = subjects.flatMap(\.scenarios)

    /// What a name that stands for several scenarios makes them begin with.
    private static let families = [
        "log": "logcore-", "groups": "groups-", "replication": "replication-",
        "growth": "growth-", "events": "events-", "zones": "zones-",
    ]

    private static let usage = """
        usage: Benchmarks [overview [OPTION…]]
        Prints one table in about a minute: LogCore, one node and three nodes, each beside its limit.
        usage: Benchmarks list | NAME… | OPTION… (every scenario)
        The name `log` stands for all that begin with `logcore-`, so do `events`, `groups`, `growth`, `replication` and `zones`.
          --results         replace \(Results.path) with these figures
          --runs N          run the scenarios N times, for each figure's spread (3 with --results, else 1)
          --rounds N        in a run, repeat each measurement N times; the best counts (3)
          --scale X         multiply the amounts of data by X (1)
          --directory PATH  where files are written while measuring (/tmp)
          --brokerd PATH    the broker to measure (the one built into this executable)
        usage: Benchmarks --kafka FOLDER [--warm-rounds N] [OPTION…]
        Compares with the Apache Kafka in FOLDER. In each of --runs, --rounds count (\(Comparison.usualRounds)), after at most
        --warm-rounds (20) that do not. --results replaces \(Comparison.path).
        With the scenarios zones-latency and zones-rate, --kafka adds Kafka's figures to theirs instead.
        """

    /// Returns the exit status: 0, 1 when a scenario could not be carried out or fails, 2 for a wrong call.
    static func run(_ arguments: [String]) -> CInt {
        if ["serve", KeysScenario.command, MeasuredJob.command, JobLoop.command].contains(
            arguments.first)
        {
            do throws(BenchmarkFailed) {
                if arguments.first == "serve" {
                    try LimitServer.run(Array(arguments.dropFirst()))
                } else if arguments.first == MeasuredJob.command {
                    try MeasuredJob.run(Array(arguments.dropFirst()))
                } else if arguments.first == JobLoop.command {
                    try JobLoop.run(Array(arguments.dropFirst()))
                } else {
                    try KeysScenario.runStore(Array(arguments.dropFirst()))
                }
                return 0
            } catch { return complain("\(error)", status: 1) }
        }
        if arguments == ["--help"] || arguments == ["-h"] {
            print(usage)
            return 0
        }
        #if DEBUG
        PosixProcess.write(
            "This build is not optimised. For figures, run 'swift run -c release Benchmarks'.\n",
            to: .error)
        #endif
        do throws(UsageError) {
            let options = try BenchmarkOptions(arguments)
            if arguments.isEmpty || options.names.contains(Overview.name) {
                return try showOverview(options)
            }
            return run(options, arguments)
        } catch { return complain("\(error.reason)\n\(usage)", status: 2) }
    }

    private static func showOverview(_ options: BenchmarkOptions) throws(UsageError) -> CInt {
        guard options.names.count <= 1, !options.lists, !options.writesResults, options.runs == nil,
            options.warmRounds == nil, options.bench.kafka == nil
        else {
            throw UsageError(
                reason: "\(Overview.name) takes only --rounds, --scale, --directory and --brokerd")
        }
        do throws(BenchmarkFailed) {
            print(try Overview(bench: options.bench, rounds: options.rounds).run())
            return 0
        } catch { return complain("\(error)", status: 1) }
    }

    private static func run(_ options: BenchmarkOptions, _ arguments: [String]) -> CInt {
        if options.lists {
            for scenario in scenarios { print("\(scenario.name): \(scenario.summary)") }
            return 0
        }
        var names = options.names.flatMap { name in
            families[name].map { family in scenarios.map(\.name).filter { $0.hasPrefix(family) } }
                ?? [name]
        }
        let (runs, writesResults) = (options.runs, options.writesResults)
        var bench = options.bench
        bench.rounds = options.rounds ?? bench.rounds
        let isOfZones = names.contains(where: ["zones-latency", "zones-rate"].contains)
        if let kafka = bench.kafka, !isOfZones || writesResults || options.warmRounds != nil {
            guard names.isEmpty else { return complain(usage, status: 2) }
            bench.rounds = options.rounds ?? Comparison.usualRounds
            var comparison = Comparison(
                bench: bench, kafka: kafka, runs: runs ?? (writesResults ? 3 : 1))
            if let warmRounds = options.warmRounds { comparison.mostWarmRounds = warmRounds }
            // Where Kafka lies is of no use to a reader.
            let shown = arguments.map { $0 == kafka ? "KAFKA" : $0 }.joined(separator: " ")
            return compare(comparison, command: "scripts/bench " + shown, writes: writesResults)
        }
        if names.isEmpty { names = scenarios.map(\.name) }
        let command = "scripts/bench " + arguments.joined(separator: " ")
        // A whole run comes between two samples of a figure, so a spread includes slow drift.
        // Valgrind's counts do not drift, and take longest.
        let timed = names.filter { !$0.hasSuffix("costs") }
        let schedule =
            names + repeatElement(timed, count: (runs ?? (writesResults ? 3 : 1)) - 1).joined()
        return measure(schedule, bench, command: writesResults ? command : nil)
    }

    private static func compare(_ comparison: Comparison, command: String, writes: Bool) -> CInt {
        do throws(BenchmarkFailed) {
            let report = try comparison.run(command: command)
            print(report)
            if writes { try writeFile(Comparison.path, report) }
            return 0
        } catch { return complain("\(error)", status: 1) }
    }

    private static func measure(_ names: [String], _ bench: Workbench, command: String?) -> CInt {
        var results = Results()
        var status: CInt = 0
        for name in names {
            guard let scenario = scenarios.first(where: { $0.name == name }) else {
                return complain("no scenario '\(name)'; see Benchmarks list", status: 2)
            }
            print(name)
            do throws(BenchmarkFailed) {
                let figures = try scenario.run(bench)
                for figure in figures { print(Results.line(figure)) }
                results.add(figures, of: name)
                if figures.contains(where: \.isOverThreshold) {
                    status = complain("\(name): over a threshold", status: 1)
                }
            } catch {
                results.failed.insert(name)
                status = complain("\(name): \(error)", status: 1)
            }
        }
        guard let command else { return status }
        do throws(BenchmarkFailed) {
            try results.write(subjects, command: command)
            return status
        } catch { return complain("\(error)", status: 1) }
    }

    private static func complain(_ text: String, status: CInt) -> CInt {
        StandardErrorLog(minimum: .debug).write(.error, text)
        return status
    }
}
