import ApusClient
import Dispatch
import Glibc

/// A program written with ApusClient, for the interop suite to start and kill. SIGTERM ends it cleanly.
@main struct Worker {
    private static let usage = """
        usage: feed ADDRESS TOPIC                         writes "value N" to partition N % count, and prints how many
               copy ADDRESS SOURCE TARGET NAME STRATEGY   copies records in transactions, to the same partitions
               member ADDRESS GROUP TOPIC STRATEGY        prints "ready" at each assignment, and each value
               wait ADDRESS TOPIC RECORDS                 prints the rate of 64 handlers that each wait 10 ms
        STRATEGY is a classic assignor, or "new protocol".
        """

    static func main() async {
        signal(SIGTERM, SIG_IGN)
        let work = Task { try await run(Array(CommandLine.arguments.dropFirst())) }
        let source = DispatchSource.makeSignalSource(signal: SIGTERM, queue: .global())
        source.setEventHandler { @Sendable in work.cancel() }
        source.activate()
        if case .failure(let error) = await work.result, !work.isCancelled || error is KafkaError {
            say("\(error)", to: STDERR_FILENO)
            exit(1)
        }
        source.cancel()
    }

    private static func run(_ words: [String]) async throws {
        switch (words.first, words.count) {
        case ("feed", 3): try await withKafka(words[1]) { try await feed(words[2], with: $0) }
        case ("copy", 6):
            try await copy(words[2], to: words[3], as: words[4], try settings(words[1], words[5]))
        case ("member", 5):
            try await withKafka(settings(words[1], words[4])) { kafka in
                let hooks = ConsumerHooks(assigned: { _ in say("ready") })
                try await kafka.consume(text(words[3]), group: words[2], hooks: hooks) { records in
                    for try await batch in records.batches {
                        for record in batch { say(try record.value) }
                        // Otherwise a batch at which the task is cancelled would be read again.
                        records.commitLater()
                    }
                }
            }
        case ("wait", 4):
            try await withKafka(words[1]) { try await wait(in: words[2], Int(words[3]) ?? 1, $0) }
        default:
            say(usage, to: STDERR_FILENO)
            exit(2)
        }
    }

    /// The times are short, so that a killed member is missed soon.
    private static func settings(_ address: String, _ strategy: String) throws -> KafkaSettings {
        var properties = [
            "bootstrap.servers": address, "session.timeout.ms": "6000",
            "heartbeat.interval.ms": "500", "transaction.timeout.ms": "10000",
            "max.poll.records": "50", "request.timeout.ms": "10000",
        ]
        if strategy == "new protocol" {
            properties["group.protocol"] = "consumer"
        } else {
            properties["partition.assignment.strategy"] = strategy
        }
        return try KafkaSettings(properties: properties)
    }

    private static func text(_ name: String) -> KafkaTopic<String?, String> {
        KafkaTopic(name, key: .utf8, value: .utf8)
    }

    /// About 500 records a second. A record that fails makes the end of the scope throw.
    private static func feed(_ name: String, with kafka: Kafka) async throws {
        let (topic, partitions) = (text(name), try await kafka.prepareToSend(to: name))
        var count = 0
        do {
            while true {
                try await kafka.enqueue(
                    "value \(count)", to: topic, partition: Int32(count % partitions))
                count += 1
                if count % 25 == 0 { try await Task.sleep(for: .milliseconds(50)) }
            }
        } catch is CancellationError {
            say("\(count)")
        }
    }

    /// Starts again with a new client after the errors for which the manual says so. Others end it.
    private static func copy(
        _ source: String, to target: String, as name: String, _ settings: KafkaSettings
    ) async throws {
        let output = text(target)
        while true {
            do {
                try await withKafka(settings) { kafka in
                    try await kafka.transform(
                        text(source), group: target, transactionalID: "\(target)-\(name)"
                    ) { batch, transaction in
                        for record in batch {
                            try await transaction.enqueue(
                                record.value, to: output, partition: record.partition)
                        }
                    }
                }
            } catch let error as KafkaError where error.kind == .fenced || error.isOutcomeUnknown {
                say("worker \(name) starts again: \(error)", to: STDERR_FILENO)
                try await Task.sleep(for: .milliseconds(100))
            }
        }
    }

    /// Writes the records first. The time runs from the end of the first handler to that of the last.
    private static func wait(in name: String, _ count: Int, _ kafka: Kafka) async throws {
        let topic = text(name)
        for number in 0...count { try await kafka.enqueue("", key: "\(number)", to: topic) }
        try await kafka.flush()
        let (ends, ended) = AsyncStream<ContinuousClock.Instant>.makeStream()
        let service = Task {
            defer { ended.finish() }
            try await kafka.process(topic, group: name, concurrency: 64) { _ in
                try await Task.sleep(for: .milliseconds(10))
                ended.yield(.now)
            }
        }
        var times: [ContinuousClock.Instant] = []
        for await time in ends.prefix(count + 1) { times.append(time) }
        service.cancel()
        do { try await service.value } catch is CancellationError {}
        guard let first = times.first, let last = times.last else { return }
        say("\(Double(times.count - 1) / ((last - first) / .seconds(1)))")
    }
}

/// Writes a line at once, because the process may be killed.
private func say(_ line: String, to descriptor: Int32 = STDOUT_FILENO) {
    let text = line + "\n"
    // Safe: the system only reads the string's bytes, during the call.
    _ = unsafe write(descriptor, text, text.utf8.count)
}
