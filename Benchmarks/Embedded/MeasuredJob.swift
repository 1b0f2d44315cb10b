internal import ApusEventsClient

/// A stream job that is measured in a process of its own. `StreamsJobs.java` has the first three too.
enum MeasuredJob: String {
    /// A count by key and minute.
    case count
    /// The same count by another key.
    case rekeyedCount = "rekeyed-count"
    /// The sum of two records with the same key, at most 10 seconds apart. The second input's name ends
    /// with `-right`.
    case join
    /// See `OrderTotals`.
    case totals

    static let command = "run-job"

    /// How long windows stay open after their end. After a repartition Kafka Streams needs a grace,
    /// because some of its tasks are ahead of others.
    var graceMinutes: Int { self == .rekeyedCount ? 10 : 0 }

    static func topic(_ name: String) -> EventTopic<String, String> {
        EventTopic(name, key: .utf8, value: .utf8)
    }

    /// The child: JOB SERVERS INPUT OUTPUTS DIRECTORY RECORDS. It runs the job once for each of the
    /// outputs, and prints the processor seconds of the last pass and its peak kilobytes.
    static func run(_ arguments: [String]) throws(BenchmarkFailed) {
        guard arguments.count == 6, let kind = MeasuredJob(rawValue: arguments[0]) else {
            throw BenchmarkFailed("\(command) takes a job's name and five more arguments")
        }
        var seconds = 0.0
        for output in arguments[3].split(separator: ",") {
            let began = ownProcessorSeconds()
            let job = kind.job(from: topic(arguments[2]), to: topic(String(output)))
            try blocking {
                try await withKafka(arguments[1]) { kafka in
                    var log = kafka.log
                    log.stateDirectory = arguments[4]
                    try await log.run(job, until: .end)
                }
            }
            seconds = ownProcessorSeconds() - began
        }
        print(seconds, statusField("VmHWM:", in: "/proc/self/status"))
    }

    func job(from input: EventTopic<String, String>, to output: EventTopic<String, String>)
        -> StreamJob
    {
        var job = StreamJob(output.name)
        switch self {
        case .count:
            count(input, to: output, in: &job)
        case .rekeyedCount:
            let rekeyed = job.rekey("new", input, key: .utf8) { key, _ in "new-" + key }
            count(rekeyed, to: output, in: &job)
        case .totals:
            OrderTotals.declare(from: input, to: output, in: &job)
        case .join:
            job.join(
                "pairs", input, Self.topic(input.name + "-right"), within: .seconds(10),
                grace: .zero, late: nil
            ) { key, left, right, context in
                try context.append("\((Int(left) ?? 0) + (Int(right) ?? 0))", key: key, to: output)
            }
        }
        return job
    }

    private func count(
        _ input: EventTopic<String, String>, to output: EventTopic<String, String>,
        in job: inout StreamJob
    ) {
        let counts: JobWindows<String, Int64> = job.windows(
            "counts", .tumbling(.seconds(60)), grace: .seconds(60 * graceMinutes), late: nil,
            key: .utf8, value: .integer, combine: +
        ) { window, context in try context.append("\(window.value)", key: window.key, to: output) }
        job.on(input) { key, _, context in try context.add(1, for: key, to: counts) }
    }
}
