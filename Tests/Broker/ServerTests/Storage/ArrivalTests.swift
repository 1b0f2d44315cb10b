import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

/// The segments of a topic's first partition, whose modification times say when their records arrived.
struct SegmentTimes {
    private let paths: [String]

    init(of topic: String, in directory: String) throws {
        let log = "\(directory)/\(topic)-0"
        paths = try PosixFileSystem().list(log).filter { $0.hasSuffix(".log") }.sorted()
            .map { "\(log)/\($0)" }
    }

    static func daysAgo(_ days: Int64) -> Timestamp {
        // Whole seconds, which every file system stores.
        Timestamp((PosixClock().wall().rawValue / 1000 - days * 86_400) * 1000)
    }

    var all: [Timestamp?] {
        get throws { try paths.map { try PosixFileSystem().attributes($0)?.modified } }
    }

    func set(to time: Timestamp, from first: Int = 0) throws {
        for path in paths[first...] { try PosixFileSystem().setModified(path, to: time) }
    }
}

@Suite("The default retention counts from a record's arrival") struct ArrivalTests {
    private static let often = "log.retention.check.interval.ms=10"
    private let lastMonth = SegmentTimes.daysAgo(30)

    /// Returns once a whole round of retention has passed.
    private func awaitRetention(_ client: TestClient, witness: String) throws {
        try client.createTopic(witness, settings: [("retention.ms", "1")])
        for end in 1...3 as ClosedRange<Int64> {
            #expect(try client.produce(witness, batch(["x"], timestamp: lastMonth)).errorCode == 0)
            try eventually { try client.offset(witness, at: -2) == end }
        }
    }

    @Test(
        "a backfill stays for seven days, also after a restart",
        arguments: ["delete", "compact,delete"])
    func backfill(policy: String) throws {
        let fixture = try BrokerFixture([Self.often])
        var client = try fixture.connect()
        try client.createTopic("t", settings: [("cleanup.policy", policy)])
        #expect(try client.produce("t", batch(["a"], timestamp: lastMonth)).errorCode == 0)
        try awaitRetention(client, witness: "before")
        #expect(try client.offset("t", at: -2) == 0)
        try fixture.restart(with: [Self.often]) {
            try SegmentTimes(of: "t", in: $0).set(to: SegmentTimes.daysAgo(6))
        }
        client = try fixture.connect()
        try awaitRetention(client, witness: "after")
        #expect(try client.offset("t", at: -2) == 0)
        try SegmentTimes(of: "t", in: "\(fixture.directory)/data").set(to: SegmentTimes.daysAgo(8))
        try eventually { try client.offset("t", at: -2) == 1 }
    }

    @Test(
        "a retention that is set goes by timestamps, even if it is seven days",
        arguments: [false, true])
    func given(isOfBroker: Bool) throws {
        let fixture = try BrokerFixture(
            [Self.often] + (isOfBroker ? ["log.retention.hours=168"] : []))
        let client = try fixture.connect()
        try client.createTopic("t", settings: isOfBroker ? [] : [("retention.ms", "604800000")])
        #expect(try client.produce("t", batch(["a"], timestamp: lastMonth)).errorCode == 0)
        try eventually { try client.offset("t", at: -2) == 1 }
    }

    @Test("a segment that was touched does not keep the older ones after it")
    func touched() throws {
        let fixture = try BrokerFixture([Self.often])
        let client = try fixture.connect()
        try client.createTopic("t", settings: [("internal.segment.bytes", "2000")])
        let large = try batch([String(repeating: "x", count: 1500)], timestamp: lastMonth)
        for _ in 0..<3 { #expect(try client.produce("t", large).errorCode == 0) }
        try SegmentTimes(of: "t", in: "\(fixture.directory)/data")
            .set(to: SegmentTimes.daysAgo(8), from: 2)
        try eventually { try client.offset("t", at: -2) == 3 }
    }
}
