import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@Suite("Settings of a broker that runs")
struct BrokerSettingsTests {
    private func alter(
        _ client: TestClient, broker: String = "1", _ settings: [(String, String?)]
    ) throws -> (code: ErrorCode?, message: String?) {
        try client.alter((4, broker), settings)
    }

    private func described(
        _ name: String, _ client: TestClient
    ) throws -> DescribeConfigsResponse.DescribeConfigsResourceResult? {
        var resource = DescribeConfigsRequest.DescribeConfigsResource()
        (resource.resourceType, resource.resourceName) = (4, "1")
        resource.configurationKeys = [name]
        var request = DescribeConfigsRequest()
        request.resources = [resource]
        return try client.call(request).results[0].configs.first
    }

    @Test("the cleaner works by its new settings at once")
    func cleaner() throws {
        let fixture = try BrokerFixture(["log.cleaner.backoff.ms=3600000"])
        let client = try fixture.connect()
        try client.createTopic(
            "t",
            settings: [
                ("cleanup.policy", "compact"), ("internal.segment.bytes", "400"),
                ("min.cleanable.dirty.ratio", "0.1"),
            ])
        for number in 0..<20 {
            #expect(try client.produce("t", batch(["v\(number)"])).errorCode == 0)
        }
        #expect(
            try alter(client, [("log.cleaner.backoff.ms", "500"), ("log.cleaner.threads", "2")])
                .code == .noError)
        try eventually { fixture.log.all.contains { $0.hasPrefix("info log t-0 cleaned from 0") } }
        #expect(try described("log.cleaner.threads", client)?.value == "2")
        #expect(try described("log.cleaner.threads", client)?.readOnly == false)
    }

    @Test("a new limit of connections holds for the next one, and outlives a restart")
    func connections() throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        #expect(try alter(client, broker: "", [("max.connections", "1")]).code == .noError)
        #expect(try fixture.connect().isClosedByPeer())
        #expect(try alter(client, broker: "", [("max.connections", nil)]).code == .noError)
        #expect(
            try alter(client, [("max.connections.per.ip.overrides", "127.0.0.1:1")]).code
                == .noError)
        #expect(try fixture.connect().isClosedByPeer())
        try fixture.restart()
        let only = try fixture.connect()
        #expect(try described("max.connections.per.ip.overrides", only)?.value == "127.0.0.1:1")
        #expect(try fixture.connect().isClosedByPeer())
    }

    @Test("a listener's own limit of connections is read at the start, and can be changed")
    func listenerConnections() throws {
        let name = "listener.name.plaintext.max.connections"
        let fixture = try BrokerFixture(["\(name)=1"])
        let client = try fixture.connect()
        #expect(try described(name, client)?.value == "1")
        #expect(try fixture.connect().isClosedByPeer())
        #expect(try alter(client, [(name, "100")]).code == .noError)
        #expect(try described(name, fixture.connect())?.value == "100")
    }

    @Test(
        "what Kafka changes and is without effect here is taken, with the same word as at the start",
        arguments: [
            "num.io.threads", "num.replica.fetchers", "background.threads",
            "num.recovery.threads.per.data.dir", "metric.reporters",
            "listener.name.plaintext.num.network.threads", "num.network.threads",
            "group.consumer.assignment.interval.ms",
        ])
    func withoutEffect(name: String) throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        #expect(try alter(client, [(name, "5")]).code == .noError)
        #expect(try described(name, client)?.value == "5")
        try eventually {
            fixture.log.all.contains {
                $0.hasPrefix("warn") && $0.contains(name) && $0.contains("no effect")
            }
        }
    }

    @Test(
        "what cannot change while a broker runs is an invalid request, with the reason",
        arguments: [
            ("node.id", "2", "start"), ("listeners", "PLAINTEXT://a:1", "start"),
            ("advertised.listeners", "PLAINTEXT://a:1", "start"),
            ("log.dirs", "/x", "start"),
            ("broker.heartbeat.interval.ms", "5", "start"),
            ("log.cleaner.threads", "none", "is not a whole number"),
            ("log.cleaner.threads", "0", "1 to 64"),
            ("max.connections.per.ip", "0", "blocks all connections"),
            ("max.connections.per.ip.overrides", "h", "address:count"),
            ("log.cleaner.dedupe.buffer.size", "1048575", "at least"),
            ("log.cleaner.threadz", "1", "did you mean log.cleaner.threads"),
        ])
    func refused(name: String, value: String, reason: String) throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        let answer = try alter(client, [(name, value)])
        #expect(answer.code == .invalidRequest)
        #expect(answer.message?.contains(reason) == true, "\(answer.message ?? "no sentence")")
    }

    @Test("the time for which producers are remembered can change")
    func producerExpiration() throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        #expect(try alter(client, [("producer.id.expiration.ms", "5000")]).code == .noError)
        #expect(try described("producer.id.expiration.ms", client)?.value == "5000")
    }

    @Test("features are named as far as they are served, to old clients without those from 0 on")
    func features() throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        var request = ApiVersionsRequest()
        (request.clientSoftwareName, request.clientSoftwareVersion) = ("t", "1")
        let answer = try client.call(request, version: 4)
        let finalized = answer.finalizedFeatures.map { "\($0.name) \($0.maxVersionLevel)" }
        #expect(
            finalized == [
                "eligible.leader.replicas.version 1", "group.version 1", "metadata.version 25",
                "share.version 1", "streams.version 1", "transaction.version 2",
            ])
        let supported = answer.supportedFeatures.map {
            "\($0.name) \($0.minVersion)-\($0.maxVersion)"
        }
        #expect(
            supported.sorted() == [
                "eligible.leader.replicas.version 0-1", "group.version 0-1", "kraft.version 0-1",
                "metadata.version 7-33", "share.version 0-2", "streams.version 0-1",
                "transaction.version 0-2",
            ])
        // Kafka's clients before 3.9 take a least version of 0 for a mistake.
        let old = try client.call(request, version: 3)
        #expect(old.supportedFeatures.map(\.name) == ["metadata.version"])
    }
}
