import ApusCoordination
import ApusMetadata
import ApusRecordFormat
import ApusWireProtocol
import Testing

@Suite("A controller whose own default has syncs, beside brokers that may opt out")
struct SyncedCoordinatorsTests {
    private static let sync = "acknowledge.after.flush"
    private static let minimum = "min.insync.replicas"

    @Test(
        "the coordinators' topics get syncs if a topic asks for them, and two replicas unless it opts out",
        arguments: [
            (["retention.ms": "1"], [:]), ([sync: "true"], [sync: "true"]),
            ([minimum: "2"], [minimum: "2"]), ([sync: "false", minimum: "2"], [:]),
        ] as [([String: String], [String: String])])
    func settings(topic: [String: String], expected: [String: String]) throws {
        let name = CoordinatorTopic.offsets
        let offsets = CoordinatorTopic(
            name: name, partitions: 1, replicationFactor: 3, segmentBytes: 1000, compression: .none,
            loadBytes: 1000)
        let settings = ControllerSettings(internalTopics: [offsets])
        var cluster = try Scenario(
            brokers: 3, settings: settings, schema: FewSettings(onByDefault: [Self.sync]))
        cluster.create(
            Scenario.topic("t", partitions: 1, factor: 3, settings: topic.map { ($0, $1) }))
        cluster.create(Scenario.topic(name, partitions: 1, factor: 3))
        #expect(cluster.machine.syncInternalTopics(after: ["other"]).records.isEmpty)
        #expect(
            cluster.machine.syncInternalTopics(after: ["t"]).records.count
                == cluster.machine.syncInternalTopics().records.count)
        cluster.commit(cluster.machine.syncInternalTopics())
        let own = cluster.image.configuration(of: ConfigResource(.topic, name))
        for setting in [Self.sync, Self.minimum] { #expect(own[setting] == expected[setting]) }
    }
}
