import ApusBrokerHarness
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import Testing

@testable import ApusClient

@Suite("A producer, against a broker")
struct ProducerTests {
    @Test("records arrive as they were sent, with every codec and every acks")
    func sending() async throws {
        try await withTopic { cluster in
            var values: [String] = []
            for codec in BatchCompression.allCases {
                for acks in [Acknowledgements.all, .leader] {
                    let kafka = cluster.kafka { ($0.compression, $0.acks) = (codec, acks) }
                    // Larger than the scratch space, for one of them.
                    values.append(String(repeating: "\(codec)", count: codec == .lz4 ? 30000 : 1))
                    let receipt = try await kafka.send(
                        values[values.count - 1], key: "k", to: .text,
                        headers: [KafkaHeader("h", "1"), KafkaHeader("i", nil)], timestamp: 17)
                    #expect(receipt.offset == Int64(values.count - 1) && receipt.timestamp == 17)
                }
            }
            let stored = try await cluster.storedRecords()
            #expect(stored.map { $0.value?.text } == values)
            let headers = [RecordHeader("h", Bytes("1")), RecordHeader("i", nil)]
            #expect(stored.allSatisfy { $0.key == Bytes("k") && $0.headers == headers })

            let tombstone = ProducerRecord(topic: "t", value: nil, timestamp: 17)
            #expect(try await cluster.kafka { $0.acks = .none }.send(tombstone).offset == nil)
            try await eventually { (try? await cluster.storedRecords().count) == values.count + 1 }
            let last = try #require(try await cluster.storedRecords().last)
            #expect(last.key == nil && last.value == nil)
        }
    }

    @Test("callers wait while the buffer is full, and all of their records arrive in order")
    func backPressure() async throws {
        try await withTopic(partitions: 2) { cluster in
            let kafka = cluster.kafka { ($0.batchSize, $0.bufferMemory) = (1000, 3000) }
            let offsets = Shared<[[Int64?]]>([[], []])
            try await withThrowingDiscardingTaskGroup { group in
                for partition in 0..<2 {
                    group.addTask {
                        for number in 0..<500 {
                            try await kafka.enqueue(
                                "\(number)", to: .text, partition: Int32(partition)
                            ) {
                                result in
                                offsets.change { $0[partition].append(try? result.get().offset) }
                            }
                            // The last record that had room may reach beyond it.
                            let used = try kafka.producer().withState { $0.machine.bufferedBytes }
                            #expect(used < 3000 + 200)
                        }
                    }
                }
            }
            try await kafka.flush()
            for partition in 0..<2 {
                #expect(offsets.now[partition] == (0..<500).map { $0 })
                let stored = try await cluster.storedRecords(partition: Int32(partition))
                #expect(stored.map { $0.value?.text } == (0..<500).map { "\($0)" })
            }
            #expect(kafka.metrics["buffer-available-bytes"] == 3000)
            #expect(kafka.metrics["record-send-total"] ?? 0 >= 1000)
        }
    }

    @Test("a record that is too large fails alone, and the flush says so")
    func tooLarge() async throws {
        try await withTopic(settings: [("max.message.bytes", "200")]) { cluster in
            let kafka = cluster.kafka { $0.linger = .seconds(300) }
            var deliveries: [Delivery] = []
            for value in ["a", String(repeating: "x", count: 1000), "b", "c"] {
                deliveries.append(try await kafka.enqueue(value, to: .text))
            }
            let error = try await failure { try await kafka.flush() }
            #expect(error?.kind == .recordTooLarge && error?.isOutcomeUnknown == false)
            var offsets: [Int64?] = []
            for delivery in deliveries { offsets.append(try? await delivery.receipt().offset) }
            #expect(offsets == [0, nil, 1, 2])
            #expect(kafka.metrics["record-error-total"] == 1)
        }
    }

