import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusServer
@testable import ApusSettings
@testable import apus

@Suite("apus cluster compares the brokers' clocks")
struct ClockStatusTests {
    private struct MonthAhead: Clock {
        let real = World.posix(log: CollectedLog()).clock

        func monotonic() -> MonotonicTime { real.monotonic() }
        func wall() -> Timestamp { Timestamp(real.wall().rawValue + 30 * 86_400_000) }
    }

    @Test("a broker whose clock is a month ahead is reported, and no other")
    func monthAhead() async throws {
        let cluster = try ClusterFixture(of: 3)
        cluster.clocks[2] = MonthAhead()
        try cluster.start([1, 2, 3])
        let port = try #require(cluster.nodes[1]).listeners[0].port
        try await eventually {
            try await cluster.apus("broker", "list", of: 1).count == 3
        }
        try await eventually {
            let (code, output, _) = await cluster.run(["cluster"], at: port)
            let lines = output.split(separator: "\n").filter { $0.hasPrefix("the clock of") }
            #expect(lines.allSatisfy { $0.hasPrefix("the clock of broker 2 is 259") })
            return code == .failed && lines.count == 1
        }
    }
}
