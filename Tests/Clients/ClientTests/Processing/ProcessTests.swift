import ApusBrokerHarness
import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusClient

@Suite("A consumer service handles each record, and commits only what is finished")
struct ProcessTests {
    private let jobs = KafkaTopic<String, String>("jobs", key: .utf8, value: .utf8)

    private struct Broken: Error {}

    /// A topic of one partition with these values. The key is a value's first letter.
    private func withJobs(
        _ values: [String], closeTimeout: Duration? = nil, _ body: (Kafka) async throws -> Void
    ) async throws {
        let broker = try TestBroker([
            "group.consumer.min.heartbeat.interval.ms=50",
            "group.consumer.heartbeat.interval.ms=50",
        ])
        var settings = KafkaSettings.forTests(broker.address)
        settings.consumer.commitInterval = .milliseconds(10)
        settings.consumer.sessionTimeout = .seconds(600)
        try await withKafka(settings) { kafka in
            try await kafka.admin.createTopic("jobs", partitions: 1)
            for value in values {
                try await kafka.enqueue(value, key: String(value.prefix(1)), to: jobs)
            }
        }
        settings.closeTimeout = closeTimeout ?? settings.closeTimeout
        try await withKafka(settings, body)
        broker.stop()
    }

    private func committed(_ kafka: Kafka, _ topic: String = "jobs") async -> Int64? {
        try? await kafka.admin.committedOffsets(of: "g")[KafkaPartition(topic, 0)]
    }

    private func stop(_ service: Task<Void, any Error>) async {
        service.cancel()
        await #expect(throws: CancellationError.self) { try await service.value }
    }

    private func deadLetters(_ kafka: Kafka) async throws -> [ConsumerRecord<
        KafkaBytes?, KafkaBytes?
    >] {
        try await kafka.read(KafkaTopic("dlt"), until: .end) { records in
            var all: [ConsumerRecord<KafkaBytes?, KafkaBytes?>] = []
            for try await record in records { all.append(record) }
            return all
        }
    }

    @Test("other keys go on while one waits, and a shutdown lets its handler finish")
    func concurrentKeys() async throws {
        try await withJobs(["a0", "b1", "b2", "c3", "c4"]) { kafka in
            let (done, gate) = (Shared<[String]>([]), Promise<Void>())
            let service = Task {
                try await kafka.process(jobs, group: "g", concurrency: 3) { record in
                    let value = try record.value
                    if value == "b1" { try await gate.value }
                    done.change { $0.append(value) }
                }
            }
            try await eventually { done.now.count == 3 }
            try await eventually { await committed(kafka) == 1 }
            #expect(done.now.filter { $0 != "a0" } == ["c3", "c4"])
            service.cancel()
            gate.succeed()
            await stop(service)
            // b2 starts only if b1 ends before the shutdown begins.
            #expect(done.now.contains("b1"))
            #expect(await committed(kafka) == (done.now.contains("b2") ? 5 : 2))
        }
    }

