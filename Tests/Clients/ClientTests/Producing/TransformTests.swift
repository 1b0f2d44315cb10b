import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusClient

@Suite("Consume, transform and produce, against a broker")
struct TransformTests {
    private static let input = (0..<9).map { "\($0)" }
    private let output = KafkaTopic<String, String>("out", key: .utf8, value: .utf8)

    /// Fills "t" for `body`, and then expects each of its records once in "out".
    private func withPipeline(
        version: Int16, _ body: (Kafka, ConsumerSettings) async throws -> Void
    ) async throws {
        try await withTopic(transactionVersion: version) { cluster in
            _ = try await Admin(cluster).create(NewTopic(name: "out", partitions: 1))
            try await eventually { (try? await cluster.topic("out")) != nil }
            let kafka = cluster.kafka()
            for value in Self.input { try await kafka.enqueue(value, to: .text) }
            try await kafka.flush()
            var settings = ConsumerSettings()
            (settings.maxPollRecords, settings.fetchMaxWait) = (3, .milliseconds(20))
            (settings.sessionTimeout, settings.heartbeatInterval) = (
                .seconds(600), .milliseconds(100)
            )
            try await body(kafka, settings)

            // It becomes readable only after everything before it is committed or aborted.
            try await kafka.send("end", to: output)
            let values = try await kafka.read(output, settings: settings) { records in
                var values: [String] = []
                for try await record in records {
                    if try record.value == "end" { break }
                    values.append(try record.value)
                }
                return values
            }
            #expect(values == Self.input)
        }
    }

    @Test(
        "rule 16: a member that the group has dropped aborts, and rewinds to the committed offsets",
        arguments: [1, 2] as [Int16])
    func dropped(version: Int16) async throws {
        try await withPipeline(version: version) { kafka, given in
            var settings = given
            settings.groupProtocol = .classic
            let consumer = Shared<KafkaConsumer?>(nil)
            var hooks = ConsumerHooks()
            hooks.assigned = { change in consumer.change { $0 = change.consumer } }
            var seen: [String] = []
            try await kafka.transform(
                .text, group: "g", transactionalID: "x", until: .end, settings: settings,
                hooks: hooks
            ) { batch, transaction in
                for record in batch {
                    seen.append(try record.value)
                    try await transaction.send(record.value, to: output)
                    guard seen.count == 5 else { continue }
                    try await eventually { consumer.now != nil }
                    var leave = LeaveGroupRequest()
                    (leave.groupId, leave.members) = ("g", [.init()])
                    leave.members[0].memberId = try #require(consumer.now?.groupMetadata).memberID
                    _ = try await kafka.cluster.callCoordinator(of: "g", leave)
                }
            }
            #expect(seen.count { $0 == "4" } > 1 && seen.count { $0 == "0" } == 1)
        }
    }

    @Test(
        "rule 16: after an abort that the member survives, no record is skipped",
        arguments: [1, 2] as [Int16])
    func survived(version: Int16) async throws {
        try await withPipeline(version: version) { kafka, settings in
            var attempts = 0
            try await kafka.transform(
                .text, group: "g", transactionalID: "x", until: .end, settings: settings
            ) { batch, transaction in
                for record in batch { try await transaction.send(record.value, to: output) }
                attempts += 1
                // Before the group has any offsets, and after.
                guard attempts == 1 || attempts == 3 else { return }
                let stranger = GroupMetadata(
                    groupID: "g", generation: 1, memberID: "stranger", instanceID: nil)
                try await transaction.commit(batch.nextOffsets, as: stranger)
                Issue.record("the coordinator took offsets from a stranger")
            }
        }
    }

    @Test("an error of the body aborts and is thrown; the next call goes on from the last commit")
    func thrown() async throws {
        try await withPipeline(version: 2) { kafka, settings in
            for poison in ["4", nil] {
                var wasThrown = false
                do {
                    try await kafka.transform(
                        .text, group: "g", transactionalID: "x", until: .end, settings: settings
                    ) { batch, transaction in
                        for record in batch {
                            try await transaction.send(record.value, to: output)
                            if try record.value == poison { throw NeverHappened() }
                        }
                    }
                } catch is NeverHappened { wasThrown = true }
                #expect(wasThrown == (poison != nil))
            }
        }
    }

    @Test("the offset passes a trailing marker, so retention leaves it in range")
    func trailingMarker() async throws {
        try await withTopic { cluster in
            let kafka = cluster.kafka()
            try await kafka.transaction(id: "writer") { _ = try await $0.send("one", to: .text) }
            try await eventually { (try? await cluster.storedRecords().count) == 2 }
            try await kafka.transform(.text, group: "g", transactionalID: "x", until: .end) {
                _, _ in
            }
            try await eventually { await kafka.committed().first != nil }
            #expect(await kafka.committed() == [2])
        }
    }

    @Test("from the latest, a restart skips nothing: not in a quiet partition, not a failed batch")
    func startAtLatest() async throws {
        try await withTopic(partitions: 2) { cluster in
            let kafka = cluster.kafka()
            var settings = ConsumerSettings.brisk
            (settings.start, settings.commitInterval) = (.latest, .seconds(600))
            try await kafka.send("before", to: .text, partition: 1)
            let consumer = Shared<KafkaConsumer?>(nil)
            let hooks = ConsumerHooks(assigned: { new in consumer.change { $0 = new.consumer } })
            let first = Task { [settings] in
                try await kafka.transform(
                    .text, group: "g", transactionalID: "x", settings: settings, hooks: hooks
                ) { _, _ in throw NeverHappened() }
            }
            try await eventually { consumer.now?.positions.count == 2 }
            try await kafka.send("failed", to: .text, partition: 0)
            await #expect(throws: NeverHappened.self) { try await first.value }
            try await kafka.send("quiet", to: .text, partition: 1)
            var seen: [String] = []
            try await kafka.transform(
                .text, group: "g", transactionalID: "x", until: .end, settings: settings
            ) { batch, _ in seen += try batch.map { try $0.value } }
            #expect(seen.sorted() == ["failed", "quiet"])
        }
    }
}
