import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusServer

@Suite("What Kafka's tools ask about settings")
struct KafkaToolTests {
    private func describe(
        _ client: TestClient, _ type: Int8, _ name: String, keys: [String]? = nil
    ) throws -> [String: String?] {
        var resource = DescribeConfigsRequest.DescribeConfigsResource()
        (resource.resourceType, resource.resourceName) = (type, name)
        resource.configurationKeys = keys
        let result = try client.call(DescribeConfigsRequest.with { $0.resources = [resource] })
            .results[0]
        #expect(result.errorCode == 0, "\(result.errorMessage ?? "")")
        return Dictionary(uniqueKeysWithValues: result.configs.map { ($0.name, $0.value) })
    }

    @Test("the root logger's level decides what is logged, until a restart")
    func rootLogger() throws {
        // Audit events are written at any level.
        let fixture = try BrokerFixture(["audit.enable=false"])
        var client = try fixture.connect()
        try client.createTopic("loud")
        #expect(try client.alter((8, "1"), [("root", "WARN")]).code == .noError)
        #expect(try describe(client, 8, "1") == ["root": "WARN"])
        try client.createTopic("quiet")
        try fixture.restart()
        #expect(fixture.log.all.contains { $0.contains("loud") })
        #expect(!fixture.log.all.contains { $0.contains("quiet") })
        client = try fixture.connect()
        #expect(try describe(client, 8, "1") == ["root": "DEBUG"])
    }

    @Test("a wrong change of a logger changes nothing")
    func wrongLoggers() throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        #expect(try client.alter((8, "2"), [("root", "WARN")]).code == .invalidRequest)
        #expect(try client.alter((8, "1"), [("root", nil)]).code == .invalidRequest)
        #expect(try client.alter((8, "1"), [("root", "LOUD")]).code == .invalidConfig)
        let mixed = try client.alter((8, "1"), [("root", "WARN"), ("kafka.server", "WARN")])
        #expect(mixed.code == .invalidConfig && mixed.message?.contains("'root'") == true)
        #expect(try describe(client, 8, "1") == ["root": "DEBUG"])
    }

    @Test("a throttle is described while it is set, or if it is asked for by name")
    func throttles() async throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        let rate = "leader.replication.throttled.rate"
        func shown() throws -> [String] {
            try describe(client, 4, "1").keys.filter {
                $0.contains("throttled.rate") || $0.contains("dirs.io.max")
            }
        }
        #expect(try shown() == [])
        #expect(try describe(client, 4, "1", keys: [rate]) == [rate: "\(Int64.max)"])
        #expect(try client.alter((4, "1"), [(rate, "5")]).code == .noError)
        #expect(try shown() == [rate])
    }

    @Test("a dedicated controller has settings and a logger under its id")
    func dedicatedController() throws {
        let port = try ClusterFixture.freePort()
        let controller = try ControllerFixture(
            port: port, ["node.id=9", "controller.quorum.voters=9@127.0.0.1:\(port)"])
        defer { withExtendedLifetime(controller) {} }
        let client = try controller.connect()
        let rate = "follower.replication.throttled.rate"
        try eventually { try client.alter((4, "9"), [(rate, "7")]).code == .noError }
        try eventually { try describe(client, 4, "9")[rate] == "7" }
        #expect(try client.alter((4, "9"), [(rate, nil)]).code == .noError)
        #expect(try client.alter((4, "8"), [(rate, nil)]).code == .brokerIdNotRegistered)
        #expect(try client.alter((8, "9"), [("root", "ERROR")]).code == .noError)
        #expect(try describe(client, 8, "9") == ["root": "ERROR"])
    }
}
