import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@Suite("A topic that would rather lose records than wait") struct UncleanElectionTests {
    private let cluster: ClusterFixture

    init() throws {
        cluster = try ClusterFixture(
            of: 3, ["broker.session.timeout.ms=3000", "broker.heartbeat.interval.ms=300"])
        try cluster.start([1, 2, 3])
    }

    private func partition(
        asked node: Int
    ) throws -> MetadataResponse.MetadataResponsePartition {
        let client = try cluster.connect(to: node)
        var found: MetadataResponse.MetadataResponsePartition?
        // The topic may be news to it.
        try eventually {
            found = try client.partitions(of: "t").first
            return found != nil
        }
        return try #require(found)
    }

    private func produce(_ value: String, to node: Int) throws {
        let client = try cluster.connect(to: node)
        try eventually { try client.produce("t", batch([value])).errorCode == 0 }
    }

    @Test(
        "a replica out of sync leads after a session, and the old leader cuts off what it has not")
    func election() throws {
        try cluster.connect(to: 1).createTopic(
            "t", replicas: 2, settings: [("unclean.leader.election.enable", "true")])
        let replicas = try partition(asked: 1).replicaNodes.map { Int($0) }
        let (first, second, third) = (replicas[0], replicas[1], 6 - replicas[0] - replicas[1])
        try produce("kept", to: first)
        try eventually { try partition(asked: third).isrNodes.count == 2 }
        cluster.stop(second)
        for value in ["lost", "lost, too"] { try produce(value, to: first) }
        cluster.stop(first)
        // It has not seen the last records, and nobody else is there.
        try cluster.start([second])
        try eventually { try partition(asked: third).leaderId == Int32(second) }
        try produce("new", to: second)
        try cluster.start([first])
        try eventually { try partition(asked: third).isrNodes.count == 2 }
        var request = ElectLeadersRequest()
        request.topicPartitions = nil
        #expect(try cluster.connect(to: third).call(request).errorCode == 0)
        try eventually { try partition(asked: first).leaderId == Int32(first) }
        try eventually { try cluster.connect(to: first).values("t", from: 0) == ["kept", "new"] }
        let told = cluster.log.all
        #expect(told.contains { $0.contains("records may be lost: t-0") })
        #expect(
            told.contains {
                $0.contains("t-0 is led by a replica that") && $0.contains("offset 1 on")
            }
        )
    }
}
