import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusMetadata
@testable import ApusServer

@Suite("A cluster of three nodes", .serialized)
struct ClusterTests {
    /// Who leads each partition, as a node tells it.
    private func leaders(of topic: String, _ client: TestClient) throws -> [Int32] {
        try client.partitions(of: topic).map(\.leaderId)
    }

    @Test("any node makes a topic; leaders are spread, and every node knows them")
    func topics() throws {
        let cluster = try ClusterFixture(of: 3)
        try cluster.start([1, 2, 3])
        for number in 1...3 {
            let name = "from-\(number)"
            try cluster.connect(to: number).createTopic(name, partitions: 3)
            for other in 1...3 {
                let client = try cluster.connect(to: other)
                try eventually { try Set(leaders(of: name, client)) == [1, 2, 3] }
            }
        }
        // Who leads takes records, and nobody else.
        let client = try cluster.connect(to: 1)
        let own = try #require(leaders(of: "from-1", client).firstIndex(of: 1))
        let other = try #require(leaders(of: "from-1", client).firstIndex(of: 2))
        #expect(
            try client.produce("from-1", batch(["a"]), partition: Int32(own)).errorCode == 0)
        let refused = try client.produce(
            "from-1", batch(["a"]), partition: Int32(other), version: 10)
        #expect(refused.errorCode == ErrorCode.notLeaderOrFollower.rawValue)
        // So the client need not ask for metadata (KIP-951).
        #expect(refused.currentLeader.leaderId == 2)
    }

    @Test("two of three nodes go on when the third one stops, and tell it what it missed")
    func stopOne() throws {
        let cluster = try ClusterFixture(of: 3)
        try cluster.start([1, 2, 3])
        try cluster.connect(to: 1).createTopic("before")
        for gone in 1...3 {
            cluster.stop(gone)
            let left = try #require((1...3).first { $0 != gone })
            try cluster.connect(to: left).createTopic("without-\(gone)")
            try cluster.start([gone])
            let back = try cluster.connect(to: gone)
            try eventually { try leaders(of: "without-\(gone)", back).count == 1 }
            #expect(try leaders(of: "before", back).count == 1)
        }
    }

    @Test("a node that was away while the log before a snapshot went gets the leader's snapshot")
    func snapshots() throws {
        let cluster = try ClusterFixture(
            of: 3,
            [
                "metadata.log.max.record.bytes.between.snapshots=1",
                "metadata.max.retention.bytes=0",
            ])
        try cluster.start([1, 2, 3])
        let client = try cluster.connect(to: 1)
        try client.createTopic("kept")
        try client.createTopic("gone")
        cluster.stop(3)
        var deletion = DeleteTopicsRequest()
        deletion.topicNames = ["gone"]
        #expect(try client.call(deletion, version: 5).responses.map(\.errorCode) == [0])
        for number in 0..<10 { try client.createTopic("new-\(number)") }
        try cluster.start([3])
        try eventually {
            cluster.log.all.contains {
                $0.hasPrefix("info the metadata log begins with the leader's snapshot")
            }
        }
        for restarts in 0..<2 {
            let back = try cluster.connect(to: 3)
            try eventually { try leaders(of: "new-9", back).count == 1 }
            #expect(try leaders(of: "kept", back).count == 1)
            #expect(try leaders(of: "gone", back) == [])
            // It goes on with the log, and starts again with what it has.
            try back.createTopic("after-\(restarts)")
            try eventually { try leaders(of: "after-\(restarts)", back).count == 1 }
            cluster.stop(3)
            try cluster.start([3])
        }
    }

    @Test("a crash while the leader's snapshot takes the place of the log does no harm")
    func halfInstalled() throws {
        let cluster = try ClusterFixture(
            of: 3, ["metadata.log.max.record.bytes.between.snapshots=1"])
        try cluster.start([1, 2, 3])
        cluster.stop(3)
        let client = try cluster.connect(to: 1)
        for number in 0..<5 { try client.createTopic("new-\(number)") }
        // The snapshot has got its name, and the log is as it was.
        let files = PosixFileSystem()
        let metadata = (1...3).map { "\(cluster.directory)/\($0)/__cluster_metadata-0" }
        let name = try #require(
            files.list(metadata[0]).last { $0.hasSuffix(".checkpoint") })
        let content = try files.readAll("\(metadata[0])/\(name)", limit: 1 << 20)
        try files.open("\(metadata[2])/\(name)", .replace).write(content, at: 0)
        try cluster.start([3])
        #expect(
            cluster.log.all.contains { $0.contains("the metadata log continues from snapshot") })
        let back = try cluster.connect(to: 3)
        try eventually { try leaders(of: "new-4", back).count == 1 }
    }

    @Test("a cluster that was stopped has all it had")
    func restart() throws {
        let cluster = try ClusterFixture(of: 3)
        try cluster.start([1, 2, 3])
        try cluster.connect(to: 2).createTopic("kept", partitions: 3)
        cluster.stopAll()
        try cluster.start([1, 2, 3])
        let client = try cluster.connect(to: 3)
        try eventually { try Set(leaders(of: "kept", client)) == [1, 2, 3] }
    }

    @Test("a broker that is silent for its session leads nothing, until it is heard again")
    func silence() throws {
        // The active controller needs no word from its own broker; the other two speak too seldom.
        let cluster = try ClusterFixture(
            of: 3, ["broker.session.timeout.ms=400", "broker.heartbeat.interval.ms=1500"])
        try cluster.start([1, 2, 3])
        let client = try cluster.connect(to: 1)
        try client.createTopic("t", partitions: 3)
        try eventually { try leaders(of: "t", client).count { $0 == -1 } == 2 }
        try eventually { try leaders(of: "t", client).allSatisfy { $0 > 0 } }
    }

    @Test("a group is coordinated by whoever leads its partition, and others say so")
    func groups() throws {
        let cluster = try ClusterFixture(of: 3)
        try cluster.start([1, 2, 3])
        var coordinators: Set<Int32> = []
        for number in 0..<8 {
            var request = FindCoordinatorRequest()
            request.key = "group-\(number)"
            let found = try (1...3).map { node in
                let client = try cluster.connect(to: node)
                var answer = try client.call(request, version: 3)
                try eventually {
                    answer = try client.call(request, version: 3)
                    return answer.errorCode == 0
                }
                return answer.nodeId
            }
            #expect(Set(found).count == 1)
            coordinators.formUnion(found)
        }
        #expect(coordinators.count > 1)
    }

    @Test("any controller names the voters and who leads, on its own listener only")
    func controllers() throws {
        let cluster = try ClusterFixture(of: 3)
        try cluster.start([1, 2, 3])
        var request = DescribeClusterRequest()
        request.endpointType = 2
        let answers = try (1...3).map { node in
            try cluster.connect(toControllerOf: node).call(request, version: 1)
        }
        for answer in answers {
            #expect(answer.errorCode == 0 && answer.endpointType == 2)
            #expect(answer.brokers.map(\.brokerId) == [1, 2, 3])
            #expect(answer.controllerId == answers[0].controllerId && answer.controllerId > 0)
        }
        #expect(try cluster.connect(to: 1).call(request, version: 1).errorCode == 114)
        request.endpointType = 1
        #expect(
            try cluster.connect(toControllerOf: 1).call(request, version: 1).errorCode == 114)
    }

    @Test("a broker that is gone for good is forgotten, whichever node is asked to")
    func unregister() throws {
        let cluster = try ClusterFixture(of: 3)
        try cluster.start([1, 2, 3])
        cluster.stop(3)
        var request = UnregisterBrokerRequest()
        request.brokerId = 3
        #expect(try cluster.connect(to: 1).call(request, version: 0).errorCode == 0)
        #expect(try cluster.connect(to: 2).call(request, version: 0).errorCode == 102)
        var all = DescribeClusterRequest()
        all.includeFencedBrokers = true
        // The controller may know it a moment before.
        try eventually {
            let answer = try cluster.connect(to: 1).call(all, version: 2)
            return answer.brokers.map(\.brokerId).sorted() == [1, 2]
        }
    }

    @Test("a broker cannot go on when another process has registered with its id")
    func replaced() throws {
        let cluster = try ClusterFixture(of: 3)
        try cluster.start([1, 2, 3])
        var forget = UnregisterBrokerRequest()
        forget.brokerId = 3
        #expect(try cluster.connect(to: 1).call(forget, version: 0).errorCode == 0)
        var request = BrokerRegistrationRequest()
        (request.brokerId, request.clusterId) = (3, cluster.nodes[3]?.clusterID ?? "")
        request.incarnationId = .random(PosixRandom())
        request.logDirs = [.random(PosixRandom())]
        request.listeners = [.init()]
        request.features = SupportedFeatures.all.map { range in
            var feature = BrokerRegistrationRequest.Feature()
            (feature.name, feature.maxSupportedVersion) = (range.name, range.maximum)
            return feature
        }
        try eventually {
            try (1...3).contains {
                try cluster.connect(toControllerOf: $0).call(request).errorCode == 0
            }
        }
        try eventually {
            cluster.log.all.contains { $0.contains("node 3 failed: another process") }
        }
    }

    /// Brokers register while the first records are committed. When followers fetched these over the
    /// connection on which their broker waited for its answer, both waited for each other until the
    /// requests timed out.
    @Test("nodes that start together are a cluster before any request times out")
    func start() throws {
        for _ in 0..<4 {
            let cluster = try ClusterFixture(
                of: 3,
                [
                    "controller.quorum.fetch.timeout.ms=30000",
                    "controller.quorum.request.timeout.ms=30000",
                ])
            let time = try ContinuousClock().measure { try cluster.start([1, 2, 3]) }
            try #require(time < .seconds(30))
        }
    }
}
