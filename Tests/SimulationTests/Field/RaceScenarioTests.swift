import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Synchronization
import Testing

@testable import ApusMetadata
@testable import ApusSimulation

/// Each scenario repeats the one event that its race needs, and checks at once. In a cluster seed that event is
/// rare, or the next election repairs the damage.
@Suite("Races that a scenario finds")
struct RaceScenarioTests {
    /// The active controller pauses some steps after a request was sent to it, for so long that it is replaced.
    ///
    /// - Parameter variant: chooses the number of steps, and which loop has the connection.
    private func pauseDuringCreation(variant: UInt64, _ sabotage: Sabotage) throws {
        let field = try ControllerField(sabotage: sabotage, isInterleaved: true)
        let (scene, active) = (field.scene, try field.activeController())
        if variant % 2 == 1 { try field.caller(active).hangUp() }
        _ = try field.caller(active).call(ApiVersionsRequest(), version: 0)
        let code = Mutex<Int16?>(nil)
        field.caller(active).send(CreateTopicsRequest("t", partitions: 1), version: 5) { response in
            code.withLock { $0 = response?.topics.first?.errorCode ?? -1 }
        }
        let end = scene.agenda.stepCount + Int(variant / 2)
        try scene.within(10_000, "the steps pass") { scene.agenda.stepCount >= end }
        field.node(active).pause(milliseconds: 8000)
        try scene.within(30_000, "the request ends") { code.withLock { $0 != nil } }
        guard code.withLock({ $0 }) == 0 else { return }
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

    @Test("a controller that pauses at any step of a request acknowledges only what is committed")
    func pausedController() throws {
        for variant in 0..<60 as Range<UInt64> { try pauseDuringCreation(variant: variant, .none) }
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
            searchSeeds(
                for: race, from: 0, limit: 60, symptoms: ["that was acknowledged exists"],
                run: pauseDuringCreation)
        }
    }
}
