internal import ApusPrimitives

/// Runs queries with `apus sql` and with its peers, each in a process of its own, and checks their rows.
struct SQLBench {
    struct Usage {
        var processorSeconds: Double
        var elapsedSeconds: Double
        let peakMegabytes: Double
    }

    /// Prints CSV. It reports its own times, so that Python's start does not count.
    private static let duckDBProgram = """
        import duckdb, sys, time
        database = duckdb.connect(config={"threads": 1})
        processor, elapsed = time.process_time(), time.monotonic()
        database.execute(f"COPY ({sys.argv[1]}) TO '/dev/stdout' (HEADER false, USE_TMP_FILE false)")
        with open(sys.argv[2], "w") as file:
            print(time.process_time() - processor, time.monotonic() - elapsed, file=file)
        """

    let jobs: JobBench
    /// The path of `apus`.
    let tool: String

    private var printed: String { jobs.path + "/printed" }

    /// Saves a topic's values as lines for DuckDB.
    func export(_ topic: String) throws(BenchmarkFailed) {
        _ = try time(kcat(topic), into: "\(jobs.path)/\(topic).json")
    }

    func apus(_ query: String, gives rows: [String]) throws(BenchmarkFailed) -> Usage {
        let usage = try time([tool, "sql", "-b", jobs.servers, "--csv", query])
        try check(rows, of: query, headings: 1)
        return usage
    }

    /// Nil unless `APUS_DUCKDB_PYTHON` names a Python that has DuckDB.
    func duckDB(_ query: String, on topic: String, gives rows: [String])
        throws(BenchmarkFailed) -> Usage?
    {
        guard let python = PosixProcess.variable("APUS_DUCKDB_PYTHON") else { return nil }
        let text = "WITH \(topic) AS (FROM read_ndjson('\(jobs.path)/\(topic).json')) \(query)"
        let report = jobs.path + "/duckdb-times"
        var usage = try time([python, "-c", Self.duckDBProgram, text, report])
        try check(rows, of: "DuckDB")
        let own = try numbers(2, in: report)
        (usage.processorSeconds, usage.elapsedSeconds) = (own[0], own[1])
        return usage
    }

    func jq(_ program: String, on topic: String, gives rows: [String])
        throws(BenchmarkFailed) -> Usage
    {
        let pipe = ["bash", "-o", "pipefail", "-c", #""$@" | jq -nr "$0""#, program]
        let usage = try time(pipe + kcat(topic))
        try check(rows, of: "jq")
        return usage
    }

    /// Runs `OrderTotals` to a new topic, which must get `changes` records and end as the table `rows`.
    func totals(of input: String, byHand: Bool, round: Int, gives rows: [String], changes: Int)
        throws(BenchmarkFailed) -> Usage
    {
        let output = "\(input)-\(byHand ? "job" : "query")-\(round)"
        let (state, file) = ("\(jobs.path)/\(output)", "\(jobs.path)/totals.sql")
        try jobs.create(output)
        try writeFile(file, OrderTotals.sql(from: input, to: output))
        let job = [
            Workbench.executable, MeasuredJob.command, MeasuredJob.totals.rawValue, jobs.servers,
            input, output, state, "\(changes)",
        ]
        let query = [
            tool, "sql", "--run", file, "--until-end", "-b", jobs.servers, "--state-dir", state,
            "--catalog", "catalog-\(output)",
        ]
        let usage = try time(byHand ? job : query)
        let written = try jobs.countsByValue(of: output).values.reduce(0, +)
        guard written == changes else {
            throw BenchmarkFailed("\(output) has \(written) records, not \(changes)")
        }
        _ = try apus("SELECT ROWKEY, n, total FROM TABLE(\(output))", gives: rows)
        return usage
    }

    /// By default librdkafka pauses for a second when its queue is full, and half a second at the end.
    private func kcat(_ topic: String) -> [String] {
        [
            "kcat", "-b", jobs.servers, "-C", "-e", "-q", "-t", topic, "-X", "fetch.wait.max.ms=10",
            "-X", "queued.min.messages=10000000", "-X", "queued.max.messages.kbytes=1000000",
        ]
    }

    /// Measures with GNU time, because the peak of a direct child would include this process's memory.
    private func time(_ command: [String], into file: String? = nil)
        throws(BenchmarkFailed) -> Usage
    {
        let (report, began) = (jobs.path + "/times", monotonicSeconds())
        let timed = ["time", "-f", "%U %S %M", "-o", report] + command
        let name = String(command[0].split(separator: "/").last ?? "")
        _ = try jobs.run(["sh", "-c", #"exec "$@" >"$0""#, file ?? printed] + timed, name)
        let elapsed = monotonicSeconds() - began
        let used = try numbers(3, in: report)
        // It counts hundredths of a second.
        return Usage(
            processorSeconds: max(used[0] + used[1], 0.01), elapsedSeconds: elapsed,
            peakMegabytes: used[2] / 1000)
    }

    private func numbers(_ count: Int, in file: String) throws(BenchmarkFailed) -> [Double] {
        let text = readStatusFile(file) ?? ""
        let numbers = text.split(whereSeparator: \.isWhitespace).compactMap { Double($0) }
        guard numbers.count == count else { throw BenchmarkFailed("\(file) has '\(text)'") }
        return numbers
    }

    /// Compares what the last command has printed with `rows`, in any order.
    private func check(_ rows: [String], of what: String, headings: Int = 0)
        throws(BenchmarkFailed)
    {
        let capacity = rows.reduce(4096) { $0 + $1.utf8.count + 2 }
        let text = readStatusFile(printed, capacity: capacity) ?? ""
        let found = text.split(whereSeparator: \.isNewline).dropFirst(headings).map(String.init)
        guard found.sorted() == rows.sorted() else {
            let odd = Set(found).symmetricDifference(rows).min() ?? "duplicates"
            throw BenchmarkFailed(
                "\(what) gave \(found.count) rows for \(rows.count); they differ in \(odd)")
        }
    }
}
