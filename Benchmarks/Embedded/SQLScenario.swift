/// Finite and persistent queries over JSON. Each figure is the median of the rounds.
///
/// The broker's processor time is not counted. DuckDB reads a file, and the others read the broker.
struct SQLScenario: Scenario {
    let name = "sql"
    let summary = "queries over JSON, beside DuckDB, kcat with jq, and a job written by hand"

    private typealias Samples = [SQLBench.Usage]

    /// A topic of orders, and the rows that queries on it must give.
    private struct Orders {
        let topic: String
        let count: Int

        func customer(_ id: Int) -> String { "customer-\(id * 31 % 1000)" }
        func cents(_ id: Int) -> Int { (id + 1) * 7919 % 10_007 }
        func ids(from least: Int) -> [Int] { (0..<count).filter { cents($0) >= least } }

        func json(_ id: Int) -> String {
            """
            {"id":\(id),"customer":"\(customer(id))","product":"product-\(id % 97)",\
            "cents":\(cents(id)),"paid":\(id % 3 > 0),"note":"Please leave it at the door"}
            """
        }

        func totals(from least: Int) -> [String] {
            Dictionary(grouping: ids(from: least), by: customer).map { customer, ids in
                "\(customer),\(ids.count),\(ids.map(cents).reduce(0, +))"
            }
        }

        var filter: Question {
            Question(
                what: "a filter", sql: "SELECT id, cents FROM \(topic) WHERE cents >= 9900",
                jq: #"inputs | select(.cents >= 9900) | "\(.id),\(.cents)""#,
                rows: ids(from: 9900).map { "\($0),\(cents($0))" })
        }

        var grouping: Question {
            Question(
                what: "a grouping",
                sql: "SELECT customer, COUNT(*), SUM(cents) FROM \(topic) GROUP BY customer",
                jq: #"""
                    reduce inputs as {$customer, $cents} ({};
                        .[$customer] as [$n, $sum] | setpath([$customer]; [$n + 1, $sum + $cents]))
                    | to_entries[] | "\(.key),\(.value[0]),\(.value[1])"
                    """#, rows: totals(from: 0))
        }
    }

    private struct Question {
        let what: String
        let sql: String
        let jq: String
        let rows: [String]
    }

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        try JobBench.with(bench) { (jobs) throws(BenchmarkFailed) in
            let few = Orders(topic: "few", count: bench.scaled(100_000))
            let many = Orders(topic: "many", count: 10 * few.count)
            for orders in [few, many] {
                try jobs.fill(orders.topic, count: orders.count, value: orders.json) {
                    ("order-\($0)", JobBench.start + Int64($0))
                }
            }
            let sql = SQLBench(jobs: jobs, tool: Workbench.sibling("apus"))
            try sql.export(many.topic)
            return try finite(few, many, sql, rounds: bench.rounds)
                + persistent(few, many, sql, rounds: bench.rounds)
        }
    }

    private func finite(_ few: Orders, _ many: Orders, _ sql: SQLBench, rounds: Int)
        throws(BenchmarkFailed) -> [Figure]
    {
        var figures: [Figure] = []
        for (small, large) in [(few.filter, many.filter), (few.grouping, many.grouping)] {
            var (smaller, ours, duckDB, jq) = (Samples(), Samples(), Samples(), Samples())
            for _ in 0..<rounds {
                smaller.append(try sql.apus(small.sql, gives: small.rows))
                ours.append(try sql.apus(large.sql, gives: large.rows))
                if let usage = try sql.duckDB(large.sql, on: many.topic, gives: large.rows) {
                    duckDB.append(usage)
                }
                // On all records, jq would take longer than the rest of the scenario.
                var usage = try sql.jq(small.jq, on: few.topic, gives: small.rows)
                usage.processorSeconds *= Double(many.count / few.count)
                usage.elapsedSeconds *= Double(many.count / few.count)
                jq.append(usage)
            }
            figures += rates("\(large.what), beside DuckDB on one thread", many, ours, duckDB)
            figures += rates("\(large.what), beside kcat and jq on a tenth", many, ours, jq)
            figures.append(memory(large.what, many, ours, beside: "\(few.count)", smaller))
        }
        return figures
    }

    private func persistent(_ few: Orders, _ many: Orders, _ sql: SQLBench, rounds: Int)
        throws(BenchmarkFailed) -> [Figure]
    {
        var (smaller, ours, job) = (Samples(), Samples(), Samples())
        for round in 0..<rounds {
            func measure(_ orders: Orders, byHand: Bool) throws(BenchmarkFailed) -> SQLBench.Usage {
                try sql.totals(
                    of: orders.topic, byHand: byHand, round: round,
                    gives: orders.totals(from: OrderTotals.leastCents),
                    changes: orders.ids(from: OrderTotals.leastCents).count)
            }
            smaller.append(try measure(few, byHand: false))
            ours.append(try measure(many, byHand: false))
            job.append(try measure(many, byHand: true))
        }
        let (what, peer) = ("a persistent grouping", "a job written by hand")
        return rates("\(what), beside \(peer)", many, ours, job) + [
            memory(what, many, ours, beside: peer, job),
            memory(what, many, ours, beside: "\(few.count)", smaller),
        ]
    }

    private func rates(_ what: String, _ orders: Orders, _ ours: Samples, _ theirs: Samples)
        -> [Figure]
    {
        let count = Double(orders.count)
        return [
            figure(what, JobBench.rateUnit, ours, theirs) { count / $0.processorSeconds },
            figure("the same, elapsed time", "records a second", ours, theirs) {
                count / $0.elapsedSeconds
            },
        ]
    }

    private func memory(
        _ what: String, _ orders: Orders, _ ours: Samples, beside peer: String, _ theirs: Samples
    ) -> Figure {
        let title = "\(what): peak memory with \(orders.count) records, beside \(peer)"
        return figure(title, "MB", ours, theirs, \.peakMegabytes)
    }

    private func figure(
        _ what: String, _ unit: String, _ ours: Samples, _ theirs: Samples,
        _ value: (SQLBench.Usage) -> Double
    ) -> Figure {
        func median(_ all: Samples) -> Double { all.map(value).sorted()[all.count / 2] }
        return Figure(
            what: what, unit: unit, ours: median(ours), limit: theirs.isEmpty ? nil : median(theirs)
        )
    }
}
