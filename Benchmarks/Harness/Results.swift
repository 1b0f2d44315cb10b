internal import ApusPrimitives
internal import Glibc

/// The table of a run, for the eye and for `Benchmarks/RESULTS.md`.
struct Results {
    static let path = "Benchmarks/RESULTS.md"
    private var rows: [(scenario: String, figure: Figure)] = []
    /// Scenarios that could not be carried out.
    var failed: [String] = []

    mutating func add(_ figures: [Figure], of scenario: String) {
        for figure in figures { rows.append((scenario, figure)) }
    }

    static func line(_ figure: Figure) -> String {
        var line = "  \(figure.what): \(short(figure.ours)) \(figure.unit)"
        if let limit = figure.limit, let ratio = figure.ratio {
            line += ", limit \(short(limit)), ratio \(short(ratio))"
        }
        if let budget = figure.budget {
            line += "  [budget \(budget): \(figure.isMet == true ? "met" : "NOT MET")]"
        }
        return line
    }

    /// Replaces the whole file, so that it never mixes the figures of two runs.
    func write(command: String) throws(BenchmarkFailed) {
        var text = """
            # Results

            Written by `\(command)` on \(Self.machine()). Do not edit.
            The limit is the least that the machine must do for the same work, measured in the same run.
            Between machines, compare ratios. [Performance](../docs/reference/performance.md) explains the method.

            | scenario | what | ours | limit | ratio | unit | budget | |
            |---|---|---:|---:|---:|---|---|---|

            """
        for (scenario, figure) in rows {
            let cells = [
                scenario, figure.what, short(figure.ours), figure.limit.map(short) ?? "",
                figure.ratio.map(short) ?? "", figure.unit, figure.budget?.description ?? "",
                figure.isMet.map { $0 ? "met" : "**not met**" } ?? "",
            ]
            text += "| " + cells.joined(separator: " | ") + " |\n"
        }
        if !failed.isEmpty {
            text += "\nFailed, and so missing here: \(failed.joined(separator: ", ")).\n"
        }
        do throws(FileError) {
            let file = try PosixFileSystem().open(Self.path, .replace)
            try file.write(Bytes(text), at: 0)
        } catch { throw BenchmarkFailed("\(error)") }
    }

    private static func machine() -> String {
        let text = readStatusFile("/proc/cpuinfo")
        let model = text?.split(separator: "\n").first { $0.hasPrefix("model name") }
        let name = model?.split(separator: ":").last.map { String($0.dropFirst()) }
        return "\(sysconf(CInt(_SC_NPROCESSORS_ONLN))) × \(name ?? "unknown processor")"
    }
}
