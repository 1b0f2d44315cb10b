import ApusBrokerHarness
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusClient

@Suite("consume and read, against a broker")
struct ConsumeTests {
    private let topic = KafkaTopic("t", value: RecordCodec<String>.utf8)

    /// Runs `body` with topic t, whose partitions hold "0", "1" and "2" each.
    private func withTopic(partitions: Int32, _ body: (Kafka) async throws -> Void) async throws {
        let broker = try TestBroker([
            "group.consumer.min.heartbeat.interval.ms=20",
            "group.consumer.heartbeat.interval.ms=20",
            "group.consumer.assignment.interval.ms=0",
        ])
        var settings = KafkaSettings.forTests(broker.address)
        settings.metadataMaximumAge = .milliseconds(50)
        settings.consumer.fetchMaxWait = .milliseconds(20)
        settings.consumer.heartbeatInterval = .milliseconds(20)
        settings.consumer.sessionTimeout = .seconds(600)
        settings.consumer.maxPollInterval = .seconds(600)
        try await withKafka(settings) { kafka in
            try await create("t", partitions: partitions, kafka)
            try await body(kafka)
        }
        withExtendedLifetime(broker) {}
    }

    private func create(_ name: String, partitions: Int32, _ kafka: Kafka) async throws {
        _ = try await Admin(kafka.cluster).create(NewTopic(name: name, partitions: partitions))
        try await eventually {
            let found = try? await Admin(kafka.cluster).offsets(
                of: (0..<partitions).map { TopicPartition(name, $0) }, at: .latest)
            return found?.values.allSatisfy { (try? $0.get()) != nil } == true
        }
        for index in 0..<partitions {
            try await TestRecords.append(
                3, to: TopicPartition(name, index), from: Timestamp(1000), kafka.cluster)
        }
    }

    private func committed(_ kafka: Kafka) async throws -> [Int64] {
        try await Admin(kafka.cluster).committedOffsets(of: "g").sorted { $0.key < $1.key }.map(
            \.value.offset.rawValue)
    }

    @Test("read gives typed records from a time to the end, and can seek")
    func read() async throws {
        try await withTopic(partitions: 2) { kafka in
            var seen: [String] = []
            try await kafka.read(topic, partitions: [1], from: .timestamp(2000), until: .end) {
                for try await record in $0 {
                    seen.append("\(try record.value) \(record.partition) \(record.timestamp)")
                    if seen.count == 2 {
                        try $0.consumer.seek(record.topicPartition, to: .offset(2))
                    }
                }
                let labels = ["topic": "t", "partition": "1"]
                #expect(kafka.metrics["records-lag", labels] == 0)
            }
            #expect(seen == ["1 1 2000", "2 1 3000", "2 1 3000"])
            #expect(kafka.metrics["records-consumed-total"] == 3)
            let missing = try await errorKind {
                try await kafka.read(topic, partitions: [2]) { _ in }
            }
            #expect(missing == .unknownTopic)
        }
    }

    @Test(
        "rule 20: break commits what is done and leaves the group; later use throws",
        arguments: [ConsumerSettings.GroupProtocol.consumer, .classic])
    func leaving(groupProtocol: ConsumerSettings.GroupProtocol) async throws {
        try await withTopic(partitions: 1) { kafka in
            var settings = kafka.settings.consumer
            settings.groupProtocol = groupProtocol
            let escaped = try await kafka.consume(topic, group: "g", settings: settings) {
                records in
                for try await record in records where record.offset == 1 { break }
                return records
            }
            #expect(try await committed(kafka) == [1])
            let group = try await Admin(kafka.cluster).describe(groups: ["g"])["g"]?.get()
            #expect(group?.members.isEmpty == true)
            #expect(try await errorKind { try await escaped.commit() } == .closed)
            #expect(try await errorKind { _ = try await escaped.nextBatch(within: nil) } == .closed)
            var rest: [String] = []
            try await kafka.consume(topic, group: "g", until: .end, settings: settings) { records in
                for try await batch in records.batches { rest += try batch.map { try $0.value } }
            }
            #expect(try await committed(kafka) == [3] && rest == ["1", "2"])
        }
    }

    @Test("rule 20: closing keeps its deadline when the broker has fallen silent")
    func silentBroker() async throws {
        let cluster = try ScriptedCluster()
        cluster.setTopic("t", leaders: [0])
        cluster.script { _, request in
            guard request.key == .fetch, try request.read(FetchRequest.self).sessionId == 0 else {
                return nil
            }
            var part = FetchResponse.FetchableTopicResponse()
            (part.topicId, part.partitions) = (TopicID(high: 7, low: 1), [try .records(0..<1)])
            var response = FetchResponse()
            (response.sessionId, response.responses) = (5, [part])
            return request.reply(response)
        }
        var settings = cluster.settings
        // Without the deadline, the request that ends the session would wait for a day.
        (settings.requestTimeout, settings.operationTimeout) = (.seconds(86_400), .seconds(86_400))
        settings.closeTimeout = .milliseconds(50)
        let value = try await withKafka(settings) { kafka in
            try await kafka.read(topic, from: .offset(0)) { records in
                for try await record in records { return try record.value }
                return "nothing"
            }
        }
        #expect(value == "v")
        withExtendedLifetime(cluster) {}
    }

