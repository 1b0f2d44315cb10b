/// A join of two streams, exactly once, in a process of its own on a broker.
///
/// The inputs are like orders and their payments. Each has a record every millisecond, with a key that it
/// has not had before. The second input has each key five seconds after the first.
struct JoinScenario: Scenario {
    let name = "events-join"
    let summary = "a join of two streams, beside Kafka Streams"

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        try JobBench.with(bench) { (jobs) throws(BenchmarkFailed) in
            let pairs = bench.scaled(250_000)
            for (topic, delay) in [("orders", 0), ("orders-right", 5000)] {
                try jobs.fill(topic, count: pairs) {
                    ("order-\($0)", JobBench.start + Int64($0 + delay))
                }
            }
            let work = JobBench.Work(
                job: .join, input: "orders", records: 2 * pairs, results: pairs, value: 2)
            return try jobs.besideKafkaStreams(work, "\(pairs) pairs")
        }
    }
}
