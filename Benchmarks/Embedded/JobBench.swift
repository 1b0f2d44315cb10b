internal import ApusEventsClient
internal import ApusPrimitives

/// One broker on which Apus and other stream processors run the same jobs, each in a process of its own.
///
/// `APUS_STREAMS_CLASSPATH` is a class path with Kafka Streams. `APUS_QUIX_PYTHON` names a Python that
/// has Quix Streams. Without its variable, a processor is left out.
struct JobBench: Sendable {
    /// A job, its input, and what its output must be.
    struct Work {
        let job: MeasuredJob
        let input: String
        /// Of all its inputs.
        let records: Int
        let results: Int
        /// The number that every result has as its value.
        let value: Int
    }

    struct Usage {
        /// Records for each second of processor time.
        let rate: Double
        let peakMegabytes: Double
    }

    /// The time of an input's first record. It is the start of a minute.
    static let start: Int64 = 1_700_000_040_000
    static let rateUnit = "records a processor second"

    private static let partitions = 4
    /// The serial collector has no threads and tables that a small heap does not need. The compiler's
    /// threads must not end, because their time is subtracted.
    private static let javaOptions = [
        "-XX:+UseSerialGC", "-Xmx128m", "-XX:-UseDynamicNumberOfCompilerThreads",
    ]

    let servers: String
    let path: String

    static func with(
        _ bench: Workbench, _ body: (JobBench) throws(BenchmarkFailed) -> [Figure]
    ) throws(BenchmarkFailed) -> [Figure] {
        try bench.withDirectory { (path) throws(BenchmarkFailed) in
            let broker = try bench.startBroker(in: path, ["group.initial.rebalance.delay.ms=0"])
            let figures = try body(JobBench(servers: "127.0.0.1:\(broker.port)", path: path))
            try broker.stop()
            return figures
        }
    }

    /// Creates a topic with `count` records. `record` gives the key and the time of each.
    func fill(
        _ name: String, count: Int, value: @escaping @Sendable (Int) -> String = { _ in "1" },
        _ record: @escaping @Sendable (Int) -> (String, Int64)
    ) throws(BenchmarkFailed) {
        try create(name)
        try blocking {
            try await withKafka(servers) { kafka in
                let topic = KafkaTopic<String, String>(name, key: .utf8, value: .utf8)
                for number in 0..<count {
                    let (key, time) = record(number)
                    try await kafka.enqueue(value(number), key: key, to: topic, timestamp: time)
                }
            }
        }
    }

    /// The rate and the memory beside those of Kafka Streams. A first pass warms each process.
    func besideKafkaStreams(_ work: Work, _ what: String) throws(BenchmarkFailed) -> [Figure] {
        let (ours, theirs) = (try apus(work, passes: 2), try kafkaStreams(work, passes: 2))
        return [
            Figure(
                what: "\(what), beside Kafka Streams", unit: Self.rateUnit, ours: ours.rate,
                limit: theirs?.rate, budget: .ratioAtLeast(work.job == .rekeyedCount ? 5 : 8)),
            Figure(
                what: "\(what): peak memory, beside Kafka Streams", unit: "MB",
                ours: ours.peakMegabytes, limit: theirs?.peakMegabytes, budget: .ratioAtMost(0.15)),
        ]
    }

    func apus(_ work: Work, passes: Int = 1) throws(BenchmarkFailed) -> Usage {
        let command = [Workbench.executable, MeasuredJob.command, work.job.rawValue]
        return try measure(work, with: command, named: "apus", passes: passes)
    }

    /// Quix Streams has only the job `count`.
    func quixStreams(_ work: Work) throws(BenchmarkFailed) -> Usage? {
        guard let python = PosixProcess.variable("APUS_QUIX_PYTHON") else { return nil }
        return try measure(
            work, with: [python, "Benchmarks/quix_count.py"], named: "quix", passes: 1)
    }

    private func kafkaStreams(_ work: Work, passes: Int) throws(BenchmarkFailed) -> Usage? {
        guard let libraries = PosixProcess.variable("APUS_STREAMS_CLASSPATH") else { return nil }
        // Java could run the source file, but then the compiler's memory would count.
        _ = try run(
            ["javac", "-cp", libraries, "-d", path, "Benchmarks/StreamsJobs.java"], "javac")
        let command =
            ["java"] + Self.javaOptions
            + ["-cp", "\(path):\(libraries)", "StreamsJobs", work.job.rawValue]
        return try measure(work, with: command, named: "streams", passes: passes)
    }

    /// Runs a child that prints its processor seconds and peak kilobytes, and checks each pass's output.
    private func measure(_ work: Work, with command: [String], named processor: String, passes: Int)
        throws(BenchmarkFailed) -> Usage
    {
        let name = "\(work.input)-\(work.job.rawValue)-\(processor)"
        let outputs = (1...passes).map { "\(name)-\($0)" }
        for output in outputs { try create(output) }
        let arguments = [
            servers, work.input, outputs.joined(separator: ","), "\(path)/\(name)",
            "\(work.records)",
        ]
        let printed = try run(command + arguments, name)
        let numbers = printed.split(separator: " ").compactMap { Double($0) }
        guard numbers.count == 2 else { throw BenchmarkFailed("\(name) printed '\(printed)'") }
        for output in outputs { try check(output, of: work) }
        return Usage(rate: Double(work.records) / numbers[0], peakMegabytes: numbers[1] / 1000)
    }

    /// Returns the first line that the command prints.
    func run(_ command: [String], _ name: String) throws(BenchmarkFailed) -> String {
        let child = try ChildProcess(
            command[0], Array(command.dropFirst()), errors: "\(path)/\(name).log")
        guard child.wait() == 0 else {
            throw BenchmarkFailed("\(name) failed: \(readStatusFile(child.errors) ?? "")")
        }
        return child.readLine() ?? ""
    }

    func create(_ name: String) throws(BenchmarkFailed) {
        try blocking {
            try await withKafka(servers) {
                try await $0.log.ensure(
                    MeasuredJob.topic(name), partitions: Self.partitions, keeping: .forever)
            }
        }
    }

    func countsByValue(of output: String) throws(BenchmarkFailed) -> [String: Int] {
        try blocking {
            try await withKafka(servers) { kafka in
                // Waits for markers that follow the last commit.
                let ends = try await kafka.admin.offsets(of: output, at: .latest)
                return try await kafka.read(
                    KafkaTopic(output, value: .utf8) as KafkaTopic<_, String>, until: .offsets(ends)
                ) {
                    try await $0.reduce(into: [String: Int]()) { $0[try $1.value, default: 0] += 1 }
                }
            }
        }
    }

    private func check(_ output: String, of work: Work) throws(BenchmarkFailed) {
        let values = try countsByValue(of: output)
        let expected = ["\(work.value)": work.results]
        guard values == expected else {
            throw BenchmarkFailed(
                "the results of \(output) by value are \(values), not \(expected)")
        }
    }
}
