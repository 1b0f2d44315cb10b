import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusMetadata
@testable import ApusMetrics
@testable import ApusServer
@testable import ApusSettings

@Suite("Liveness and readiness") struct ReadinessTests {
    @Test("a node that waits for its quorum is live, and not ready")
    func waiting() throws {
        let cluster = try ClusterFixture(of: 2)
        let port = try ClusterFixture.freePort()
        cluster.ownSettings[1] = ["metrics.listener=127.0.0.1:\(port)"]
        let statuses = Guarded<[Int?]>([])
        let log = cluster.log
        let prober = try PosixThread(name: "probe") {
            #expect(throws: Never.self) {
                try eventually { log.all.contains { $0.contains("metrics at") } }
            }
            let found = ["/livez", "/healthz", "/readyz"].map {
                try? HTTPClient(port: port, of: log).get($0).status
            }
            statuses.withLock { $0 = found }
            log.write(.info, "the probes are done")
        }
        try cluster.start([1, 2], late: [2: "the probes are done"])
        prober.join()
        #expect(statuses.withLock { $0 } == [200, 503, 503])
        try eventually { try HTTPClient(port: port, of: cluster).get("/readyz").status == 200 }
    }

    @Test("a broker is not ready while it has a replica to catch up")
    func lagging() throws {
        let throttled = "follower.replication.throttled.replicas"
        let cluster = try ClusterFixture(
            of: 3, ["metrics.listener=127.0.0.1:0", "follower.replication.throttled.rate=1000"])
        try cluster.start([1, 2, 3])
        let leader = try cluster.fill("t", ["x"], settings: [(throttled, "*")])
        let follower = leader % 3 + 1
        func probe(_ path: String) throws -> HTTPClient.Answer {
            try HTTPClient(#require(cluster.nodes[follower]), of: cluster).get(path)
        }
        cluster.stop(follower)
        let client = try cluster.connect(to: leader)
        try eventually { try client.partitions(of: "t")[0].isrNodes.count == 2 }
        let large = String(repeating: "x", count: 900_000)
        for _ in 0..<3 { #expect(try client.produce("t", batch([large])).errorCode == 0) }
        try cluster.start([follower])
        try eventually { try probe("/readyz").body.hasSuffix("not in sync: 1.\n") }
        #expect(
            try ["/livez", "/healthz", "/readyz"].map { try probe($0).status } == [200, 200, 503])

        let node = BrokerID(Int32(follower))
        let image = try #require(cluster.nodes[follower]).image
        let behind = try #require(image.topic(named: "t")).partitions[0]
        var (leaderless, moving) = (behind, behind)
        (leaderless.leader, moving.addingReplicas) = (BrokerID.none, [node])
        #expect(
            [behind, leaderless, moving].map { Readiness.isAwaited(node, in: $0) } == [
                true, false, false,
            ])

        #expect(try client.alter((2, "t"), [(throttled, nil)]).code == .noError)
        try eventually { try probe("/readyz").status == 200 }
    }
}
