import ApusPrimitives
import ApusWireProtocol
import Testing

/// A broker with topic "t", in whose first partition share group "g" starts at `start`.
final class ShareQueue {
    static let settings = [
        "share.coordinator.state.topic.num.partitions=1", "transaction.state.log.num.partitions=1",
        "offsets.topic.num.partitions=1",
    ]

    let fixture: BrokerFixture
    private(set) var admin: TestClient
    let topic: TopicID

    init(_ batches: [[String]] = [], start: Int64 = 0, _ more: [String] = []) throws {
        fixture = try BrokerFixture(Self.settings + more)
        admin = try fixture.connect()
        try admin.createTopic("t")
        topic = try ShareWorker.initialize("t", at: start, through: admin)
        for values in batches { try produce(values) }
    }

    func restart() throws {
        try fixture.restart()
        admin = try fixture.connect()
    }

    func produce(_ values: [String], to name: String = "t") throws {
        #expect(try admin.produce(name, batch(values)).errorCode == 0)
    }

    func worker(_ member: String) throws -> ShareWorker {
        ShareWorker(member, try fixture.connect(), topic: topic)
    }

    func set(_ name: String, _ value: String) throws {
        #expect(try admin.alter((32, "g"), [(name, value)]).code == .noError)
    }

    /// Makes "dlq.t" the group's dead-letter topic, with copies.
    func nameDeadLetterTopic() throws {
        try set("errors.deadletterqueue.topic.name", "dlq.t")
        try set("errors.deadletterqueue.copy.record.enable", "true")
    }

    func createDeadLetterTopic(_ settings: [(String, String)] = []) throws {
        try admin.createTopic(
            "dlq.t", settings: [("errors.deadletterqueue.group.enable", "true")] + settings)
    }

    func deleteRecords(before offset: Int64) throws {
        var request = DeleteRecordsRequest()
        request.topics = [.init()]
        (request.topics[0].name, request.topics[0].partitions) = ("t", [.init()])
        request.topics[0].partitions[0].offset = offset
        #expect(try admin.call(request).topics[0].partitions[0].errorCode == 0)
    }

    func storedStart(in other: TopicID? = nil) throws -> Int64 {
        try ShareWorker.storedStart(in: other ?? topic, through: admin)
    }
}
