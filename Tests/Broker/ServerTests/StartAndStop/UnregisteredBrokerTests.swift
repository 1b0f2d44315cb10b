import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@Suite("A broker that waits to register") struct UnregisteredBrokerTests {
    @Test("it refuses connections until the cluster knows it")
    func refuses() throws {
        let cluster = try ClusterFixture(of: 2)
        let (port, log) = (try ClusterFixture.freePort(), cluster.log)
        cluster.ownSettings[1] = [
            "listeners=PLAINTEXT://127.0.0.1:\(port),CONTROLLER://127.0.0.1:\(cluster.ports[0])"
        ]
        let client = try PosixThread(name: "client") {
            #expect(throws: Never.self) {
                try eventually {
                    log.all.contains { $0.contains("waiting for the metadata quorum") }
                }
            }
            let isRefused = (try? TestClient(port: port)) == nil
            log.write(.info, "the client was \(isRefused ? "refused" : "accepted")")
        }
        try cluster.start([1, 2], late: [2: "the client was"])
        client.join()
        #expect(log.all.contains { $0.contains("the client was refused") })
        #expect(
            try cluster.connect(to: 1).call(DescribeClusterRequest(), version: 0).errorCode == 0)
    }
}