    /// Consumes until it is cancelled, and keeps what it owns and what it has read.
    private func member(
        _ kafka: Kafka, _ settings: ConsumerSettings, owns: Shared<Int>, seen: Shared<[String]>,
        _ subscription: TopicSubscription = .topics(["t"])
    ) -> Task<Void, any Error> {
        let hooks = ConsumerHooks(
            assigned: { change in owns.change { $0 += change.partitions.count } },
            revoked: { change in owns.change { $0 -= change.partitions.count } },
            lost: { Issue.record("lost \($0.partitions)") })
        return Task {
            try await kafka.consume(
                subscription, key: topic.key, value: topic.value, group: "g", settings: settings,
                hooks: hooks
            ) { records in
                for try await record in records {
                    seen.change { $0.append("\(record.topicPartition)@\(record.offset)") }
                }
            }
        }
    }

    @Test(
        "members share partitions, take over, notice added ones (rule 6), and repeat no record",
        arguments: [nil, PartitionAssignor.range, .cooperativeSticky])
    func sharing(assignor: PartitionAssignor?) async throws {
        try await withTopic(partitions: 4) { kafka in
            var settings = kafka.settings.consumer
            if let assignor {
                (settings.groupProtocol, settings.assignors) = (.classic, [assignor])
            }
            let (first, second, seen) = (Shared(0), Shared(0), Shared<[String]>([]))
            let one = member(kafka, settings, owns: first, seen: seen)
            defer { one.cancel() }
            try await eventually { seen.now.count == 12 }
            let two = member(kafka, settings, owns: second, seen: seen)
            defer { two.cancel() }
            try await eventually { first.now == 2 && second.now == 2 }
            one.cancel()
            await #expect(throws: CancellationError.self) { try await one.value }
            try await Admin(kafka.cluster).setPartitions(of: "t", to: 5)
            try await eventually { second.now == 5 }
            for index in 0..<5 as Range<Int32> {
                try await TestRecords.append(
                    1, to: TopicPartition("t", index), from: Timestamp(1), kafka.cluster)
            }
            try await eventually { Set(seen.now).count == 17 }
            two.cancel()
            _ = await two.result
            #expect(seen.now.count == 17 && first.now == 0)
        }
    }

    @Test("a pattern matches whole names, also of topics that are created later")
    func pattern() async throws {
        try await withTopic(partitions: 1) { kafka in
            let (owns, seen) = (Shared(0), Shared<[String]>([]))
            let task = member(
                kafka, kafka.settings.consumer, owns: owns, seen: seen, .pattern("t.?"))
            defer { task.cancel() }
            try await eventually { seen.now.count == 3 }
            try await create("too-long", partitions: 1, kafka)
            try await create("tu", partitions: 1, kafka)
            try await eventually { seen.now.count == 6 }
            #expect(owns.now == 2 && seen.now.last == "tu-0@2")
            task.cancel()
            _ = await task.result
        }
    }

    @Test("a member that waits for others to join can be cancelled, and leaves at once")
    func cancelledJoin() async throws {
        try await withTopic(partitions: 1) { kafka in
            // It will not join again, and has ten minutes to.
            let silent = try await TestMember.joinClassic(
                "g", topic: "t", partitions: [0], kafka.cluster)
            var settings = kafka.settings.consumer
            settings.groupProtocol = .classic
            let task = member(kafka, settings, owns: Shared(0), seen: Shared([]))
            defer { task.cancel() }
            let admin = Admin(kafka.cluster)
            try await eventually {
                (try? await admin.describe(groups: ["g"])["g"]?.get())?.state
                    == "PreparingRebalance"
            }
            task.cancel()
            _ = await task.result
            #expect(
                try await admin.describe(groups: ["g"])["g"]?.get().members.map(\.id) == [silent])
        }
    }

    @Test("rule 13: a committed offset beyond the log throws, or is reported and reset")
    func lostOffset() async throws {
        try await withTopic(partitions: 1) { kafka in
            _ = try await Admin(kafka.cluster).setOffsets(
                of: "g", to: [TopicPartition("t", 0): Offset(9)])
            var settings = kafka.settings.consumer
            let losses = Shared<[DataLoss]>([])
            let hooks = ConsumerHooks(dataLost: { loss in losses.change { $0.append(loss) } })
            var count = 0
            func consume() async throws {
                try await kafka.consume(
                    topic, group: "g", until: .end, settings: settings, hooks: hooks
                ) { for try await _ in $0 { count += 1 } }
            }
            #expect(try await errorKind(consume) == .offsetOutOfRange)
            settings.resetsOutOfRange = true
            try await consume()
            try await eventually { losses.now.map { [$0.offset, $0.resumeOffset] } == [[9, 0]] }
            #expect(count == 3)
        }
    }

    @Test("settings are read from Kafka's properties, and bad ones are refused")
    func settings() async throws {
        let settings = try KafkaSettings(properties: [
            "partition.assignment.strategy":
                "roundrobin, org.apache.kafka.clients.consumer.RangeAssignor",
            "auto.offset.reset": "latest", "enable.auto.commit": "false",
        ]).consumer
        #expect(settings.assignors == [.roundRobin, .range] && settings.groupProtocol == .classic)
        #expect(settings.start == .latest && settings.resetsOutOfRange)
        #expect(settings.commitMode == .manual)
        #expect(throws: KafkaError.self) {
            try KafkaSettings(properties: ["partition.assignment.strategy": "sticky"])
        }
        var bad = settings
        bad.maxPollRecords = 0
        #expect(throws: KafkaError.self) { try bad.validate() }
        #expect(throws: KafkaError.self) { try TopicSubscription.pattern("(").validate() }
    }
}
