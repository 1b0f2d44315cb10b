internal import ApusEventsClient
internal import ApusPrimitives
internal import Glibc

/// The same work through `EventLog` and through the store's or the client's own typed calls.
struct EventLayerScenario: Scenario {
    let name = "events-layer"
    let summary = "processor time of EventLog, beside the direct calls of the store and the client"

    /// The three things that are measured. Each gets a topic's name, and returns how many records it saw.
    private struct Calls {
        let append: @Sendable (String) async throws -> Int
        let read: @Sendable (String) async throws -> Int
        let transform: @Sendable (String) async throws -> Int
    }

    private static let batch = 1000
    private static let keys = (0..<batch).map { "customer-\($0)" }
    private static let value = String(repeating: "x", count: 100)

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        try bench.withDirectory { (path) throws(BenchmarkFailed) in
            let broker = try bench.startBroker(in: path, ["group.initial.rebalance.delay.ms=0"])
            let (servers, batches) = ("127.0.0.1:\(broker.port)", bench.scaled(500))
            let figures = try blocking {
                let store = try await LogStore.open(path + "/store")
                let local = try await Self.compare(
                    "store", store.log, Self.direct(store, batches), batches, rounds: bench.rounds)
                try await store.close()
                return try await local
                    + withKafka(servers) { kafka in
                        try await Self.compare(
                            "client", kafka.log, Self.direct(kafka, batches), batches,
                            rounds: bench.rounds)
                    }
            }
            try broker.stop()
            return figures
        }
    }

    private static func compare(
        _ backend: String, _ log: EventLog, _ direct: Calls, _ batches: Int, rounds: Int
    ) async throws -> [Figure] {
        var least = [[Double]](repeating: [.infinity, .infinity, .infinity], count: 2)
        for round in 0..<rounds {
            for (side, calls) in [layered(log, batches), direct].enumerated() {
                let name = "t-\(round)-\(side)"
                for topic in [name, name + "-out"] {
                    try await log.ensure(typed(topic), partitions: 4, keeping: .forever)
                }
                for (step, call) in [calls.append, calls.read, calls.transform].enumerated() {
                    let began = ownProcessorSeconds()
                    let count = try await call(name)
                    guard count == batches * batch else {
                        throw BenchmarkFailed("\(count) records were seen")
                    }
                    let each = (ownProcessorSeconds() - began) * 1e9 / Double(count)
                    least[side][step] = min(least[side][step], each)
                }
            }
        }
        return ["append, 1,000 at a time", "read", "transform"].enumerated().map { step, what in
            Figure(
                what: "\(backend): \(what)", unit: "ns a record", ours: least[0][step],
                limit: least[1][step], budget: .ratioAtMost(1.15))
        }
    }

    private static func typed(_ name: String) -> EventTopic<String, String> {
        EventTopic(name, key: .utf8, value: .utf8)
    }

    private static func layered(_ log: EventLog, _ batches: Int) -> Calls {
        Calls { name in
            let topic = typed(name)
            for _ in 0..<batches {
                try await log.append {
                    for key in keys { try $0.append(value, key: key, to: topic) }
                }
            }
            return batches * batch
        } read: { name in
            try await log.read(typed(name), until: .end) { events in
                var count = 0
                for try await event in events where try event.value != event.key { count += 1 }
                return count
            }
        } transform: { name in
            var count = 0
            let out = typed(name + "-out")
            try await log.transform(typed(name), as: name, until: .end) { batch, output in
                for event in batch { try output.append(event.value, key: event.key, to: out) }
                count += batch.count
            }
            return count
        }
    }

    private static func direct(_ store: LogStore, _ batches: Int) -> Calls {
        @Sendable func typed(_ name: String) async throws -> TypedTopic<String, String> {
            TypedTopic(try await store.topic(name), key: .utf8, value: .utf8)
        }
        return Calls { name in
            let topic = try await typed(name)
            for _ in 0..<batches {
                try await topic.topic.append(
                    keys.map { try topic.record(value, key: $0) }, durability: .synced)
            }
            return batches * batch
        } read: { name in
            var count = 0
            for try await record in try await typed(name).records()
            where try record.value != record.key {
                count += 1
            }
            return count
        } transform: { name in
            var count = 0
            let (input, out) = (try await typed(name), try await typed(name + "-out"))
            let work = input.topic.records(try store.cursor(named: name))
            for try await chunk in work.chunks {
                try await store.transaction { transaction in
                    let records = try chunk.map(input.typed).map {
                        try out.record($0.value, key: $0.key)
                    }
                    try transaction.append(records, to: out.topic)
                    try transaction.commit(work)
                }
                count += chunk.count
            }
            return count
        }
    }

    private static func direct(_ kafka: Kafka, _ batches: Int) -> Calls {
        @Sendable func typed(_ name: String) -> KafkaTopic<String, String> {
            KafkaTopic(name, key: .utf8, value: .utf8)
        }
        return Calls { name in
            let topic = typed(name)
            for _ in 0..<batches {
                for key in keys { try await kafka.enqueue(value, key: key, to: topic) }
                try await kafka.flush()
            }
            return batches * batch
        } read: { name in
            try await kafka.read(typed(name), until: .end) { records in
                var count = 0
                for try await record in records where try record.value != record.key { count += 1 }
                return count
            }
        } transform: { name in
            var (count, settings) = (0, kafka.settings.consumer)
            // As many as the layer takes at once.
            settings.maxPollRecords = 1000
            let out = typed(name + "-out")
            try await kafka.transform(
                typed(name), group: name, transactionalID: name, until: .end, settings: settings
            ) { batch, transaction in
                for record in batch {
                    try await transaction.enqueue(record.value, key: record.key, to: out)
                }
                count += batch.count
            }
            return count
        }
    }
}

/// Runs async code from a scenario, which blocks.
func blocking<Success: Sendable>(_ body: @escaping @Sendable () async throws -> Success)
    throws(BenchmarkFailed) -> Success
{
    let (result, isDone) = (Watched<Result<Success, BenchmarkFailed>?>(nil), WakeUp())
    Task {
        do {
            let value = try await body()
            result.update { $0 = .success(value) }
        } catch {
            result.update { $0 = .failure(BenchmarkFailed("\(error)")) }
        }
        isDone.wake()
    }
    while true {
        if let result = result.value { return try result.get() }
        isDone.sleep()
    }
}

/// Processor time of all threads of this process so far.
func ownProcessorSeconds() -> Double {
    var time = timespec()
    unsafe clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &time)
    return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
}
