import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Testing

@testable import ApusCoordination
@testable import ApusMetadata

@Suite("Cordoned log directories in the metadata (KIP-1066)")
struct CordonedDirectoryTests {
    private let directories = [UUID128(high: 77, low: 1), UUID128(high: 77, low: 2)]

    /// A cluster whose only broker has two log directories.
    private func cluster(at level: Int16) throws -> Scenario {
        var cluster = try Scenario(
            brokers: 0,
            settings: ControllerSettings(initialMetadataVersion: MetadataVersion(rawValue: level)))
        var request = Scenario.registration(broker: 0)
        request.features[0].maxSupportedVersion = 30
        request.logDirs = directories
        try #require(
            cluster.commit(cluster.machine.registerBroker(request, cluster.context)).errorCode == 0)
        try report(nil, in: &cluster)
        return cluster
    }

    /// Sends a heartbeat, and returns the number of records that it caused.
    @discardableResult
    private func report(_ cordoned: [UUID128]?, in cluster: inout Scenario) throws -> Int {
        var request = BrokerHeartbeatRequest()
        request.brokerEpoch = try #require(cluster.image.broker(BrokerID(0))).epoch.rawValue
        request.currentMetadataOffset = request.brokerEpoch
        request.cordonedLogDirs = cordoned
        let decision = cluster.machine.brokerHeartbeat(request)
        cluster.commit(decision)
        return decision.records.count
    }

    @Test("a broker gets no new replicas while it reports all of its directories")
    func placement() throws {
        var cluster = try cluster(at: 30)
        #expect(try report([directories[0]], in: &cluster) == 1)
        #expect(cluster.errorOfCreating(Scenario.topic("a")) == 0)
        #expect(try report(directories, in: &cluster) == 1)
        #expect(try report(directories.reversed(), in: &cluster) == 0)
        #expect(try report(nil, in: &cluster) == 0)
        #expect(cluster.errorOfCreating(Scenario.topic("b")) == 38)
        #expect(try report([], in: &cluster) == 1)
        #expect(cluster.errorOfCreating(Scenario.topic("b")) == 0)
    }

    @Test("a report is ignored at a level whose records cannot hold it")
    func olderLevel() throws {
        var cluster = try cluster(at: 29)
        #expect(try report(directories, in: &cluster) == 0)
    }

    @Test("a snapshot keeps them, and the level cannot be lowered")
    func kept() throws {
        var cluster = try cluster(at: 30)
        try report([directories[1]], in: &cluster)
        let id = SnapshotID(endOffset: Offset(Int64(cluster.log.count)), epoch: LeaderEpoch(1))
        var batches: [Bytes] = []
        MetadataSnapshot(
            id, of: cluster.image, lastAppended: Timestamp(0), quorum: (0, VoterSet([]))
        ).encode { batches.append($0) }
        let image = try KafkaSnapshot.read(batches.flatMap(KafkaSnapshot.batches), id).image
        #expect(image.broker(BrokerID(0))?.cordonedDirectories == [directories[1]])
        #expect(!image.metadataVersion.isReadable(at: MetadataVersion(rawValue: 29)))
    }

    @Test("the log that Kafka 4.3 wrote encodes to the same bytes")
    func kafkaLog() throws {
        let file = "../kafka-4.3/data/__cluster_metadata-0/00000000000000000000.log"
        let values = try KafkaDirectories.batches(of: file).flatMap(\.records).compactMap(\.value)
        let records = try values.map { try MetadataRecord.decode($0).record }
        #expect(MetadataLogCodec.encode(records, at: MetadataVersion(rawValue: 30)) == values)
        let image = try MetadataImage(clusterID: "").applying(
            records.filter { [0, 17].contains($0.recordType) }, at: .zero, epoch: .zero)
        #expect(image.broker(BrokerID(1))?.cordonedDirectories == [])
    }
}
