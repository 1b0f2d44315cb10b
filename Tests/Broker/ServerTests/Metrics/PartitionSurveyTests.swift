import ApusLogEngine
import ApusPrimitives
import Testing

@testable import ApusMetrics
@testable import ApusReplication
@testable import ApusServer

@Suite("Partitions as metrics see them")
struct PartitionSurveyTests {
    @Test("looking at a partition that nobody has used begins no leader epoch")
    func onlooker() throws {
        let lone = try LonePartition()
        var replicas = LocalReplicas()
        replicas.partitions["t"] = [lone.partition]
        let view = ClusterView(image: lone.image, settings: lone.settings, replicas: replicas)
        #expect(PartitionSurvey(view, node: BrokerID(1)).rows.count == 1)
        #expect(try lone.partition.currentLog.latestEpoch == nil)
        _ = try lone.partition.highWatermark
        #expect(try lone.partition.currentLog.latestEpoch == LeaderEpoch(5))
    }
}
