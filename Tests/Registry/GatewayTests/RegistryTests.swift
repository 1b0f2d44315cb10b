import ApusBrokerHarness
import ApusClient
import ApusJSONText
import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusGateway

@Suite("The registry and its broker")
struct RegistryTests {
    private let int = schemaBody(#""int""#)

    private func fixed(_ size: Int, doc: String = "") -> String {
        schemaBody(#"{"type":"fixed","name":"F","size":\#(size),"doc":"\#(doc)"}"#)
    }

    @Test(
        "its topic is synced in a cluster that opts out, unless the topic itself does",
        arguments: [nil, [:], [KafkaAdmin.syncSetting: "false"]] as [[String: String]?])
    func synced(existing: [String: String]?) async throws {
        let broker = try RunningRegistry.broker()
        try await withKafka(KafkaSettings(broker.address)) { kafka in
            if var settings = existing {
                settings["cleanup.policy"] = "compact"
                try await kafka.admin.createTopic("_schemas", partitions: 1, settings: settings)
            }
            await (try RunningRegistry(broker)).stop()
            let expected = existing?[KafkaAdmin.syncSetting] ?? "true"
            try await eventually {
                try await kafka.admin.settings(ofTopic: "_schemas")[KafkaAdmin.syncSetting]
                    == expected
            }
        }
        broker.stop()
    }

    @Test(
        "two instances give out distinct ids, share transactions, and know each other's ids at once"
    )
    func racing() async throws {
        let broker = try RunningRegistry.broker()
        let both = [try await RunningRegistry(broker), try await RunningRegistry(broker)]
        let ids = await withTaskGroup(of: String.self) { tasks in
            for size in 1...40 {
                tasks.addTask {
                    let answer = await both[size % 2].call(
                        "POST /subjects/s\(size)/versions", fixed(size))
                    let id = String(answer.dropFirst(4).filter(\.isNumber))
                    let schema = await both[1 - size % 2].call("GET /schemas/ids/\(id)/schema")
                    #expect(schema.contains(#""size":\#(size)"#), "\(answer)")
                    return id
                }
            }
            return await tasks.reduce(into: Set<String>()) { $0.insert($1) }
        }
        #expect(ids == Set((1...40).map { "\($0)" }))
        #expect(both.map { $0.registry.meters[.transactions] }.reduce(0, +) < 40)
        for one in both { await one.stop() }
        broker.stop()
    }

    @Test(
        "a topic that could lose schemas is refused, and a small limit fails only the large schema")
    func topics() async throws {
        let broker = try RunningRegistry.broker()
        try await withKafka(broker.address) { kafka in
            let small = ["cleanup.policy": "compact", "max.message.bytes": "4000"]
            try await kafka.admin.createTopic("wide", partitions: 2, settings: small)
            try await kafka.admin.createTopic(
                "lossy", partitions: 1, settings: ["cleanup.policy": "compact,delete"])
            try await kafka.admin.createTopic("_schemas", partitions: 1, settings: small)
        }
        for (topic, words) in [("wide", "has 2 partitions"), ("lossy", "would lose schemas")] {
            let error = await #expect(throws: UnusableTopic.self) {
                try await RunningRegistry(broker) { $0.topic = topic }
            }
            #expect(error?.description.contains(words) == true)
        }
        let running = try await RunningRegistry(broker)
        async let large = running.call(
            "POST /subjects/l/versions", fixed(1, doc: String(repeating: "x", count: 5000)))
        async let small = running.call("POST /subjects/s/versions", int)
        let answers = await [large, small]
        #expect(answers[0].contains("42209") && answers[1] == #"200 {"id":1}"#, "\(answers)")
        await running.stop()
        broker.stop()
    }

    @Test("it does not write with read.only, or while another registry's group has a member")
    func takeover() async throws {
        let broker = try RunningRegistry.broker()
        try await withKafka(broker.address) { kafka in
            try await kafka.admin.createTopic(
                "_schemas", partitions: 1, settings: ["cleanup.policy": "compact"])
            let key = RecordKey.schema(VersionKey(Subject("old"), 1)).bytes
            let record = ProducerRecord(
                topic: "_schemas", key: KafkaBytes(key), value: #"{"id":8,"schema":"\"int\""}"#)
            try await kafka.send(record)
            let (reader, writer) = (
                try await RunningRegistry(broker) { $0.isReadOnly = true },
                try await RunningRegistry(broker)
            )
            try await kafka.consume(KafkaTopic("_schemas"), group: "schema-registry") { records in
                _ = try await records.nextBatch(within: nil)
                for (one, words) in [
                    (reader, "read.only=true"), (writer, "group schema-registry has members"),
                ] {
                    let (known, new) = (
                        await one.call("POST /subjects/old/versions", int),
                        await one.call("POST /subjects/new/versions", int)
                    )
                    #expect(
                        known == #"200 {"id":8}"# && new.contains("42205") && new.contains(words),
                        "\(new)")
                }
            }
            #expect(await writer.call("POST /subjects/new/versions", fixed(1)) == #"200 {"id":9}"#)
            for one in [reader, writer] { await one.stop() }
        }
        broker.stop()
    }

    @Test("while its topic is gone it serves what it knows, and in a new one it reuses no id")
    func lostTopic() async throws {
        let broker = try RunningRegistry.broker()
        let running = try await RunningRegistry(broker)
        _ = await running.call("POST /subjects/s/versions", int)
        try await withKafka(broker.address) { kafka in
            let key: KafkaBytes = #"{"keytype":"CONFIG","subject":"s","magic":0}"#
            try await kafka.send(
                ProducerRecord(topic: "_schemas", key: key, value: #"{"compatibilityLevel":{}}"#))
            let console = ConsoleRoutes(registry: running.registry, rights: nil)
            let listed = try await console.answer("/apus/subjects", body: .empty)
            #expect(listed.compact.contains(#""level":null"#))
            try await kafka.admin.deleteTopic("_schemas")
            try await eventually { await running.call("GET /schemas/ids/2").hasPrefix("503") }
            await #expect(throws: RegistryError.self) {
                try await console.answer("/apus/schema", body: Bytes(#"{"subject":"t"}"#))
            }
            let known = [
                await running.call("GET /schemas/ids/1"),
                await running.call("GET /subjects/s/versions/latest"),
            ]
            #expect(known.allSatisfy { $0.hasPrefix("200") }, "\(known)")
            try await kafka.admin.createTopic(
                "_schemas", partitions: 1, settings: ["cleanup.policy": "compact"])
        }
        #expect(await running.call("POST /subjects/t/versions", fixed(1)) == #"200 {"id":2}"#)
        #expect(await running.call("GET /subjects") == #"200 ["t"]"#)
        await running.stop()
        broker.stop()
    }

    @Test("it waits for a restore of its topic, and then no other instance reuses an id")
    func restoredTopic() async throws {
        let broker = try RunningRegistry.broker()
        let running = try await RunningRegistry(broker)
        _ = await running.call("POST /subjects/s/versions", int)
        try await withKafka(broker.address) { kafka in
            try await kafka.admin.deleteTopic("_schemas")
            let loading = ["retention.ms": "-1", "max.message.bytes": "\(1 << 30)"]
            try await kafka.admin.createTopic("_schemas", partitions: 1, settings: loading)
            try await eventually { running.registry.log.problem?.contains("apus restore") == true }
            try await Admin(kafka.cluster).alter(
                .topic("_schemas"), [.set(name: "cleanup.policy", value: "compact")])
        }
        try await eventually { running.registry.meters[.transactions] == 2 }
        await running.stop()
        let next = try await RunningRegistry(broker)
        #expect(await next.call("POST /subjects/t/versions", fixed(1)) == #"200 {"id":2}"#)
        await next.stop()
        broker.stop()
    }
}
