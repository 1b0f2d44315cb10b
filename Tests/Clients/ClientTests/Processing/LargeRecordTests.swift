import ApusBrokerHarness
import Testing

@testable import ApusClient

@Suite("A large record that fails does not stop a consumer service")
struct LargeRecordTests {
    private typealias Letter = ConsumerRecord<KafkaBytes?, KafkaBytes?>
    private static let size = 1_500_000

    /// Fails a large record in each step, and returns its dead letter.
    ///
    /// - Parameter existing: the topics that are there already, with default limits.
    private func deadLetter(existing: [String] = [], isCompressed: Bool = false) async throws
        -> Letter?
    {
        var letter: Letter?
        try await TestBroker.brisk().withClient { kafka in
            try await kafka.admin.createTopic(
                "t", partitions: 1, settings: isCompressed ? [:] : ["max.message.bytes": "2000000"])
            for name in existing { try await kafka.admin.createTopic(name, partitions: 1) }
            var writer = kafka.settings
            if isCompressed { writer.producer.compression = .zstd }
            try await withKafka(writer) {
                _ = try await $0.send(String(repeating: "x", count: Self.size), key: "k", to: .text)
            }
            let hasLetter: () async -> Bool = {
                (try? await kafka.admin.offsets(of: "dlt", at: .latest).values.first) == 1
            }
            try await serve(until: hasLetter) {
                try await kafka.process(
                    .text, group: "g", retry: [.topic(after: .zero)], deadLetters: "dlt"
                ) { _ in throw NeverHappened() }
            }
            #expect(await kafka.committed().first == 1)
            letter = try await kafka.read(KafkaTopic("dlt")) { try await $0.first { _ in true } }
        }
        return letter
    }

    @Test("the topics that the service creates take it whole", arguments: [false, true])
    func created(isCompressed: Bool) async throws {
        #expect(try await deadLetter(isCompressed: isCompressed)?.rawValue?.count == Self.size)
    }

    @Test("it passes a retry topic that is too small")
    func smallRetryTopic() async throws {
        #expect(try await deadLetter(existing: ["t-retry-0"])?.rawValue?.count == Self.size)
    }

    @Test("dead letters that are too small get its origin without its value")
    func smallDeadLetters() async throws {
        let letter = try #require(try await deadLetter(existing: ["dlt"]))
        #expect(letter.rawValue?.count == 0 && letter.rawKey == "k")
        #expect(letter.headers.contains(KafkaHeader("kafka_dlt-original-topic", "t")))
        #expect(letter.headers.contains { $0.name == "apus_dlt-omitted" })
    }
}
