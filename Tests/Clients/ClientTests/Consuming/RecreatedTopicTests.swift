import ApusBrokerHarness
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusClient

@Suite("No record of a topic that was created again is skipped, against a broker")
struct RecreatedTopicTests {
    private static let new = (0..<8).map { "new \($0)" }

    private func fill(_ kafka: Kafka, _ values: [String]) async throws {
        try await kafka.admin.createTopic("t", partitions: 1)
        for value in values { try await kafka.enqueue(value, to: .text) }
        try await kafka.flush()
    }

    private func recreate(_ kafka: Kafka) async throws {
        try await kafka.admin.deleteTopic("t")
        try await fill(kafka, Self.new)
    }

    /// `body` begins the old topic, recreates it and stops. It notes each value that it handles.
    /// Then another member of group g must find all of the new records that are left.
    private func expectNoSkip(
        backlog: Int = 6, _ body: (Kafka, Shared<[String]>) async throws -> Void
    ) async throws {
        try await TestBroker.brisk().withClient { kafka in
            try await fill(kafka, (0..<backlog).map { "old \($0)" })
            let seen = Shared<[String]>([])
            do { try await body(kafka, seen) } catch let error as KafkaError
                where error.kind == .unknownTopic
            {}
            let rest = try await kafka.consume(.text, group: "g", until: .end) {
                try await $0.reduce(into: []) { $0.append(try $1.value) }
            }
            #expect(Set(seen.now + rest).isSuperset(of: Self.new))
        }
    }

    enum Commit: CaseIterable {
        case automatic, mark, markOffsets, all, later, record, offsets, byHand, transaction
    }

    @Test("consume, whichever way it commits", arguments: Commit.allCases, [false, true])
    func consuming(commit: Commit, hasNoticed: Bool) async throws {
        try await expectNoSkip { kafka, _ in
            var settings = kafka.settings.consumer
            let isMarked = commit == .mark || commit == .markOffsets
            settings.commitMode = commit == .automatic ? .automatic : isMarked ? .marked : .manual
            (settings.groupProtocol, settings.commitInterval) = (.classic, .seconds(600))
            // A full buffer keeps the consumer from fetching, and so from noticing.
            if !hasNoticed { settings.readAheadBytes = 1 }
            let losses = Shared(0)
            let hooks = ConsumerHooks(dataLost: { _ in losses.change { $0 += 1 } })
            try await kafka.consume(.text, group: "g", settings: settings, hooks: hooks) {
                records in
                let record = try #require(try await records.first { $0.offset == 4 })
                let (consumer, partition) = (records.consumer, record.topicPartition)
                try await recreate(kafka)
                if hasNoticed { try await eventually { losses.now > 0 } }
                if hasNoticed, isMarked { _ = try await records.first { $0.offset == 0 } }
                switch commit {
                case .automatic: break
                case .mark: consumer.markDone(record)
                case .markOffsets: consumer.markDone([partition: record.nextOffset])
                case .all: try await consumer.commit()
                case .later: consumer.commitLater()
                case .record: try await consumer.commit(record)
                case .offsets: try await consumer.commit([partition: record.nextOffset])
                case .byHand: try await consumer.commit([partition: GroupOffset(5)])
                case .transaction:
                    let member = try #require(consumer.groupMetadata)
                    try await kafka.transaction(id: "x") {
                        try await $0.commit([partition: record.nextOffset], as: member)
                    }
                }
            }
        }
    }

    @Test("process, with a backlog")
    func processing() async throws {
        // So many that the partition is paused.
        try await expectNoSkip(backlog: 2600) { kafka, seen in
            var settings = kafka.settings.consumer
            (settings.groupProtocol, settings.commitInterval) = (.classic, .seconds(600))
            settings.readAheadBytes = 1
            try await serve(until: { seen.now.contains("old 3") }) { [settings] in
                try await kafka.process(.text, group: "g", settings: settings) { record in
                    let value = try record.value
                    if value == "old 3" { try await recreate(kafka) }
                    seen.change { $0.append(value) }
                    if value == "old 4" { throw KafkaError(.unknownTopic, "the test stops here") }
                }
            }
        }
    }

