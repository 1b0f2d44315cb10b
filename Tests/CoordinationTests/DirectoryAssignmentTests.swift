import ApusCoordination
import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@Suite("Replicas and their log directories") struct DirectoryAssignmentTests {
    private let first = UUID128(high: 9, low: 201)
    private let second = UUID128(high: 9, low: 202)

    /// A broker with these log directories, not yet let in.
    private func register(
        _ directories: [UUID128], incarnation: UInt64, in cluster: inout Scenario
    ) -> BrokerEpoch {
        var request = Scenario.registration(broker: 0, incarnation: incarnation)
        request.logDirs = directories
        let response = cluster.commit(cluster.machine.registerBroker(request, cluster.context))
        #expect(response.errorCode == 0)
        return BrokerEpoch(response.brokerEpoch)
    }

    private func assign(
        _ partition: Int32, of topic: TopicID, to directory: UUID128, epoch: BrokerEpoch,
        in cluster: inout Scenario
    ) -> AssignReplicasToDirsResponse {
        var entry = AssignReplicasToDirsRequest.PartitionData()
        entry.partitionIndex = partition
        var topics = AssignReplicasToDirsRequest.TopicData()
        (topics.topicId, topics.partitions) = (topic, [entry])
        var data = AssignReplicasToDirsRequest.DirectoryData()
        (data.id, data.topics) = (directory, [topics])
        var request = AssignReplicasToDirsRequest()
        (request.brokerId, request.brokerEpoch) = (0, epoch.rawValue)
        request.directories = [data]
        return cluster.commit(cluster.machine.assignReplicasToDirs(request))
    }

    /// A broker with two directories and a topic with a partition in each.
    private func twoDirectories() throws -> (Scenario, TopicID) {
        var cluster = try Scenario(brokers: 0)
        let epoch = register([first, second], incarnation: 1, in: &cluster)
        cluster.commit(try cluster.machine.unfenceBroker(BrokerID(0), epoch: epoch))
        let topic = cluster.create(Scenario.topic("t", partitions: 2))[0].topicId
        for (partition, directory) in [(Int32(0), first), (1, second)] {
            _ = assign(partition, of: topic, to: directory, epoch: epoch, in: &cluster)
        }
        return (cluster, topic)
    }

    @Test("a partition has no leader while its directory is missing, and has one again after")
    func missing() throws {
        var (cluster, topic) = try twoDirectories()
        for (incarnation, directories) in [[first], [first, second]].enumerated() {
            let epoch = register(directories, incarnation: UInt64(incarnation) + 2, in: &cluster)
            cluster.commit(try cluster.machine.unfenceBroker(BrokerID(0), epoch: epoch))
            let partitions = try #require(cluster.image.topic(topic)).partitions
            #expect(partitions[0].leader == BrokerID(0))
            #expect(partitions[1].leader == (directories.count == 2 ? BrokerID(0) : .none))
            // It alone has the records.
            #expect(partitions[1].isr == [BrokerID(0)])
        }
        #expect(try cluster.imageOfReader() == cluster.image)
    }

    @Test("a replica reported in a missing directory loses its leadership")
    func lost() throws {
        var (cluster, topic) = try twoDirectories()
        let epoch = try #require(cluster.image.broker(BrokerID(0))).epoch
        _ = assign(0, of: topic, to: DirectoryID.lost, epoch: epoch, in: &cluster)
        let partition = try #require(cluster.image.topic(topic)?.partitions.first)
        #expect(partition.leader == .none && partition.directories == [DirectoryID.lost])
    }

    @Test("reports about what is not there, or from an earlier life, are refused by their codes")
    func refused() throws {
        var (cluster, topic) = try twoDirectories()
        let epoch = try #require(cluster.image.broker(BrokerID(0))).epoch
        func code(_ partition: Int32, _ topic: TopicID) -> Int16 {
            assign(partition, of: topic, to: first, epoch: epoch, in: &cluster)
                .directories[0].topics[0].partitions[0].errorCode
        }
        #expect(code(0, UUID128(high: 5, low: 5)) == 100)
        #expect(code(7, topic) == 3)
        #expect(code(0, topic) == 0)
        let before = cluster.image
        let stale = assign(1, of: topic, to: first, epoch: BrokerEpoch(-7), in: &cluster)
        #expect(stale.errorCode == ErrorCode.staleBrokerEpoch.rawValue)
        #expect(cluster.image == before)
    }

    @Test("a topic whose logs were found keeps its id, its settings and its epochs")
    func adopted() throws {
        var cluster = try Scenario()
        var settings = ResourceConfiguration()
        settings["retention.ms"] = "-1"
        let id = UUID128(high: 8, low: 8)
        let directory = try #require(cluster.image.broker(BrokerID(0))?.directories.first)
        let found = FoundTopic(
            name: "found", id: id, leaderEpochs: [LeaderEpoch(3), .zero], directory: directory,
            settings: settings)
        cluster.commit(cluster.machine.adoptTopic(found, on: BrokerID(0)))
        let topic = try #require(cluster.image.topic(id))
        #expect(topic.name == "found")
        #expect(topic.partitions.map(\.leaderEpoch) == [LeaderEpoch(3), .zero])
        #expect(topic.partitions.allSatisfy { $0.leader == BrokerID(0) })
        #expect(cluster.image.configuration(of: ConfigResource(.topic, "found")) == settings)
        #expect(try cluster.imageOfReader() == cluster.image)
    }
}
