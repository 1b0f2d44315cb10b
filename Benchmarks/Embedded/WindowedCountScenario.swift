/// A count by key and tumbling window, exactly once, in a process of its own on a broker.
struct WindowedCountScenario: Scenario {
    let name = "events-windows"
    let summary = "a windowed count, beside Kafka Streams and Quix Streams; memory by keys"

    /// An input in which each key has the same number of records in each minute.
    private struct Input {
        /// These follow the last minute and close its windows. There are enough to reach every partition,
        /// also with new keys.
        static let closingRecords = 100

        let name: String
        let keys: Int
        let recordsPerWindow: Int
        let minutes: Int

        private var perMinute: Int { keys * recordsPerWindow }
        private var records: Int { perMinute * minutes + Self.closingRecords }

        func fill(in jobs: JobBench) throws(BenchmarkFailed) {
            let counted = perMinute * minutes
            try jobs.fill(name, count: records) { number in
                let time = JobBench.start + Int64(min(number, counted) * 60_000 / perMinute)
                return (number < counted ? "key-\(number % keys)" : "end-\(number - counted)", time)
            }
        }

        func work(_ job: MeasuredJob = .count) -> JobBench.Work {
            JobBench.Work(
                job: job, input: name, records: records,
                results: keys * (minutes - job.graceMinutes), value: recordsPerWindow)
        }
    }

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        try JobBench.with(bench) { (jobs) throws(BenchmarkFailed) in
            let (perWindow, keys) = (bench.scaled(100), bench.scaled(200_000))
            // With fewer records a minute, Kafka Streams would need a longer grace.
            let minutes = MeasuredJob.rekeyedCount.graceMinutes + bench.scaled(10)
            let long = Input(name: "long", keys: 1000, recordsPerWindow: 100, minutes: minutes)
            let few = Input(name: "few", keys: 1000, recordsPerWindow: perWindow, minutes: 10)
            let many = Input(name: "many", keys: keys, recordsPerWindow: 1, minutes: 1)
            let more = Input(name: "more", keys: 10 * keys, recordsPerWindow: 1, minutes: 1)
            for input in [long, few, many, more] { try input.fill(in: jobs) }
            var figures = try jobs.besideKafkaStreams(long.work(), "\(long.keys) keys")
            figures += try jobs.besideKafkaStreams(long.work(.rekeyedCount), "after a re-key step")
            figures.append(
                Figure(
                    what: "\(few.keys) keys, beside Quix Streams", unit: JobBench.rateUnit,
                    ours: try jobs.apus(few.work()).rate,
                    limit: try jobs.quixStreams(few.work())?.rate, budget: .ratioAtLeast(10)))
            let (smaller, larger) = (try jobs.apus(many.work()), try jobs.apus(more.work()))
            return figures + [
                Figure(
                    what: "\(more.keys) keys, one record each", unit: JobBench.rateUnit,
                    ours: larger.rate),
                Figure(
                    what: "peak memory with \(more.keys) keys, beside \(many.keys)", unit: "MB",
                    ours: larger.peakMegabytes, limit: smaller.peakMegabytes,
                    budget: .ratioAtMost(1.25)),
            ]
        }
    }
}