    @Test("transform", arguments: [ConsumerSettings.GroupProtocol.classic, .consumer])
    func transforming(groupProtocol: ConsumerSettings.GroupProtocol) async throws {
        try await expectNoSkip { kafka, _ in
            var settings = kafka.settings.consumer
            (settings.groupProtocol, settings.maxPollRecords) = (groupProtocol, 3)
            // It stops at the first batch of the new topic.
            await #expect(throws: NeverHappened.self) {
                try await kafka.transform(
                    .text, group: "g", transactionalID: "x", settings: settings
                ) { batch, _ in
                    if try batch[0].value == "old 3" { try await recreate(kafka) }
                    if try batch[0].value.hasPrefix("new") { throw NeverHappened() }
                }
            }
        }
    }

    @Test("transform aborts when its input is deleted, and waits for the new topic")
    func deletedInput() async throws {
        try await TestBroker.brisk().withClient { kafka in
            try await fill(kafka, ["old 0"])
            let (events, seen) = (kafka.events, Shared<[String]>([]))
            let creating = Task {
                _ = await events.first { $0.kind == .transactionAborted }
                try await fill(kafka, Self.new)
            }
            let isDone = { await kafka.committed() == [8] }
            try await serve(until: isDone) {
                try await kafka.transform(.text, group: "g", transactionalID: "x") { batch, _ in
                    let values = try batch.map { try $0.value }
                    if values == ["old 0"] { try await kafka.admin.deleteTopic("t") }
                    seen.change { $0 += values }
                }
            }
            try await creating.value
            #expect(seen.now == ["old 0"] + Self.new)
        }
    }

    @Test("read")
    func reading() async throws {
        try await TestBroker.brisk().withClient { kafka in
            try await fill(kafka, ["old 0", "old 1"])
            let values = try await kafka.read(.text) { records in
                _ = try await records.first { $0.offset == 1 }
                try await recreate(kafka)
                return try await records.prefix(8).reduce(into: []) { $0.append(try $1.value) }
            }
            #expect(values == Self.new)
        }
    }

    @Test("work, while a job of the old topic runs")
    func working() async throws {
        try await TestBroker.brisk().withClient { kafka in
            try await kafka.admin.alterSettings(
                ofGroup: "q", ["share.auto.offset.reset": "earliest"])
            try await fill(kafka, ["old 0", "old 1"])
            let seen = Shared<Set<String>>([])
            try await serve(until: { seen.now.isSuperset(of: Self.new) }) {
                try await kafka.work(on: .text, shareGroup: "q") { record in
                    let value = try record.value
                    if value == "old 0" { try await recreate(kafka) }
                    seen.change { _ = $0.insert(value) }
                }
            }
        }
    }

    @Test("a coordinator that takes commits only by name gets none for a replaced topic")
    func byName() async throws {
        try await expectNoSkip { kafka, _ in
            let old = try await kafka.cluster.topic("t").id
            try await recreate(kafka)
            try await kafka.admin.createTopic("u", partitions: 1)
            var request = OffsetCommitRequest()
            request.groupId = "g"
            for (name, id) in [("t", old), ("u", try await kafka.cluster.topic("u").id)] {
                var topic = OffsetCommitRequest.OffsetCommitRequestTopic()
                (topic.name, topic.topicId, topic.partitions) = (name, id, [.init()])
                topic.partitions[0].committedOffset = 5
                request.topics.append(topic)
            }
            _ = await kafka.committed()
            let broker = try await kafka.cluster.describe(topics: []).brokers[0].id
            let call = BrokerCall(
                purpose: .commit, broker: broker, request: request, versionLimit: 9)
            guard
                case .response(_, .success(let response as OffsetCommitResponse)) =
                    await ConsumerRequests(kafka.cluster).send(call)
            else { throw NeverHappened() }
            let codes = response.topics.map { "\($0.name) \($0.partitions[0].errorCode)" }
            #expect(codes.sorted() == ["t \(ErrorCode.unknownTopicId.rawValue)", "u 0"])
        }
    }
}
