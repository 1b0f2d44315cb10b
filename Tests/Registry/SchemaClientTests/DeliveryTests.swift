import ApusBrokerHarness
import ApusEventsClient
import ApusHTTP
import ApusNetworking
import ApusSchemaClient
import ApusSchemas
import Testing

private struct Old: Codable { var n: Int }
private struct New: Codable, Hashable, Sendable {
    var n: Int
    var note: String?
}

/// The topic "t" has the numbers 1 and 2 in an old schema, the second with its id in a header, and
/// then a record whose schema does not exist. The registry is unusable at first.
private struct Scene {
    let mock: MockRegistry
    let kafka: Kafka
    let codec: RecordCodec<New>

    var topic: KafkaTopic<KafkaBytes?, New> { KafkaTopic("t", value: codec) }
    var events: EventTopic<String, New> { EventTopic("t", key: .utf8, value: codec) }

    static let header = KafkaHeader(
        "__value_schema_id", KafkaBytes(SchemaIdentifier.guid(SchemaGUID(1)).bytes))

    static func run(_ body: (Scene) async throws -> Void) async throws {
        let (broker, mock) = (
            try TestBroker(["transaction.state.log.num.partitions=1"]), try MockRegistry()
        )
        let registry = try mock.client()
        let old = try await registry.topic(
            "t", key: .utf8, value: .avro(Old.self, schema: record("R", "n 'long'")))
        let schema = record("R", "n 'long'", "note ['null','string'],'default':null")
        let codec = try await registry.codec(.avro(New.self, schema: schema), subject: "t-value")
        var settings = KafkaSettings(broker.address)
        (settings.requestTimeout, settings.operationTimeout) = (.seconds(600), .seconds(600))
        settings.closeTimeout = .seconds(600)
        settings.consumer.start = .earliest
        settings.consumer.fetchMaxWait = .milliseconds(50)
        try await withKafka(settings) { kafka in
            try await kafka.admin.createTopic("t", partitions: 1)
            try await kafka.send(Old(n: 1), key: "a", to: old)
            try await kafka.send(
                ProducerRecord(topic: "t", key: "b", value: KafkaBytes([4]), headers: [header]))
            try await kafka.send(
                ProducerRecord(topic: "t", key: "c", value: KafkaBytes([0, 0, 0, 0, 99, 2])))
            mock.fail(with: (.notFound, "a proxy's page"))
            try await body(Scene(mock: mock, kafka: kafka, codec: codec))
        }
        withExtendedLifetime(broker) {}
    }

    /// Runs `reader` through the outage, and returns the first `count` things that it has seen.
    func outlast(
        _ count: Int = 3,
        _ reader: @escaping @Sendable (@escaping @Sendable (String) -> Void) async throws -> Void
    )
        async -> [String]
    {
        let (seen, source) = AsyncStream<String>.makeStream()
        let task = Task { [mock] in
            defer { source.finish() }
            do {
                try await reader { source.yield(mock.contents.failure == nil ? $0 : "early \($0)") }
            } catch {
                source.yield("\(error)")
            }
        }
        await mock.waitForRequests(2)
        mock.fail(with: nil)
        var all: [String] = []
        for await item in seen.prefix(count) { all.append(item) }
        task.cancel()
        await task.value
        return all
    }
}

private func outcome(_ value: () throws -> New) -> String {
    do { return "\(try value().n)" } catch {
        let isFinal =
            (error as? KafkaError)?.kind == .decodingFailed
            || (error as? EventLogError)?.kind == .decodingFailed
        return isFinal && "\(error)".contains("no schema 99") ? "undecodable" : "\(error)"
    }
}

@Suite("An unusable registry pauses delivery, and only a missing schema fails a record")
struct DeliveryTests {
    private let expected = ["1", "2", "undecodable"]

