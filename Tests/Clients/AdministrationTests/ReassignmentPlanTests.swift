internal import ApusBalancing
internal import ApusPrimitives
internal import Testing

@testable internal import ApusAdministration

@Suite("The brokers that a reassignment may use") struct ReassignmentPlanTests {
    @Test("a fenced broker gets replicas only if --to names it")
    func fenced() throws {
        let ids = [1, 2, 3].map { BrokerID($0) }
        let partition = TopicPartition(topic: "t", partition: PartitionIndex(0))
        let layout = ClusterLayout(
            brokers: [.init(ids[0]), .init(ids[1], state: .closed), .init(ids[2])],
            topics: [.init("t", partitions: [.init(partition.partition, replicas: [ids[0]])])])
        let named = try ReassignmentPlan(.init(brokers: [ids[1]]), for: [partition], in: layout)
        #expect(named.steps.map(\.target) == [[ids[1]]])
        let drained = try ReassignmentPlan(.init(drained: [ids[0]]), for: [partition], in: layout)
        #expect(drained.steps.map(\.target) == [[ids[2]]])
    }
}
