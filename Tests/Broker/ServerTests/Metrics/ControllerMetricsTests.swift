import ApusTestSupport
import Testing

@testable import ApusServer
@testable import ApusSettings

@Suite("Metrics of a controller without a broker") struct ControllerMetricsTests {
    @Test("it shows its part in the quorum, and that it is well")
    func scrape() throws {
        let fixture = try ControllerFixture(["metrics.listener=127.0.0.1:0"])
        let listener = try #require(fixture.node.metricsListener)
        try eventually {
            let scrape = try HTTPClient(port: listener.port, of: fixture).scrape()
            return scrape["kafka_controller_kafkacontroller_activecontrollercount"] == 1
        }
        let scrape = try HTTPClient(port: listener.port, of: fixture).scrape()
        #expect(scrape["kafka_server_raftmetrics_current_state", ["current_state": "leader"]] == 1)
        #expect(scrape["kafka_controller_kafkacontroller_activebrokercount"] == 0)
        #expect(scrape["process_open_fds"] ?? 0 > 0)
        let health = try HTTPClient(port: listener.port, of: fixture).ask("GET", "/healthz")
        #expect(health.status == 200)
        try eventually {
            try HTTPClient(port: listener.port, of: fixture).get("/readyz").status == 200
        }
    }
}
