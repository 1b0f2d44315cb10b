internal import ApusEventsClient
internal import ApusPrimitives
internal import Glibc

/// A count by key and tumbling window, exactly once, in a process of its own on a broker.
///
/// `APUS_QUIX_PYTHON` names a Python that has Quix Streams. It then runs `quix_count.py` on the same input.
struct WindowedCountScenario: Scenario {
    static let command = "count-windows"

    let name = "events-windows"
    let summary = "a windowed count for each processor second, beside Quix Streams; memory by keys"

    private struct Usage {
        /// Records for each second of processor time.
        let rate: Double
        let peakMegabytes: Double
    }

    private static let partitions = 4
    private static let minute: Int64 = 60_000
    private static let start: Int64 = 1_700_000_040_000

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        try bench.withDirectory { (path) throws(BenchmarkFailed) in
            let broker = try bench.startBroker(in: path, ["group.initial.rebalance.delay.ms=0"])
            let servers = "127.0.0.1:\(broker.port)"
            let (records, keys) = (bench.scaled(1_000_000), bench.scaled(200_000))
            var inputs = [
                ("few", records, 1000, 10), ("many", keys, keys, 1),
                ("more", 10 * keys, 10 * keys, 1),
            ]
            inputs[0].2 = max(min(1000, records / 100), 1)
            var usages: [Usage] = []
            var quix: Usage?
            for (topic, records, keys, windows) in inputs {
                try blocking {
                    try await Self.fill(topic, records, keys: keys, windows: windows, servers)
                }
                func count(_ name: String, _ command: [String]) throws(BenchmarkFailed) -> Usage {
                    try Self.measure(command, name, input: topic, records, servers, in: path)
                }
                usages.append(try count(topic + "-apus", [Workbench.executable, Self.command]))
                if topic == "few", let python = PosixProcess.variable("APUS_QUIX_PYTHON") {
                    quix = try count(topic + "-quix", [python, "Benchmarks/quix_count.py"])
                }
            }
            try broker.stop()
            return Self.figures(usages, keys: inputs.map(\.2), quix: quix)
        }
    }

    private static func figures(_ usages: [Usage], keys: [Int], quix: Usage?) -> [Figure] {
        let unit = "records a processor second"
        return [
            Figure(
                what: "\(keys[0]) keys, beside Quix Streams", unit: unit, ours: usages[0].rate,
                limit: quix?.rate, budget: .ratioAtLeast(10)),
            Figure(what: "\(keys[2]) keys, one record each", unit: unit, ours: usages[2].rate),
            Figure(
                what: "peak memory with \(keys[2]) keys, beside \(keys[1])", unit: "MB",
                ours: usages[2].peakMegabytes, limit: usages[1].peakMegabytes,
                budget: .ratioAtMost(1.5)),
        ]
    }

    /// Appends the records, and then a much later one to each partition, which closes all windows.
    private static func fill(
        _ name: String, _ count: Int, keys: Int, windows: Int, _ servers: String
    )
        async throws
    {
        try await withKafka(servers) { kafka in
            let topic = KafkaTopic<String, String>(name, key: .utf8, value: .utf8)
            try await kafka.log.ensure(input(name), partitions: partitions, keeping: .forever)
            for number in 0..<count {
                let time = start + Int64(number) * Int64(windows) * minute / Int64(count)
                try await kafka.enqueue(
                    "1", key: "key-\(number % keys)", to: topic, timestamp: time)
            }
            for partition in 0..<Int32(partitions) {
                try await kafka.enqueue(
                    "1", key: "end-\(partition)", to: topic, partition: partition,
                    timestamp: start + 100 * minute)
            }
        }
    }

    /// Runs a counter, which prints its processor seconds and peak kilobytes, and checks its output.
    private static func measure(
        _ command: [String], _ name: String, input topic: String, _ records: Int, _ servers: String,
        in path: String
    ) throws(BenchmarkFailed) -> Usage {
        try blocking {
            try await withKafka(servers) {
                try await $0.log.ensure(input(name), partitions: partitions, keeping: .forever)
            }
        }
        let arguments = [servers, topic, name, "\(path)/\(name)", "\(records + partitions)"]
        let child = try ChildProcess(
            command[0], Array(command.dropFirst()) + arguments, errors: "\(path)/\(name).log")
        let status = child.wait()
        let numbers = child.readLine()?.split(separator: " ").compactMap { Double($0) } ?? []
        guard status == 0, numbers.count == 2 else {
            throw BenchmarkFailed("\(name) failed: \(readStatusFile(child.errors) ?? "")")
        }
        let counted = try blocking {
            try await withKafka(servers) { kafka in
                // Waits for markers that follow the last commit.
                let ends = try await kafka.admin.offsets(of: name, at: .latest)
                return try await kafka.read(
                    KafkaTopic(name, value: .utf8) as KafkaTopic<_, String>, until: .offsets(ends)
                ) {
                    try await $0.reduce(0) { $0 + (Int(try $1.value) ?? 0) }
                }
            }
        }
        guard counted == records else {
            throw BenchmarkFailed("\(name) counted \(counted) of \(records)")
        }
        return Usage(rate: Double(records) / numbers[0], peakMegabytes: numbers[1] / 1000)
    }

    private static func input(_ name: String) -> EventTopic<String, String> {
        EventTopic(name, key: .utf8, value: .utf8)
    }

    /// The child: SERVERS INPUT OUTPUT DIRECTORY RECORDS.
    static func count(_ arguments: [String]) throws(BenchmarkFailed) {
        guard arguments.count == 5 else { throw BenchmarkFailed("\(command) takes five arguments") }
        let output = input(arguments[2])
        var job = StreamJob(arguments[2])
        let counts: JobWindows<String, Int64> = job.windows(
            "counts", .tumbling(.milliseconds(minute)), grace: .zero, late: nil, key: .utf8,
            value: .integer, combine: +
        ) { window, context in try context.append("\(window.value)", key: window.key, to: output) }
        job.on(input(arguments[1])) { key, _, context in try context.add(1, for: key, to: counts) }
        try blocking { [job] in
            try await withKafka(arguments[0]) { kafka in
                var log = kafka.log
                log.stateDirectory = arguments[3]
                try await log.run(job, until: .end)
            }
        }
        print(ownProcessorSeconds(), statusField("VmHWM:", in: "/proc/self/status"))
    }
}
