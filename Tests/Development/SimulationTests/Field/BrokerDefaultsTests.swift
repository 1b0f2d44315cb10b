import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("With dedicated controllers, a topic that is created on first use")
struct BrokerDefaultsTests {
    @Test("gets what the broker's file sets, and the controller's defaults for the rest")
    func autoCreation() throws {
        let cluster = try WatchedCluster(
            .dedicated, settings: ["auto.create.topics.enable=true"],
            brokerSettings: ["default.replication.factor=3", "num.partitions=2"])
        try cluster.waitUntilHealthy()
        let request = MetadataRequest.with { $0.topics = [.with { $0.name = "new" }] }
        _ = try cluster.call(cluster.anyBroker, request, version: 9)
        try cluster.until { cluster.brokers.image?.topic(named: "new") == nil ? "no topic" : nil }
        #expect(
            cluster.brokers.image?.topic(named: "new")?.partitions.map(\.replicas.count) == [3, 3])
    }
}
