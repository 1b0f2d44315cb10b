import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("Broken machines and recoveries in cluster runs", .needsOptimiser)
struct ClusterIncidentTests {
    @Test(
        "the cluster keeps its promises through an incident",
        arguments: ClusterIncident.allCases)
    func incident(_ incident: ClusterIncident) throws {
        #expect(try ClusterSeed(seed: 2, incident: incident).run().batches > 0)
    }

    @Test("the availability check passes with one node paused, and fails with two")
    func availability() throws {
        let field = try ClusterField()
        let topic = SimulatedTopic(ClusterField.topicName, partitions: 1, judge: field.scene.judge)
        let check = AvailabilityCheck(topic, in: field.scene)
        check.start()
        defer { check.stop() }
        let leader = try field.leader()
        field.node(leader).pause(milliseconds: 60_000)
        try check.require(pausesBelow: 15_000, for: 1000, "without one node")
        field.node(leader % 3 + 1).pause(milliseconds: 60_000)
        let violation = #expect(throws: Violation.self) {
            try check.require(pausesBelow: 15_000, for: 1000, "without two nodes")
        }
        #expect(violation?.description.hasSuffix("for 15000 ms without two nodes") == true)
    }

    @Test("a short pause does not hide a longer one from the checkers")
    func overlappingPauses() throws {
        let field = try ClusterField()
        field.node(1).pause(milliseconds: 10_000)
        field.node(1).pause(milliseconds: 100)
        #expect(field.node(1).hasPaused(since: field.scene.agenda.now.adding(milliseconds: 5000)))
    }

    @Test("the availability check fails if only a group coordinator takes no commits")
    func coordinatorAvailability() throws {
        let field = try ClusterField(of: 5, overrides: ["offsets.topic.replication.factor=1"])
        let coordinator = try field.coordinator()
        let topic = SimulatedTopic(ClusterField.topicName, partitions: 1, judge: field.scene.judge)
        let check = AvailabilityCheck(topic, in: field.scene)
        check.start()
        defer { check.stop() }
        try check.require(pausesBelow: 5000, "with all nodes")
        field.node(coordinator).kill()
        let violation = #expect(throws: Violation.self) {
            try check.require(pausesBelow: 5000, for: 1000, "without the coordinator")
        }
        #expect(violation?.description.contains("__consumer_offsets-0 acknowledges") == true)
    }

    @Test(
        "a restored node may discard only those committed records that the cluster had lost before",
        arguments: [true, false])
    func revivedRecords(wereLostBefore: Bool) throws {
        // No checkpoint of the high watermark is written, so no tail is set aside.
        let field = try ClusterField(
            overrides: ["replica.high.watermark.checkpoint.interval.ms=600000"])
        field.scene.judge.take(.unsyncedTopic)
        let (nodes, victim) = (field.scene.nodes, field.node(1))
        let topic = SimulatedTopic(ClusterField.topicName, partitions: 1, judge: field.scene.judge)
        let check = CommittedBatchCheck(topic, in: field.scene)
        try field.insist(field.records(0..<3))
        try field.requireEqualReplicas()
        let backup = victim.backUp()
        topic.committed[0] = Set(StoredLog("/data/\(ClusterField.partition)", on: backup).batches)
        if !wereLostBefore { check.noteRestore(of: victim.id, from: backup, among: nodes) }
        for node in nodes { node.losePower(.nothing) }
        try field.start(field.replicas)
        try field.insist(field.records(3..<4))
        try field.requireRecords(3..<4)
        try field.requireEqualReplicas()
        if wereLostBefore { check.noteRestore(of: victim.id, from: backup, among: nodes) }
        victim.kill()
        victim.restore(backup)
        try field.until("1 is out") { try field.partition().isr.count == 2 }
        var violation = ""
        do {
            try field.start([1])
            try field.requireEqualReplicas()
        } catch {
            violation = "\(error)"
        }
        #expect(wereLostBefore ? violation.isEmpty : violation.contains("node 1 discards"))
        withExtendedLifetime(check) {}
    }

    @Test(
        "a replica may truncate only what was first read without it, two epochs later",
        arguments: [(2, false, true), (1, false, false), (2, true, false)])
    func overtakenTruncation(elections: Int32, wasInSync: Bool, isExcused: Bool) throws {
        let field = try ClusterField()
        let topic = SimulatedTopic(ClusterField.topicName, partitions: 1, judge: field.scene.judge)
        let check = CommittedBatchCheck(topic, in: field.scene)
        var image = try field.partition()
        field.isolate(1, milliseconds: 5000)
        #expect(try field.produce(field.records(0..<1), to: 1, acks: 1)?.code == .noError)
        field.node(1).kill()
        #expect(try field.insist(field.records(1..<3)) == 0)

        image.leaderEpoch = LeaderEpoch(image.leaderEpoch.rawValue + elections)
        if !wasInSync { image.isr.removeAll { $0.rawValue == 1 } }
        let tail = StoredLog("/data/\(ClusterField.partition)", on: field.node(1).content).batches
        try #require(tail.count == 1)
        topic.noteRead(tail, of: 0, under: image)
        var violation = ""
        do {
            try field.start([1])
            try field.requireEqualReplicas()
        } catch {
            violation = "\(error)"
        }
        #expect(isExcused ? violation.isEmpty : violation.contains("node 1 discards"))
        withExtendedLifetime(check) {}
    }

    @Test(
        "committed records may go from a damaged log only if a power cut has damaged it",
        arguments: [true, false])
    func damagedLog(losesPower: Bool) throws {
        let field = try ClusterField()
        let topic = SimulatedTopic(ClusterField.topicName, partitions: 1, judge: field.scene.judge)
        let check = CommittedBatchCheck(topic, in: field.scene)
        let (node, directory) = (field.node(1), "/data/\(ClusterField.partition)")
        let segment = directory + "/00000000000000000000.log"
        for number in Int32(0)..<2 { try field.insist(field.records(number..<number + 1)) }
        try field.requireEqualReplicas()
        var disk = node.content
        topic.committed[0] = Set(StoredLog(directory, on: disk).batches)
        if losesPower { node.losePower(.nothing) } else { node.kill() }
        var bytes = try #require(disk.content(segment))
        bytes[30] ^= 1
        disk.replace(segment, with: bytes)
        node.whenDiscarding?(Discard(path: segment), disk)
        let judge = field.scene.judge
        #expect(judge.excuses[.damagedLog] == (losesPower ? 1 : nil))
        #expect(judge.violation?.contains("node 1 discards") == (losesPower ? nil : true))
        withExtendedLifetime(check) {}
    }

    @Test("a follower that truncates committed records is noticed, though it fetches them again")
    func discardedRecords() throws {
        func restartLeaders(_ sabotage: Sabotage) throws {
            let field = try ClusterField(sabotage: sabotage)
            let topic = SimulatedTopic(
                ClusterField.topicName, partitions: 1, judge: field.scene.judge)
            let check = CommittedBatchCheck(topic, in: field.scene)
            // The check observes a node from its next start on.
            for id in field.replicas {
                field.node(id).kill()
                try field.start([id])
                try field.requireEqualReplicas()
            }
            for number in Int32(0)..<5 {
                try field.insist(field.records(number..<number + 1))
                let leader = try field.leader()
                let log = StoredLog(
                    "/data/\(ClusterField.partition)", on: field.node(leader).content)
                topic.committed[0].formUnion(log.batches)
                field.node(leader).kill()
                try field.leader(after: leader)
                try field.start([leader])
                try field.requireEqualReplicas()
            }
            withExtendedLifetime(check) {}
        }
        try restartLeaders(.none)
        let violation = #expect(throws: Violation.self) { try restartLeaders(.cutToWatermark) }
        #expect(violation?.description.contains(" discards committed records of field-0") == true)
    }
}