    @Test(
        "a handler that outlasts the shutdown is cancelled, and its record is read again",
        arguments: [true, false])
    func slowShutdown(handlerThrows: Bool) async throws {
        try await withJobs(["a0", "b1"], closeTimeout: .milliseconds(20)) { kafka in
            let isWaiting = Shared(false)
            let service = Task {
                try await kafka.process(jobs, group: "g", deadLetters: "dlt") { record in
                    guard record.offset == 1 else { return }
                    isWaiting.change { $0 = true }
                    do { try await Promise<Void>().value } catch {
                        if handlerThrows { throw error }
                    }
                }
            }
            try await eventually { await committed(kafka) == 1 && isWaiting.now }
            await stop(service)
            #expect(await committed(kafka) == 1)
            #expect(
                try await kafka.admin.offsets(of: "dlt", at: .latest).values.allSatisfy { $0 == 0 })
        }
    }

    @Test("a failing record is retried in place, then by topic and not early, then dead-lettered")
    func retries() async throws {
        try await withJobs(["a0", "bad", "c2"]) { kafka in
            let calls = Shared<[(topic: String, time: Int64)]>([])
            let steps: [RetryStep] = [
                .inPlace(times: 2, after: .milliseconds(1)), .topic(after: .milliseconds(150)),
                .inPlace(times: 1, after: .zero),
            ]
            let service = Task {
                try await kafka.process(jobs, group: "g", retry: steps, deadLetters: "dlt") {
                    record in
                    guard try record.value == "bad" else { return }
                    calls.change { $0.append((record.topic, PosixClock().wall().rawValue)) }
                    throw Broken()
                }
            }
            try await eventually { await committed(kafka, "jobs-retry-0") == 1 }
            try await eventually { await committed(kafka) == 3 }
            await stop(service)
            try #require(
                calls.now.map(\.topic) == ["jobs", "jobs", "jobs", "jobs-retry-0", "jobs-retry-0"])
            #expect(calls.now[3].time - calls.now[2].time >= 150)
            let letters = try await deadLetters(kafka)
            #expect(letters.map(\.rawKey) == ["b"] && letters.map(\.rawValue) == ["bad"])
            let expected: [String: KafkaBytes] = [
                "kafka_dlt-original-topic": "jobs", "kafka_dlt-original-partition": [0, 0, 0, 0],
                "kafka_dlt-original-offset": [0, 0, 0, 0, 0, 0, 0, 1],
                "kafka_dlt-original-consumer-group": "g", "retry_topic-attempts": [0, 0, 0, 3],
                "kafka_dlt-exception-message": "Broken()",
            ]
            for (name, value) in expected {
                #expect(letters.first?.headers.filter { $0.name == name }.map(\.value) == [value])
            }
        }
    }

    @Test("undecodable and unprocessable records skip the retries, and keep their bytes")
    func fatal() async throws {
        try await withJobs(["spam"]) { kafka in
            try await kafka.send(ProducerRecord(topic: "jobs", value: [0xff]))
            let calls = Shared(0)
            let steps: [RetryStep] = [.inPlace(times: 5, after: .zero), .topic(after: .zero)]
            let service = Task {
                try await kafka.process(jobs, group: "g", retry: steps, deadLetters: "dlt") {
                    record in
                    calls.change { $0 += 1 }
                    throw UnprocessableRecord(try record.value)
                }
            }
            try await eventually { await committed(kafka) == 2 }
            await stop(service)
            #expect(try await deadLetters(kafka).map(\.rawValue) == ["spam", [0xff]])
            #expect(calls.now == 2)
        }
    }

    @Test("without dead letters, a failure ends the service before its record")
    func noDeadLetters() async throws {
        try await withJobs(["a0", "b1", "c2"]) { kafka in
            await #expect(throws: Broken.self) {
                try await kafka.process(jobs, group: "g") { if $0.offset == 1 { throw Broken() } }
            }
            #expect(await committed(kafka) == 1)
        }
    }

    @Test("a group that starts at the end reads its own old retries, and not another group's")
    func sharedRetryTopic() async throws {
        try await withJobs(["old"]) { kafka in
            try await kafka.admin.createTopic("jobs-retry-0", partitions: 1)
            for group: KafkaBytes in ["other", "g"] {
                let header = KafkaHeader("kafka_dlt-original-consumer-group", group)
                try await kafka.send(
                    ProducerRecord(topic: "jobs-retry-0", value: group, headers: [header]))
            }
            var settings = kafka.settings.consumer
            settings.start = .latest
            let seen = Shared<[KafkaBytes?]>([])
            let service = Task { [settings] in
                try await kafka.process(
                    jobs, group: "g", retry: [.topic(after: .zero)], settings: settings
                ) { record in seen.change { $0.append(record.rawValue) } }
            }
            try await eventually { await committed(kafka, "jobs-retry-0") == 2 }
            await stop(service)
            #expect(seen.now == ["g"])
        }
    }

    @Test("rule 8: a revocation waits for the running handler, and commits its record")
    func revocation() async throws {
        try await withJobs(["a0", "a1"]) { kafka in
            var settings = kafka.settings.consumer
            // Every rebalance revokes all partitions, and only that commits.
            (settings.groupProtocol, settings.assignors) = (.classic, [.range])
            (settings.heartbeatInterval, settings.commitInterval) = (
                .milliseconds(20), .seconds(600)
            )
            let (started, gate) = (Shared<[Int64]>([]), Promise<Void>())
            func member() -> Task<Void, any Error> {
                Task { [settings] in
                    try await kafka.process(jobs, group: "g", settings: settings) { record in
                        started.change { $0.append(record.offset) }
                        try await gate.value
                    }
                }
            }
            let one = member()
            try await eventually { started.now == [0] }
            let other = member()
            try await eventually { (try? await kafka.admin.describeGroup("g"))?.members.count == 2 }
            gate.succeed()
            try await eventually { started.now.count >= 2 }
            try await eventually { (try? await kafka.admin.describeGroup("g"))?.state == "Stable" }
            #expect(await committed(kafka) ?? 0 >= 1)
            await stop(one)
            await stop(other)
            #expect(started.now == [0, 1])
        }
    }

    @Test("rule 8: a lost partition's handler is cancelled, and its record is not committed")
    func loss() async throws {
        try await withJobs(["a0"], closeTimeout: .seconds(3600)) { kafka in
            var settings = kafka.settings.consumer
            // The second member with this id fences the first.
            (settings.groupProtocol, settings.instanceID) = (.classic, "only")
            (settings.heartbeatInterval, settings.commitMode) = (.milliseconds(20), .manual)
            let steps = Shared<[String]>([])
            let service = Task { [settings] in
                try await kafka.process(jobs, group: "g", settings: settings) { _ in
                    steps.change { $0.append("started") }
                    try? await Promise<Void>().value
                    steps.change { $0.append("cancelled") }
                }
            }
            try await eventually { steps.now == ["started"] }
            try await kafka.consume(jobs, group: "g", settings: settings) { _ in
                try await eventually { steps.now.count == 2 }
            }
            #expect(try await errorKind { try await service.value } == .fenced)
            #expect(try await kafka.admin.committedOffsets(of: "g").values.allSatisfy { $0 == 0 })
        }
    }

    @Test("arguments that cannot work are refused")
    func arguments() async throws {
        try await withKafka(TestBroker.nobody) { kafka async throws in
            #expect(
                try await errorKind {
                    try await kafka.process(jobs, group: "g", concurrency: 0) { _ in }
                }
                    == .invalidArgument)
            #expect(
                try await errorKind {
                    try await kafka.process(jobs, group: "g", deadLetters: "jobs") { _ in }
                } == .invalidArgument)
        }
    }
}
