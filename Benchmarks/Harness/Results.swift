internal import ApusPrimitives
internal import Glibc

/// Scenarios that share a section of `Benchmarks/RESULTS.md`.
struct Subject: Sendable {
    let title: String
    let scenarios: [any Scenario]

    init(_ title: String, _ scenarios: [any Scenario]) {
        self.title = title
        self.scenarios = scenarios
    }
}

/// The figures of all runs, for the terminal and for `Benchmarks/RESULTS.md`.
struct Results {
    static let path = "Benchmarks/RESULTS.md"
    /// For each scenario, the figures of each run that succeeded.
    private var runs: [String: [[Figure]]] = [:]
    /// Scenarios that failed in at least one run.
    var failed: Set<String> = []

    mutating func add(_ figures: [Figure], of scenario: String) {
        runs[scenario, default: []].append(figures)
    }

    static func line(_ figure: Figure) -> String {
        var line = "  \(figure.what): \(short(figure.ours)) \(figure.unit)"
        if let limit = figure.limit, let ratio = figure.ratio {
            line += ", limit \(short(limit)), ratio \(short(ratio))"
        }
        if let budget = figure.budget, let isMet = figure.isMet {
            line += "  [budget \(budget): \(isMet ? "met" : "NOT MET")]"
        }
        return line
    }

    func markdown(_ subjects: [Subject], command: String, machine: String) -> String {
        let count = runs.values.map(\.count).max() ?? 0
        let spread =
            count > 1
            ? "Each row is the median of \(count) runs, chosen by its ratio if it has one. "
                + "A spread goes from the lowest run to the highest. Valgrind counts only in the first run."
            : "This is a single run, so the spread of its figures is not known."
        var text = """
            # Results

            Apus \(Release.version), measured with `\(command)` on \(machine). Do not edit.
            \(spread)
            The limit is the least that the machine must do for the same work, measured in the same run.
            Between machines, compare ratios. [The method](METHOD.md) has the details.

            """
        let heading =
            count > 1
            ? "| Scenario | What | Apus | Spread | Limit | Ratio | Spread | Unit | Budget | |\n"
                + "|---|---|---:|---:|---:|---:|---:|---|---|---|\n"
            : "| Scenario | What | Apus | Limit | Ratio | Unit | Budget | |\n"
                + "|---|---|---:|---:|---:|---|---|---|\n"
        for subject in subjects {
            let rows = subject.scenarios.flatMap { self.rows(of: $0.name, showsSpread: count > 1) }
            if !rows.isEmpty { text += "\n## \(subject.title)\n\n" + heading + rows.joined() }
        }
        if !failed.isEmpty {
            text += "\nFailed in at least one run: \(failed.sorted().joined(separator: ", ")).\n"
        }
        return text
    }

    private func rows(of scenario: String, showsSpread: Bool) -> [String] {
        guard let runs = runs[scenario], let first = runs.first else { return [] }
        return first.indices.map { index in
            // Matched by position, because a scenario may give several figures the same name.
            let samples = runs.filter { $0.count == first.count }.map { $0[index] }
            let sorted = samples.sorted { $0.ratio ?? $0.ours < $1.ratio ?? $1.ours }
            let median = sorted[sorted.count / 2]
            var cells = [scenario, median.what, short(median.ours)]
            if showsSpread { cells.append(Self.spread(samples.map(\.ours))) }
            cells += [median.limit.map(short) ?? "", median.ratio.map(short) ?? ""]
            if showsSpread { cells.append(Self.spread(samples.compactMap(\.ratio))) }
            cells += [median.unit, median.budget?.description ?? ""]
            cells.append(median.isMet.map { $0 ? "met" : "**not met**" } ?? "")
            return "| " + cells.joined(separator: " | ") + " |\n"
        }
    }

    static func spread(_ values: [Double]) -> String {
        guard values.count > 1, let low = values.min(), let high = values.max() else { return "" }
        return "\(short(low))–\(short(high))"
    }

    /// Replaces the whole file, so that it never mixes the figures of two builds or machines.
    func write(_ subjects: [Subject], command: String) throws(BenchmarkFailed) {
        try writeFile(Self.path, markdown(subjects, command: command, machine: Self.machine()))
    }

    static func machine() -> String {
        let text = readStatusFile("/proc/cpuinfo")
        let model = text?.split(separator: "\n").first { $0.hasPrefix("model name") }
        let name = model?.split(separator: ":").last.map { String($0.dropFirst()) }
        return "\(sysconf(CInt(_SC_NPROCESSORS_ONLN))) × \(name ?? "unknown processor")"
    }
}
