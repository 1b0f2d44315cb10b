internal import ApusEventsClient

/// Runs a `MeasuredJob` on a store in a process of its own, whose costs `CostsScenario` counts.
enum JobLoop {
    /// The records that a job reads, in all of its inputs.
    static let records = 20_000

    static let command = "run-store-jobs"

    /// The child: DIRECTORY COUNTS JOINS. It always fills the same topics. A job whose number is 0 reads
    /// empty ones.
    static func run(_ arguments: [String]) throws(BenchmarkFailed) {
        guard arguments.count == 3 else {
            throw BenchmarkFailed("\(command) takes three arguments")
        }
        let path = arguments[0]
        let counts = arguments[1] != "0"
        let joins = arguments[2] != "0"
        try blocking {
            let store = try await LogStore.open(path)
            var runtime = EventRuntime.system
            // Under valgrind the clock would end many more rounds.
            runtime.limits.roundMilliseconds = 3_600_000
            let log = store.log(in: runtime)
            let topic = MeasuredJob.topic
            for name in ["events", "pairs", "pairs-right", "none", "none-right", "counts", "sums"] {
                try await log.ensure(topic(name), partitions: 4, keeping: .forever)
            }
            try await log.append { output in
                for number in 0..<records {
                    let time = JobBench.start + Int64(number)
                    try output.append(
                        "1", key: "key-\(number % 100)", to: topic("events"), timestamp: time)
                    try output.append(
                        "1", key: "order-\(number / 2)",
                        to: topic(number % 2 == 0 ? "pairs" : "pairs-right"), timestamp: time)
                }
            }
            let jobs = [
                (
                    counts,
                    MeasuredJob.count.job(
                        from: topic(counts ? "events" : "none"), to: topic("counts"))
                ),
                (
                    joins,
                    MeasuredJob.join.job(from: topic(joins ? "pairs" : "none"), to: topic("sums"))
                ),
            ]
            for (hasInput, job) in jobs {
                try await log.run(job, until: .end)
                guard job.status.handledRecords == (hasInput ? records : 0) else {
                    throw BenchmarkFailed("\(job.name) has not handled its input")
                }
            }
            try await store.close()
        }
    }
}
