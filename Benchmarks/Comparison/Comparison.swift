internal import ApusPrimitives

/// Apus beside an installation of Apache Kafka: three nodes each on this machine, and the same requests.
///
/// Both clusters run throughout, and take turns at a round of `Workloads`. Rounds count only once neither
/// side improves any more, because Kafka's JVM compiles its code while it runs.
struct Comparison {
    static let path = "Benchmarks/KAFKA.md"
    /// Rounds that count, unless the command says otherwise.
    static let usualRounds = 7
    /// Warming ends after so many rounds in a row in which no figure beat its best by `improvement`.
    private static let (steadyRounds, improvement) = (3, 0.05)

    let bench: Workbench
    /// Has `bin/kafka-storage.sh` and `bin/kafka-server-start.sh`.
    let kafka: String
    /// Warming ends here at the latest, and the report says so.
    var mostWarmRounds = 20

    /// One system's rounds.
    private struct Side {
        let name: String
        var workloads: Workloads
        var rounds: [[Measurement]] = []
        /// Of the figures that show warming, each turned so that less is better.
        var best: [Double] = []
        var roundsWithoutGain = 0

        mutating func warm() throws(BenchmarkFailed) {
            let costs = try workloads.run().compactMap(\.cost)
            let hasGained =
                best.isEmpty || zip(costs, best).contains { $0 < $1 * (1 - improvement) }
            best = best.isEmpty ? costs : zip(costs, best).map(min)
            roundsWithoutGain = hasGained ? 0 : roundsWithoutGain + 1
        }
    }

    /// Returns the report, as Markdown.
    func run(command: String) throws(BenchmarkFailed) -> String {
        func settings(of _: Int) -> [String] { Workloads.settings }
        return try bench.withKafka(installedIn: kafka, Workloads.settings) {
            (theirs) throws(BenchmarkFailed) in
            try bench.withThreeNodes(settings: settings) {
                (ours) throws(BenchmarkFailed) in
                var sides = [
                    Side(name: "Kafka", workloads: try Workloads(on: theirs, bench)),
                    Side(name: "Apus", workloads: try Workloads(on: ours, bench)),
                ]
                let warming = try warm(&sides)
                for round in 0..<bench.rounds {
                    progress("round \(round + 1) of \(bench.rounds)")
                    for side in round.isMultiple(of: 2) ? [0, 1] : [1, 0] {
                        let figures = try sides[side].workloads.run()
                        sides[side].rounds.append(figures)
                    }
                }
                return report(sides, warming, command: command)
            }
        }
    }

    /// Returns a sentence on how it went.
    private func warm(_ sides: inout [Side]) throws(BenchmarkFailed) -> String {
        var improving = sides.map(\.name)
        for round in 1...mostWarmRounds {
            progress("warming, round \(round): \(improving.joined(separator: " and "))")
            for side in sides.indices { try sides[side].warm() }
            improving = sides.filter { $0.roundsWithoutGain < Self.steadyRounds }.map(\.name)
            if improving.isEmpty {
                return
                    "Both were warmed for \(round) rounds. In the last \(Self.steadyRounds) of them, "
                    + "no rate or processor time improved by more than \(short(Self.improvement * 100)) %."
            }
        }
        return "**Warming stopped at its limit of \(mostWarmRounds) rounds, when "
            + "\(improving.joined(separator: " and ")) may still have been improving.**"
    }

    private func progress(_ text: String) { LimitServer.say(text) }

    private func report(_ sides: [Side], _ warming: String, command: String) -> String {
        var text = """
            # Beside Apache Kafka

            Measured with `\(command)` on \(Results.machine()). Do not edit.
            \(warming)
            Each figure is the median of \(bench.rounds) further rounds, with the lowest and the highest.
            [Performance](../docs/reference/performance.md) explains the method.

            | What | Unit | Kafka | Apus | Apus / Kafka |
            |---|---|---:|---:|---:|

            """
        for (index, figure) in sides[0].rounds[0].enumerated() {
            let samples = sides.map { $0.rounds.map { $0[index].value }.sorted() }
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
