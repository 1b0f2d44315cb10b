import ApusGroupsAndTransactions
import ApusLogEngine
import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Testing

@testable import ApusMetadata
@testable import ApusReplication
@testable import ApusRequests
@testable import ApusServer

@Suite("Dead letters") struct DeadLetterTests {
    private let enabled = (ShareGroupSettings.deadLetterSwitch, "true")
    private let fixture: BrokerFixture
    private let client: TestClient

    init() throws {
        fixture = try BrokerFixture()
        client = try fixture.connect()
        try client.createTopic("t")
    }

    private func write(
        _ offsets: ClosedRange<Int64>, to topic: String = "dlq.g", copies: Bool = true,
        cause: DeliveryFailure = .rejected
    ) throws -> Refusal? {
        let broker = fixture.broker
        var settings = ShareGroupSettings()
        (settings.deadLetterTopic, settings.copiesDeadLetters) = (topic, copies)
        let letter = DeadLetter(
            first: Offset(offsets.lowerBound), last: Offset(offsets.upperBound), deliveryCount: 3,
            cause: cause)
        let key = try broker.shareKey("g", "t")
        return try calledBack {
            DeadLetters(broker.coordinators, view: broker.currentView, world: broker.storage.world)
                .write([letter], of: key, settings: settings, $0)
        }
    }

    /// The headers of each letter without their prefix, and its key and value among them.
    private func letters() throws -> [[String: String]] {
        let log = try fixture.broker.currentView.now.partition("dlq.g", 0).currentLog
        var batches = try LogBatches(of: log, pieceBytes: 1 << 20)
        var found: [[String: String]] = []
        while let batch = try batches.nextBatch() {
            var cursor = try batch.records(decompressionLimit: 1 << 20)
            for record in try cursor.rest() {
                var letter: [String: String] = [:]
                (letter["key"], letter["value"]) = (record.key?.text, record.value?.text)
                for header in record.headers {
                    let name = try #require(header.key.text)
                    let hasCopy = record.value != nil
                    if name == LetterHeaders.topicID, !hasCopy { continue }
                    #expect(name.hasPrefix("__dlq.errors."))
                    letter[String(name.dropFirst("__dlq.errors.".count))] = header.value?.text
                }
                found.append(letter)
            }
        }
        return found
    }

    @Test("a letter has Kafka's headers, and a copy of the record only on request")
    func content() throws {
        try client.createTopic("dlq.g", settings: [enabled])
        #expect(try client.produce("t", batch(["a", "b"], compression: .zstd)).errorCode == 0)
        #expect(try client.produce("t", batch(["c", "d"])).errorCode == 0)
        #expect(try write(0...0, copies: false, cause: .deliveryLimit) == nil)
        #expect(try write(1...2) == nil)
        let all = try letters()
        #expect(
            all.first == [
                "topic": "t", "partition": "0", "offset": "0", "group": "g", "delivery.count": "3",
                "message": "Offset delivery count exceeded the threshold.",
            ])
        #expect(all.map { $0["value"] } == [nil, "b", "c"])
        #expect(all.last?["key"] == "k" && all.last?["message"] == "Offset rejected by client.")
    }

    @Test(
        "a record that is too large or deleted gets a letter without a copy, and the others theirs")
    func withoutCopy() throws {
        try client.createTopic("dlq.g", settings: [enabled, ("max.message.bytes", "1000")])
        let values = ["gone", String(repeating: "x", count: 900)] + (2..<30).map { "v\($0)" }
        #expect(try client.produce("t", batch(values)).errorCode == 0)
        _ = try fixture.broker.currentView.now.partition("t", 0).deleteRecords(before: Offset(1))
        #expect(try write(0...29) == nil)
        let all = try letters()
        try #require(all.map { $0["offset"] } == (0..<30).map { "\($0)" })
        #expect(all.map { $0["value"] } == [nil, nil] + values.dropFirst(2).map { $0 })
        #expect(all[0]["message"]?.hasSuffix("it is no longer in the log.") == true)
        #expect(all[1]["message"]?.hasSuffix("it is too large for this topic.") == true)
    }

    @Test("nothing is written to a topic that is missing, misnamed, not enabled or too small")
    func refusals() throws {
        #expect(try client.produce("t", batch(["a"])).errorCode == 0)
        #expect(try write(0...0)?.code == .unknownTopicOrPartition)
        try client.createTopic("other", settings: [enabled])
        #expect(try write(0...0, to: "other")?.code == .invalidConfig)
        try client.createTopic("dlq.small", settings: [enabled, ("max.message.bytes", "100")])
        #expect(try write(0...0, to: "dlq.small")?.code == .messageTooLarge)
        try client.createTopic("dlq.g")
        #expect(try write(0...0)?.message.contains(enabled.0) == true)
        #expect(try letters().isEmpty)
    }
}