    @Test("interceptors change records before a custom partitioner sees them")
    func interceptors() async throws {
        struct Tagger: ProducerInterceptor {
            func willSend(_ record: inout ProducerRecord) throws {
                if record.value == "forbidden" { throw NeverHappened() }
                record.headers.append(KafkaHeader("tag", nil))
            }
        }
        try await withTopic(partitions: 3) { cluster in
            let kafka = cluster.kafka {
                $0.interceptors = [Tagger()]
                $0.partitioner = .custom { record, count in count - record.headers.count }
            }
            let receipt = try await kafka.send("a", to: .text)
            #expect(receipt.partition == 2)
            await #expect(throws: NeverHappened.self) {
                try await kafka.send("forbidden", to: .text)
            }
        }
    }

    @Test("a missing topic or partition, or a bad argument, is refused before anything is taken")
    func refusals() async throws {
        try await withTopic { cluster in
            let kafka = cluster.kafka()
            let records: [(ProducerRecord, KafkaError.Kind)] = [
                (ProducerRecord(topic: "no", value: "x"), .unknownTopic),
                (ProducerRecord(topic: "t", value: "x", partition: .max), .unknownTopic),
                (ProducerRecord(topic: "", value: "x"), .invalidArgument),
                (ProducerRecord(topic: "t", value: "x", timestamp: -5), .invalidArgument),
            ]
            for (record, kind) in records {
                #expect(try await failure { try await kafka.enqueue(record) }?.kind == kind)
            }
            try await kafka.flush()
            let invalid = cluster.kafka { $0.bufferMemory = 0 }
            #expect(try await failure { try await invalid.flush() }?.kind == .invalidSettings)
        }
    }

    @Test("a cancelled send has an unknown outcome; the end of the scope still delivers it")
    func cancellation() async throws {
        try await withTopic { cluster in
            let reports = Reports()
            let kafka = cluster.kafka { ($0.linger, $0.interceptors) = (.seconds(300), [reports]) }
            let sending = Task { try await kafka.send("a", to: .text) }
            try await eventually {
                kafka.metrics["buffer-available-bytes"] ?? .infinity < 32 * 1_048_576
            }
            sending.cancel()
            let error = try await failure { _ = try await sending.value }
            #expect(error?.kind == .cancelled && error?.isOutcomeUnknown == true)
            try await kafka.close()
            #expect(reports.delivered == 1)
            #expect(try await failure { try await kafka.send("b", to: .text) }?.kind == .closed)
            #expect(try await failure { try await kafka.flush() }?.kind == .closed)
        }
    }

    @Test("closing without a broker keeps its deadline, and every record gets its result")
    func closingAlone() async throws {
        let broker = try TestBroker()
        try await withCluster(broker.endpoint) { cluster in
            _ = try await Admin(cluster).create(NewTopic(name: "t", partitions: 1))
            try await eventually { (try? await cluster.topic("t")) != nil }
            var settings = cluster.kafka().settings
            settings.closeTimeout = .milliseconds(50)
            let kafka = Kafka(cluster, settings: settings)
            try await kafka.prepareToSend(to: "t")
            broker.stop()
            let delivery = try await kafka.enqueue("a", to: .text)
            #expect(try await failure { try await kafka.close() } != nil)
            let error = try await failure { _ = try await delivery.receipt() }
            #expect(error?.kind == .closed && error?.isOutcomeUnknown == false)
        }
    }

    @Test("the producer's properties have Kafka's names")
    func properties() throws {
        let settings = try KafkaSettings(properties: [
            "acks": "1", "compression.type": "zstd", "compression.zstd.level": "7",
            "compression.gzip.level": "-1", "linger.ms": "20", "batch.size": "100",
        ]).producer
        #expect(settings.acks == .leader && settings.compression == .zstd)
        #expect(settings.compressionLevel == 7 && settings.linger == .milliseconds(20))
        for bad in [["acks": "1", "enable.idempotence": "true"], ["buffer.memory": "0"]] {
            #expect(throws: KafkaError.self) { try KafkaSettings(properties: bad) }
        }
    }
}
