import ApusTestSupport
import Testing

@testable import ApusSimulation

@Suite("A broker with two log directories", .needsOptimiser)
struct PlacementTests {
    @Test("creates a log where there is room", arguments: ClusterScene.allDirectories)
    func fullDirectory(full: String) throws {
        let cluster = try WatchedCluster(.dedicated, brokerSettings: ["log.dirs=/data,/more"])
        let node = cluster.brokers[0]
        node.reportNoRoom(in: full)
        try WatchedTopic(in: cluster, on: [node], minimumInSync: 1).write()
        let paths = node.content.paths.filter { $0.contains(WatchedTopic.name) }
        #expect(!paths.isEmpty && !paths.contains { $0.hasPrefix(full) })
    }
}
