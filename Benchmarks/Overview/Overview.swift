internal import ApusPrimitives
internal import Glibc
internal import Synchronization

/// Set by SIGINT and SIGTERM.
private let isInterrupted = Atomic<Bool>(false)

/// The table that `Benchmarks` prints without arguments.
///
/// Each row repeats short rounds until its share of a minute is over, so a slow machine runs fewer
/// rounds and takes about as long. The best round of Apus and the best of its limit count. Progress
/// goes to standard error, and files are written only in temporary directories.
struct Overview {
    static let name = "overview"
    private static let seconds = 60.0

    let bench: Workbench
    /// If given, each row runs this many rounds, however long they take.
    let rounds: Int?

    /// Returns the table.
    func run() throws(BenchmarkFailed) -> String {
        // Ending at once would leave large temporary files behind.
        for number in [SIGINT, SIGTERM] {
            signal(number) { _ in isInterrupted.store(true, ordering: .relaxed) }
        }
        let rows = OverviewRow.all
        let start = monotonicSeconds()
        var cells = [["", "Work", "Apus", "Limit", "Unit", "Ratio", "The limit is"]]
        for (index, row) in rows.enumerated() {
            PosixProcess.write(
                "[\(index + 1)/\(rows.count)] \(row.subject): \(row.work)\n", to: .error)
            let deadline = start + Self.seconds * Double(index + 1) / Double(rows.count)
            let best = try measure(row, until: deadline)
            cells.append([
                row.subject, row.work, Self.number(best.ours), Self.number(best.limit), row.unit,
                Self.number(best.ours / best.limit), row.limit,
            ])
        }
        return """

            \(Self.table(cells, alignedRight: [2, 3, 5]))

            Higher is better. A limit is a bare loop that does the least work for the same result.
            "GB/CPU s" counts the processor time of all nodes, and not that of the client.
            The nodes do not wait for the disk: they have log.acknowledge.after.flush=false.
            Measured in \(Int(monotonicSeconds() - start)) s on \(Results.machine()).
            The files were in \(bench.directory). If that is not on a disk, add `overview --directory PATH`.
            """
    }

    private func measure(_ row: OverviewRow, until deadline: Double) throws(BenchmarkFailed)
        -> OverviewRow.Rates
    {
        var once = bench
        once.rounds = 1
        once.scale *= row.scale
        var best: OverviewRow.Rates = (0, 0)
        var count = 0
        while true {
            let start = monotonicSeconds()
            let round = Result { () throws(BenchmarkFailed) in try row.measure(once) }
            // Ctrl-C also ends the nodes, which makes the round fail.
            if isInterrupted.load(ordering: .relaxed) { throw BenchmarkFailed("interrupted") }
            let rates = try round.get()
            best = (max(best.ours, rates.ours), max(best.limit, rates.limit))
            count += 1
            let now = monotonicSeconds()
            // The first round pays for memory that no file was in before, so a second always follows.
            // A further one starts if at least half of it fits.
            let isOver = count >= 2 && now + (now - start) / 2 > deadline
            if rounds.map({ count >= $0 }) ?? isOver { return best }
        }
    }

    /// Whole numbers from 100 on, and two decimals below that.
    private static func number(_ value: Double) -> String {
        guard value.isFinite else { return "?" }
        if value >= 100 { return short(value) }
        let hundredths = Int((value * 100).rounded())
        return "\(hundredths / 100).\(hundredths / 10 % 10)\(hundredths % 10)"
    }

    private static func table(_ rows: [[String]], alignedRight: Set<Int>) -> String {
        let widths = rows[0].indices.map { column in rows.map { $0[column].count }.max() ?? 0 }
        return rows.map { row in
            row.enumerated().map { column, cell in
                let padding = String(repeating: " ", count: widths[column] - cell.count)
                if alignedRight.contains(column) { return padding + cell }
                return column == row.count - 1 ? cell : cell + padding
            }.joined(separator: "  ")
        }.joined(separator: "\n")
    }
}