    @Test("consume commits nothing that it has not handed out, and throws after outageTimeout")
    func consume() async throws {
        try await Scene.run { scene in
            var impatient = scene.kafka.settings.consumer
            impatient.outageTimeout = .zero
            try await scene.kafka.consume(scene.topic, group: "g", settings: impatient) { records in
                let message = await failure { try await records.first { _ in true } }
                #expect(message.contains("offset 0 of t-0 cannot be decoded yet"))
                try await records.commit()
            }
            scene.mock.fail(with: (.unauthorized, ""))
            let seen = await scene.outlast { see in
                try await scene.kafka.consume(scene.topic, group: "g") { records in
                    for try await batch in records.batches {
                        for record in batch { see(outcome { try record.value }) }
                    }
                }
            }
            #expect(seen == expected)
        }
    }

    @Test("process")
    func process() async throws {
        try await Scene.run { scene in
            let seen = await scene.outlast { see in
                try await scene.kafka.process(scene.topic, group: "g") { record in
                    see(outcome { try record.value })
                }
            }
            #expect(seen == expected)
        }
    }

    @Test(
        "work delivers each record once, and a dead letter keeps the header that names its schema")
    func work() async throws {
        try await Scene.run { scene in
            let (kafka, admin) = (scene.kafka, scene.kafka.admin)
            try await admin.createTopic(
                "dlq.t", partitions: 1, settings: ["errors.deadletterqueue.group.enable": "true"])
            try await admin.alterSettings(
                ofGroup: "g",
                [
                    "share.auto.offset.reset": "earliest",
                    "errors.deadletterqueue.topic.name": "dlq.t",
                    "errors.deadletterqueue.copy.record.enable": "true",
                ])
            let seen = await scene.outlast { see in
                try await kafka.work(on: scene.topic, shareGroup: "g") { record in
                    see(outcome { try record.value } + "×\(record.deliveryCount)")
                    if record.offset == 1 { throw UnprocessableRecord("two") }
                }
            }
            #expect(seen == expected.map { "\($0)×1" })
            let letter = try await kafka.read(KafkaTopic("dlq.t", value: scene.codec)) { records in
                try await records.first { _ in true }
            }
            #expect(try letter?.value == New(n: 2) && letter?.headers.last == Scene.header)
        }
    }

    @Test("an event log's readers")
    func eventLog() async throws {
        try await Scene.run { scene in
            let seen = await scene.outlast { see in
                try await scene.kafka.log.process(scene.events, as: "g") { event in
                    see(outcome { try event.value })
                }
            }
            #expect(seen == expected)
        }
    }

    @Test("a job waits for the schemas of its input, and for those of the state of an earlier run")
    func job() async throws {
        let (mock, store) = (try MockRegistry(), try LogStore.inMemory())
        let log = store.log
        func codec(_ fields: String) async throws -> RecordCodec<New> {
            let schema = record("R", "n 'long'", "note ['null','string'],'default':null\(fields)")
            return try await mock.client().codec(.avro(New.self, schema: schema), subject: "s")
        }
        let totals = EventTopic<String, Int64>("totals", key: .utf8, value: .integer)
        try await log.ensure(totals, keeping: .forever)
        for (writer, reader) in [(",'doc':'1'", ",'doc':'2'"), (",'doc':'3'", ",'doc':'4'")] {
            let input = EventTopic<String, New>("in", key: .utf8, value: try await codec(writer))
            try await log.ensure(input, keeping: .forever)
            try await log.append(New(n: 5), key: "k", to: input)
            let own = try await codec(reader)
            var job = StreamJob("sum")
            job.deadLetters = "dead"
            let state = job.state("sums", key: RecordCodec<String>.utf8, value: own)
            job.on(EventTopic<String, New>("in", key: .utf8, value: own)) { key, value, context in
                let sum = try (context.get(key, from: state)?.n ?? 0) + value.n
                try context.set(New(n: sum), for: key, in: state)
                try context.append(Int64(sum), key: key, to: totals)
            }
            try await log.run(job, until: .end)
        }
        #expect(try await log.table(totals).all == ["k": 10])
    }
}
