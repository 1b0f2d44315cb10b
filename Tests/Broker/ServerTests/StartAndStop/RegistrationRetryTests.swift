import ApusPrimitives
import ApusTestDoubles
import Testing

@testable import ApusMetadata
@testable import ApusServer

@Suite("Registration with a controller whose disk is full")
struct RegistrationRetryTests {
    @Test("a broker retries until the only controller has room")
    func retries() throws {
        let port = try ClusterFixture.freePort()
        let quorum = [
            "controller.listener.names=CONTROLLER", "controller.quorum.voters=1@127.0.0.1:\(port)",
        ]
        let disk = HeldDisk(holding: "__cluster_metadata-0")
        let controller = try BrokerFixture(
            quorum + [
                "node.id=1", "listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:\(port)",
            ], files: FaultyFileSystem(disk))
        // More than the reserve can make up for.
        disk.refuseWrites(12)
        let broker = try BrokerFixture(quorum + ["node.id=2", "process.roles=broker"])
        #expect(controller.broker.image.broker(broker.broker.nodeID) != nil)
    }
}
