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
        /// Measured once.
        let start: [Measurement]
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
        var began = monotonicSeconds()
        return try bench.withKafka(installedIn: kafka, settings: settings) {
            (theirs) throws(BenchmarkFailed) in
            let first = try side("Kafka", on: theirs, startedAt: began)
            began = monotonicSeconds()
            return try bench.withThreeNodes(settings: settings) {
                (ours) throws(BenchmarkFailed) in
                var sides = [first, try side("Apus", on: ours, startedAt: began)]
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
        return Side(name: name, start: start, workloads: try Workloads(on: cluster, bench))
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
        let text = """
            # Beside Apache Kafka

            Measured with `\(command)` on \(Results.machine()). Do not edit.
            \(warming)
            A figure with a range is the median of \(bench.rounds) further rounds, with the lowest and the highest. The start is measured once.
            [The method](METHOD.md) has the details.

            | What | Unit | Kafka | Apus | Apus / Kafka |
            |---|---|---:|---:|---:|

            """
        return text + rows(sides.map { [$0.start] }) + rows(sides.map(\.rounds))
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
