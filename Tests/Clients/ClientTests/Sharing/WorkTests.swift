import ApusBrokerHarness
import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusClient

@Suite("Workers share a partition, against a broker") struct WorkTests {
    private let jobs = KafkaTopic<String?, String>("jobs", key: .optional(.utf8), value: .utf8)
    private let partition = KafkaPartition("jobs", 0)

    private struct Broken: Error {}

    /// A topic of one partition with these values, and a share group g that starts at the first.
    private func withJobs(_ values: [String], _ body: (Kafka) async throws -> Void) async throws {
        let broker = try TestBroker()
        try await withKafka(.forTests(broker.address)) { kafka in
            try await kafka.admin.createTopic("jobs", partitions: 1)
            for value in values { try await kafka.enqueue(value, key: nil, to: jobs) }
            try await kafka.flush()
            try await kafka.admin.setStartOffsets(ofShareGroup: "g", to: [partition: 0])
            try await body(kafka)
        }
        broker.stop()
    }

    private func stop(_ worker: Task<Void, any Error>) async {
        worker.cancel()
        await #expect(throws: CancellationError.self) { try await worker.value }
    }

    @Test("returning accepts, throwing releases up to the limit, and the rest are dead letters")
    func outcomes() async throws {
        try await withJobs(["good", "flaky", "poison", "invalid"]) { kafka in
            _ = try await kafka.transaction(id: "tx") {
                try await $0.enqueue("last", key: nil, to: jobs)
            }
            try await kafka.admin.createTopic(
                "dlq.jobs", partitions: 1, settings: ["errors.deadletterqueue.group.enable": "true"]
            )
            try await kafka.admin.alterSettings(
                ofGroup: "g",
                [
                    "errors.deadletterqueue.topic.name": "dlq.jobs",
                    "errors.deadletterqueue.copy.record.enable": "true",
                    "share.retry.backoff.ms": "10",
                ])
            try await eventually {
                let settings = try? await Admin(kafka.cluster).settings(of: .group("g"))
                return settings?.contains { $0.value == "dlq.jobs" } == true
            }
            let seen = Shared<[String: [Int]]>([:])
            let worker = Task {
                try await kafka.work(on: jobs, shareGroup: "g", concurrency: 3) { record in
                    let value = try record.value
                    seen.change { $0[value, default: []].append(record.deliveryCount) }
                    if value == "invalid" { throw UnprocessableRecord("no address") }
                    if value == "poison" || value == "flaky" && record.deliveryCount == 1 {
                        throw Broken()
                    }
                }
            }
            try await eventually {
                (try? await kafka.admin.startOffsets(ofShareGroup: "g")) == [partition: 6]
            }
            await stop(worker)
            #expect(
                seen.now == [
                    "good": [1], "flaky": [1, 2], "poison": [1, 2, 3, 4, 5], "invalid": [1],
                    "last": [1],
                ])
            #expect(try await kafka.admin.lag(of: "g") == [partition: 0])
            let letters = try await kafka.read(KafkaTopic("dlq.jobs"), until: .end) { records in
                var values: Set<KafkaBytes?> = []
                for try await record in records { values.insert(record.rawValue) }
                return values
            }
            #expect(letters == ["invalid", "poison"])
            try await kafka.admin.deleteStartOffsets(ofShareGroup: "g", topic: "jobs")
            #expect(try await kafka.admin.startOffsets(ofShareGroup: "g") == [:])
        }
    }

    @Test("two workers hold a record each, and a shutdown lets their handlers finish")
    func sharing() async throws {
        try await withJobs(["a", "b", "c"]) { kafka in
            let (begun, gate) = (Shared<[String]>([]), Promise<Void>())
            let workers = (0..<2).map { _ in
                Task {
                    try await kafka.work(on: jobs, shareGroup: "g") { record in
                        let value = try record.value
                        begun.change { $0.append(value) }
                        try await gate.value
                    }
                }
            }
            try await eventually { begun.now.count == 2 }
            let group = try await kafka.admin.describeGroup("g")
            #expect(group.groupProtocol == "share")
            #expect(group.members.map(\.assignment) == [[partition], [partition]])
            for worker in workers { worker.cancel() }
            gate.succeed()
            for worker in workers { await stop(worker) }
            #expect(begun.now.sorted() == ["a", "b"])
            #expect(try await kafka.admin.describeGroup("g").members.isEmpty)
            #expect(try await kafka.admin.lag(of: "g") == [partition: 1])
        }
    }
}
