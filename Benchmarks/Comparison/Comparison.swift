internal import ApusPrimitives
internal import Glibc

/// Apus beside an installation of Apache Kafka: three nodes each on this machine, each with its own defaults.
///
/// Both clusters run throughout, and take turns at a round of `Workloads`. Rounds count only once they
/// agree with each other, because Kafka's JVM compiles its code while it runs.
struct Comparison {
    static let path = "Benchmarks/KAFKA.md"
    /// Rounds that count in each run, unless the command says otherwise.
    static let usualRounds = 3
    /// Warming ends when the last so many rounds are on average no more than `improvement` better than as many before them.
    private static let (steadyRounds, improvement) = (2, 0.05)

    let bench: Workbench
    /// Has `bin/kafka-storage.sh` and `bin/kafka-server-start.sh`.
    let kafka: String
    /// Each has new clusters.
    let runs: Int
    /// Warming ends here at the latest, and the report says so.
    var mostWarmRounds = 20

    /// One system's rounds in one part of a run.
    private struct Side {
        let name: String
        let start: [Measurement]
        var rounds: [[Measurement]] = []
        /// For each round of warming, the geometric mean of its costs, as a logarithm.
        var warming: [Double] = []

        var isWarm: Bool {
            let last = warming.suffix(2 * steadyRounds)
            let gain =
                last.prefix(steadyRounds).reduce(0, +) - last.suffix(steadyRounds).reduce(0, +)
            return last.count == 2 * steadyRounds
                && gain / Double(steadyRounds) <= log(1 + improvement)
        }
    }

    /// Returns the report, as Markdown.
    func run(command: String) throws(BenchmarkFailed) -> String {
        let all = try (1...runs).map { (number) throws(BenchmarkFailed) in
            progress("run \(number) of \(runs)")
            return try runOnce()
        }
        let sides = all[0].indices.map { side in all.map { $0[side] } }
        return report(sides, client: try RdKafka.version(), command: command)
    }

    /// Kafka's side and that of Apus, and then both again with quiet partitions.
    private func runOnce() throws(BenchmarkFailed) -> [Side] {
        let shared = { (_: Int) in Workloads.settings }
        let synced = { (_: Int) in Workloads.settings + [Workbench.synced] }
        var began = monotonicSeconds()
        return try bench.withKafka(installedIn: kafka, settings: shared) {
            (theirs) throws(BenchmarkFailed) in
            let first = try side("Kafka", on: theirs, startedAt: began)
            began = monotonicSeconds()
            return try bench.withThreeNodes(settings: synced) {
                (ours) throws(BenchmarkFailed) in
                var sides = [first, try side("Apus", on: ours, startedAt: began)]
                var workloads = [Workloads(on: theirs, bench), Workloads(on: ours, bench)]
                try measure(&sides, &workloads)
                var quiet = sides.map { Side(name: "With quiet partitions, " + $0.name, start: []) }
                for side in sides.indices { try workloads[side].turnQuiet() }
                try measure(&quiet, &workloads)
                return sides + quiet
            }
        }
    }

    private func measure(_ sides: inout [Side], _ workloads: inout [Workloads])
        throws(BenchmarkFailed)
    {
        for side in sides.indices { try warm(&sides[side], &workloads[side]) }
        for round in 0..<bench.rounds {
            progress("round \(round + 1) of \(bench.rounds)")
            for side in round.isMultiple(of: 2) ? [0, 1] : [1, 0] {
                sides[side].rounds.append(try workloads[side].run())
            }
        }
    }

    private func side(_ name: String, on cluster: ThreeNodes, startedAt began: Double)
        throws(BenchmarkFailed) -> Side
    {
        try cluster.waitForBrokers()
        let start = [
            Measurement(
                "Until three new nodes serve, with formatting", monotonicSeconds() - began, "s",
                .other),
            Measurement("Memory of three new nodes", cluster.residentBytes / 1e6, "MB", .other),
        ]
        return Side(name: name, start: start)
    }

    private func warm(_ side: inout Side, _ workloads: inout Workloads) throws(BenchmarkFailed) {
        while !side.isWarm, side.warming.count < mostWarmRounds {
            let costs = try workloads.run().compactMap(\.cost)
            side.warming.append(costs.map(log).reduce(0, +) / Double(costs.count))
            let share = exp((side.warming.last ?? 0) - side.warming[0])
            progress(
                "\(side.name) warms, round \(side.warming.count): \(short(share)) of the first one's cost"
            )
        }
    }

    /// A sentence on how it went.
    private func warming(of runs: [Side]) -> String {
        let counts = runs.map { "\($0.warming.count)" }.joined(separator: ", ")
        guard runs.allSatisfy(\.isWarm) else {
            return
                "**\(runs[0].name) may still have been improving after its \(counts) rounds of warming.**"
        }
        return "\(runs[0].name) was warmed for \(counts) rounds, until its last ones agreed."
    }

    private func progress(_ text: String) { LimitServer.say(text) }

    /// - Parameter sides: the runs of each side, in the order of `runOnce`.
    private func report(_ sides: [[Side]], client: String, command: String) -> String {
        let text = """
            # Beside Apache Kafka

            Apus \(Release.version) and librdkafka \(client), measured with `\(command)` on \(Results.machine()). Do not edit.
            Each system has its defaults, so Apus waits for the disk and Kafka does not.
            \(sides.map(warming).joined(separator: "\n"))
            A figure is the median of \(bench.rounds) further rounds in each of \(runs) runs, with the lowest and the highest. The start is measured once in each run.
            [The method](METHOD.md) has the details.

            | What | Unit | Kafka | Apus | Apus / Kafka |
            |---|---|---:|---:|---:|

            """
        let rounds = sides.map { $0.flatMap(\.rounds) }
        return text + rows(sides[..<2].map { $0.map(\.start) }) + rows(Array(rounds[..<2]))
            + rows(Array(rounds[2...]))
    }

    /// - Parameter rounds: those of each side.
    private func rows(_ rounds: [[[Measurement]]]) -> String {
        var text = ""
        for (index, figure) in rounds[0][0].enumerated() {
            let samples = rounds.map { $0.map { $0[index].value }.sorted() }
            let medians = samples.map { $0[$0.count / 2] }
            let cells = zip(medians, samples).map { median, all in
                short(median) + (all.count > 1 ? " (\(Results.spread(all)))" : "")
            }
            let row = [figure.what, figure.unit] + cells + [short(medians[1] / medians[0])]
            text += "| " + row.joined(separator: " | ") + " |\n"
        }
        return text
    }
}
