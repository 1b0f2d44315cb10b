import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Synchronization
import Testing

@testable import ApusSimulation

/// Each scenario repeats the one event that its race needs, and checks at once. In a cluster seed that event is
/// rare, or the next election repairs the damage.
@Suite("Races that a scenario finds")
struct RaceScenarioTests {
    /// The active controller is cut off, and gets a request around the time at which it resigns.
    ///
    /// - Parameter tick: in milliseconds, from shortly before the three seconds that it waits for fetches.
    private func createWhileCutOff(tick: UInt64, _ sabotage: Sabotage) throws {
        let field = try ControllerField(sabotage: sabotage, isInterleaved: true)
        let (scene, active) = (field.scene, try field.activeController())
        // The followers fetch this just before the cut.
        _ = try field.caller(active).call(CreateTopicsRequest("first", partitions: 1), version: 5)
        for other in field.others(than: active) {
            scene.fabric.close(from: field.node(active).host, to: field.node(other).host)
            scene.fabric.close(from: field.node(other).host, to: field.node(active).host)
        }
        try scene.pass(milliseconds: 2960 + Int64(tick))
        let request = CreateTopicsRequest("t", partitions: 1)
        let code = Mutex<Int16?>(nil)
        field.caller(active).send(request, version: 5) { response in
            code.withLock { $0 = response?.topics.first?.errorCode ?? -1 }
        }
        try scene.pass(milliseconds: 5000)
        scene.fabric.openAll()
        try scene.within(30_000, "the request ends") { code.withLock { $0 != nil } }
        try #require(code.withLock { $0 } == 0)
        try scene.within(30_000, "the topic that was acknowledged exists") {
            scene.nodes.allSatisfy { $0.image?.topic(named: "t") != nil }
        }
    }

    /// One node after another is elected for all partitions of a topic, and must then commit a write to each.
    private func electAndWrite(seed: UInt64, _ sabotage: Sabotage) throws {
        let field = try ControllerField(seed: seed, sabotage: sabotage, isInterleaved: true)
        let (scene, partitions) = (field.scene, Int32(0)..<8)
        let creation = CreateTopicsRequest("t", partitions: partitions.count, replicas: 3)
        _ = try field.caller(1).call(creation, version: 5)
        scene.pauses?.isGentle = false
        for round in 0..<9 {
            let leader = round % 3 + 1
            try elect(leader, for: partitions, in: field)
            let records = RecordBatchBuilder.batch([(nil, .empty)], at: scene.agenda.clock.wall())
            let request = ProduceRequest(records, to: "t", partitions: partitions)
            let response = try field.caller(leader).call(request, version: 9)
            for partition in response?.responses.first?.partitionResponses ?? []
            where partition.errorCode == ErrorCode.requestTimedOut.rawValue {
                throw Violation("partition \(partition.index) is not replicated")
            }
        }
    }

    private func elect(_ leader: Int, for partitions: Range<Int32>, in field: ControllerField)
        throws
    {
        let replicas = ([leader] + field.others(than: leader)).map(Int32.init)
        var topic = ElectLeadersRequest.TopicPartitions()
        (topic.topic, topic.partitions) = ("t", Array(partitions))
        var election = ElectLeadersRequest()
        election.topicPartitions = [topic]
        let order = AlterPartitionReassignmentsRequest("t", Array(partitions), replicas: replicas)
        for _ in 0..<20 {
            _ = try field.caller(leader).call(order, version: 0)
            _ = try field.caller(leader).call(election, version: 2)
            try field.scene.pass(milliseconds: 500)
            let known = field.node(leader).image?.topic(named: "t")?.partitions
            if known?.allSatisfy({ $0.leader.rawValue == leader }) == true { return }
        }
        throw Violation("node \(leader) is not elected")
    }

    @Test(
        "a controller that resigns at any moment of a request acknowledges only what is committed")
    func resigningController() throws {
        for tick in 0..<48 as Range<UInt64> { try createWhileCutOff(tick: tick, .none) }
    }

    @Test("followers fetch every partition of a new leader")
    func newLeader() throws {
        for seed in 1...10 as ClosedRange<UInt64> { try electAndWrite(seed: seed, .none) }
    }

    @Test(
        "the scenario fails without the guard",
        arguments: [Sabotage.decisionAfterLeadership, .quietPartition].filter(\.isCompiledIn))
    func sabotage(_ race: Sabotage) {
        if race == .quietPartition {
            searchSeeds(
                for: race, from: 1, limit: 2000, symptoms: ["is not replicated"], run: electAndWrite
            )
        } else {
            // The request waits for an offset that another leader's records reach, or that none does.
            let symptoms = ["that was acknowledged exists", "CreateTopics is not answered"]
            searchSeeds(for: race, from: 0, limit: 48, symptoms: symptoms, run: createWhileCutOff)
        }
    }
}
