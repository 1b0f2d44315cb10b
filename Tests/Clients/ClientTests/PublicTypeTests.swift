import ApusJSON
import ApusPrimitives
import Testing

@testable import ApusClient

@Suite("The client's codecs, settings and metrics")
struct PublicTypeTests {
    private struct Order: Codable, Equatable {
        let id: String
        let cents: Int
    }

    @Test("codecs write what Java's serializers write, and read it back")
    func codecs() throws {
        func check<Value: Equatable>(
            _ codec: RecordCodec<Value>, _ value: Value, _ bytes: KafkaBytes?
        ) throws {
            #expect(try codec.encode(value) == bytes)
            #expect(try codec.decode(bytes) == value)
        }
        try check(.integer, -2 as Int32, [0xff, 0xff, 0xff, 0xfe])
        try check(.integer, 258 as Int64, [0, 0, 0, 0, 0, 0, 1, 2])
        try check(.utf8, "é" as String, [0xc3, 0xa9])
        try check(.utf8, "" as String?, [])
        try check(.utf8, nil as String?, nil)
        try check(.bytes, [] as KafkaBytes?, [])
        try check(.json, Order(id: "a/1", cents: 5), #"{"cents":5,"id":"a/1"}"#)
        try check(.optional(.json), nil as Order?, nil)
        try check(.json, nil as Order?, nil)
    }

    @Test("bytes that a codec cannot read are an error with a kind")
    func undecodable() async throws {
        for decode in [
            { _ = try RecordCodec<String>.utf8.decode([0xff]) },
            { _ = try RecordCodec<String>.utf8.decode(nil) },
            { _ = try RecordCodec<Int32>.integer.decode([1, 2, 3]) },
            { _ = try RecordCodec<Order>.json.decode("{") },
            { _ = try RecordCodec<Order>.json.decode(nil) },
        ] as [() throws -> Void] {
            #expect(try await errorKind(decode) == .decodingFailed)
        }
        #expect(
            try await errorKind { _ = try RecordCodec<Double>.json.encode(.nan) } == .encodingFailed
        )
    }

    @Test("settings are read from properties, and printing them shows no secret")
    func properties() throws {
        let settings = try KafkaSettings(
            propertiesText: """
                bootstrap.servers=a:1
                request.timeout.ms = 1500
                security.protocol=SASL_PLAINTEXT
                sasl.mechanism=PLAIN
                sasl.username=ann
                sasl.password=hunter2
                """)
        let configuration = try settings.clusterConfiguration(files: PosixFileSystem())
        #expect(configuration.requestMilliseconds == 1500)
        #expect(configuration.credentials != nil && configuration.tls == nil)
        var dumped = "\(settings) \(KafkaSecurity.Login.plain("ann", password: "hunter2"))"
        dump(settings, to: &dumped)
        #expect(!dumped.contains("hunter2"))
    }

    @Test(
        "unknown names and bad values are errors",
        arguments: [
            ("request.timeout.mss", "1", "did you mean request.timeout.ms?"),
            ("request.timeout.ms", "soon", "a whole number"),
            ("request.timeout.ms", "0", "above 0"),
            ("bootstrap.servers", "a:b", "HOST:PORT"), ("sasl.pasword", "x", "sasl.password?"),
            ("sasl.username", "ann", "set security.protocol"),
        ])
    func invalid(name: String, value: String, advice: String) async {
        let error = await #expect(throws: KafkaError.self) {
            try await withKafka(try KafkaSettings(properties: [name: value])) { _ in }
        }
        #expect(error?.kind == .invalidSettings && error?.message.contains(advice) == true)
    }

    @Test("the longest durations do not overflow")
    func durations() throws {
        let settings = try KafkaSettings(properties: ["retry.backoff.max.ms": "\(Int64.max)"])
        let range = try settings.clusterConfiguration(files: PosixFileSystem()).backoffMilliseconds
        var pauses = RetryPauses()
        let all = (0..<100).map { _ in pauses.next(range, chance: PosixRandom().next()) }
        #expect((80...120).contains(all[0]) && (160...240).contains(all[1]) && all[99] > 1 << 40)
        #expect(Duration.nanoseconds(1).milliseconds == 1 && Duration.seconds(-1).milliseconds == 0)
    }

    private struct SetClock: ApusPrimitives.Clock {
        let seconds = Shared<Int64>(0)
        func monotonic() -> MonotonicTime {
            MonotonicTime(nanoseconds: seconds.now * 1_000_000_000)
        }
        func wall() -> Timestamp { Timestamp(seconds.now * 1000) }
    }

    @Test("rates and averages cover the last 30 to 60 seconds")
    func meters() {
        let clock = SetClock()
        let meters = MeterRegistry(clock: clock)
        meters.rate("send").record(400)
        for value in [2.0, 6] { meters.average("latency").record(value) }
        clock.seconds.change { $0 = 40 }
        var now = meters.snapshot()
        #expect(now["send-rate"] == 10 && now["latency-avg"] == 4 && now["latency-max"] == 6)
        clock.seconds.change { $0 = 60 }
        now = meters.snapshot()
        #expect(now["send-rate"] == 0 && now["send-total"] == 400 && now["latency-avg"] == nil)
    }
}
