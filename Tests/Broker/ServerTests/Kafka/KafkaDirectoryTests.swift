import ApusLogEngine
import ApusNetworking
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusDaemon
@testable import ApusReplication
@testable import ApusRequests
@testable import ApusServer
@testable import ApusSettings

@Suite("Directories that Kafka 4 wrote open here")
struct KafkaDirectoryTests {
    @Test("a voter goes on from its snapshot, its log and its election's file")
    func voter() throws {
        let fixture = try ControllerFixture(
            ["node.id=1", "controller.quorum.voters=1@127.0.0.1:1,2@127.0.0.1:1,3@127.0.0.1:1"],
            copying: KafkaRecording.directory + "/controller-1")
        #expect(fixture.node.clusterID == KafkaRecording.clusterID)
        let answer = try fixture.connect().call(DescribeQuorumRequest())
        // The voters are those of the log.
        let ports = answer.nodes.map { $0.listeners.map(\.port) }
        #expect(ports == [[19411], [19412], [19413]])
        let partition = try #require(answer.topics.first?.partitions.first)
        // It had followed epoch 9, and nobody is there to elect it.
        #expect(partition.leaderEpoch >= 9 && partition.highWatermark == -1)
    }

    @Test("a node of Kafka 4.3 with its default features goes on with its records and groups")
    func node() throws {
        let fixture = try BrokerFixture()
        try fixture.restart(with: ["log.retention.ms=-1", "offsets.retention.minutes=2147483647"]) {
            removeTree($0)
            try copyTree(KafkaRecording.directory + "/../kafka-4.3/data", to: $0)
        }
        #expect(try fixture.connect().produce("orders", batch(["new"])).baseOffset == 20)
        #expect(!fixture.log.all.contains { $0.contains("apus feature downgrade") })
        // The second start reads what the first has added to the metadata log.
        try fixture.restart()
        #expect(try fixture.connect().allValues("orders").count == 21)
        #expect(try GroupClient(fixture, group: "billing").committed(topic: "orders") == 5)
        #expect(try GroupClient(fixture, group: "audit").committed(topic: "orders") == 10)
        #expect(!fixture.log.all.contains { $0.hasPrefix("error") }, "\(fixture.log.all)")
    }

    @Test("a broker's directories are its own, with all their logs")
    func broker() throws {
        let directory = "/tmp/apus-kafka-\(UUID128.random(PosixRandom()))"
        defer { removeTree(directory) }
        try copyTree(KafkaRecording.directory + "/broker-4", to: directory)
        let settings = [
            "node.id=4", "process.roles=broker", "controller.quorum.voters=1@127.0.0.1:1",
            "controller.listener.names=CONTROLLER", "listeners=PLAINTEXT://127.0.0.1:0",
            "log.dirs=\(directory)/data,\(directory)/data2",
        ]
        let parsed = DaemonCommandLine(.brokerd, files: PosixFileSystem(), hostName: "localhost")
            .parse(settings.flatMap { ["--override", $0] })
        guard case .run(let configuration, _) = parsed else {
            throw FixtureError("the settings were refused: \(parsed)")
        }
        let log = CollectedLog()
        let world = World.posix(log: log)
        let network = try EventLoopGroup(count: 1, world: world)
        defer { network.shutdown(drainMilliseconds: 0) }
        let (storage, clusterID) = try Storage.open(
            configuration, world, network, NodeSecurity(configuration, world, network))
        #expect(clusterID == KafkaRecording.clusterID)
        #expect(storage.newDirectories.isEmpty && storage.unusableDirectories.isEmpty)
        let home = try storage.metadataDirectory(configuration.metadataLogDirectory, isCopy: false)
        #expect(home === storage.directories[0])
        let logs = storage.directories.flatMap(\.logs)
        #expect(logs.count == 14)
        #expect(try logs.allSatisfy { try $0.logEndOffset >= $0.logStartOffset })
        #expect(storage.close())
        #expect(!log.all.contains { $0.hasPrefix("error") || $0.hasPrefix("warn") }, "\(log.all)")
    }
}
