import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusSimulation

@Suite("The check of acknowledgements below min.insync.replicas", .needsOptimiser)
struct MinimumCheckTests {
    private let field: ClusterField
    private let link: ClusterLink
    /// The partition's present epoch, with only the leader in sync, and an eligible replica that has no records.
    private let lonely: PartitionImage

    init() throws {
        field = try ClusterField()
        let topic = SimulatedTopic(ClusterField.topicName, partitions: 1, judge: field.scene.judge)
        link = ClusterLink("producer", of: topic, in: field.scene, seed: 1)
        try field.insist(field.records(0..<1))
        var partition = try field.partition()
        (partition.isr, partition.eligibleLeaderReplicas) = ([partition.leader], [BrokerID(9)])
        lonely = partition
    }

    /// Reports the acknowledgement of a batch, and lets the check look at these nodes' disks.
    private func acknowledge(among nodes: [SimulatedNode]) throws {
        let isReported = Flag()
        let holders = BatchHolders(among: nodes, leader: lonely.leader.rawValue)
        let check = MinimumCheck(link: link, before: lonely, holders: holders)
        field.scene.onLoop {
            check.acknowledged(at: 0)
            isReported.set()
        }
        try field.scene.within(100, "the check begins") { isReported.isSet }
    }

    private func isNewer(_ image: MetadataImage?) -> Bool {
        image?.partition(ClusterField.partition).map { $0.partitionEpoch > lonely.partitionEpoch }
            == true
    }

    @Test("fails if the partition has not changed")
    func unchanged() throws {
        try acknowledge(among: field.scene.nodes)
        let violation = try #require(throws: Violation.self) {
            try field.scene.pass(milliseconds: 2000)
        }
        #expect("\(violation)".contains("while in sync are only"))
    }

    @Test("fails if only the leader has the batch, although the partition has changed")
    func tooFewCopies() throws {
        let leader = field.node(lonely.leader.rawValue)
        field.scene.nodes.first { $0 !== leader }?.kill()
        try field.until("the partition changes") { isNewer(field.scene.nodes.image) }
        let violation = try #require(throws: Violation.self) {
            try acknowledge(among: [leader])
            try field.scene.pass(milliseconds: 2000)
        }
        #expect("\(violation)".contains("have offset 0"))
    }

    @Test("accepts a change that only a stopping node has seen")
    func seenWhileStopping() throws {
        let nodes = field.scene.nodes
        for node in nodes { node.stop() }
        try field.scene.within(ClusterField.patience, "a stopping node sees the partition change") {
            nodes.contains { isNewer($0.stoppingImage) }
        }
        try acknowledge(among: nodes)
        for node in nodes { node.kill() }
        try #require(!nodes.contains { isNewer($0.servedImage) })

        try field.scene.pass(milliseconds: 2000)
        #expect(field.scene.judge.excuses[.belowMinimumWhileChanging] == 1)
    }
}
