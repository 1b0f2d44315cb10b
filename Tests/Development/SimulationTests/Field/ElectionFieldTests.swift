import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("Elections outside the in-sync and eligible sets", .needsOptimiser) struct ElectionFieldTests
{
    private static let flushed = [("acknowledge.after.flush", "true")]

    private func write(_ numbers: Range<Int32>, _ field: ClusterField) throws {
        for number in numbers { try field.insist(field.records(number..<number + 1)) }
    }

    private func stop(_ id: Int32, _ field: ClusterField) throws {
        field.node(id).stop()
        try field.until("\(id) is down") { field.node(id).isDown }
    }

    private func electUncleanly(_ field: ClusterField) throws {
        var topic = ElectLeadersRequest.TopicPartitions()
        (topic.topic, topic.partitions) = (ClusterField.topicName, [0])
        var request = ElectLeadersRequest()
        (request.electionType, request.topicPartitions) = (1, [topic])
        let response = try field.call(1, request, version: 2)
        #expect(response?.replicaElectionResults.first?.partitionResult.first?.errorCode == 0)
    }

    /// Brokers 3, 4 and 5 have 2, 5 and 8 records. Only 5 was in sync, and it is down.
    private func staggered() throws -> ClusterField {
        let field = try ClusterField(of: 5)
        try set("min.insync.replicas", to: "1", field)
        for (id, numbers) in [(3, 0..<2), (4, 2..<5), (5, 5..<8)] as [(Int32, Range<Int32>)] {
            try write(numbers, field)
            try stop(id, field)
        }
        try field.start([3, 4])
        try field.until("nobody leads") { try field.partition().leader == .none }
        return field
    }

    /// The records in the directories that a node has set aside.
    private func setAside(on id: Int32, _ field: ClusterField) throws -> [Int32] {
        let disk = field.node(id).content
        var numbers: [Int32] = []
        for path in disk.paths.sorted() where path.contains("-stray/") && path.hasSuffix(".log") {
            var batches = RecordBatches(Bytes(disk.content(path) ?? []))
            while let batch = try batches.next() {
                var cursor = try batch.records(decompressionLimit: 1 << 20)
                while let record = try cursor.next() {
                    numbers.append(RecordMark(record.value)?.number ?? -1)
                }
            }
        }
        return numbers
    }

    @Test(
        "a node restored from a backup does not lead after all have lost their power",
        arguments: [false, true])
    func restoredNode(wasStopped: Bool) throws {
        let field = try ClusterField(settings: Self.flushed)
        try write(0..<3, field)
        let restored = try field.leader()
        if wasStopped { try stop(restored, field) }
        let backup = field.node(restored).backUp()
        try field.start([restored])
        try field.requireEqualReplicas()
        try write(3..<10, field)
        for node in field.scene.nodes { node.losePower(.nothing) }
        field.node(restored).restore(backup)
        try field.start(field.replicas.filter { $0 != restored })
        try field.scene.pass(milliseconds: 3000)
        try field.start([restored])
        try field.requireRecords(0..<10)
        try field.requireEqualReplicas()
    }

    @Test("an election that nobody asked for waits for a replica that is down")
    func absentReplica() throws {
        let field = try ClusterField(of: 5, settings: Self.flushed)
        try write(0..<3, field)
        let backups = [4, 5].map { field.node($0).backUp() }
        try write(3..<10, field)
        // The only whole copy leaves the in-sync set first, so it is not eligible.
        for id in field.replicas {
            field.node(id).losePower(.nothing)
            if id == 3 { try field.until("3 is out") { try field.partition().isr.count == 2 } }
        }
        for (id, backup) in zip([4, 5] as [Int32], backups) {
            field.node(id).restore(backup)
            // As the runbook says. With this file, two copies from the last run look like a power cut.
            field.node(id).change { $0.remove("/data/apus-synced") }
        }
        try field.start([4, 5])
        try field.scene.pass(milliseconds: 5000)
        #expect(try field.partition().leader == .none)
        try field.start([3])
        try field.requireRecords(0..<10)
        try field.requireEqualReplicas()
    }

    @Test(
        "an unclean election takes the longest live log, and the old leader sets its tail aside",
        arguments: [false, true])
    func unclean(bySetting: Bool) throws {
        let field = try staggered()
        if bySetting {
            try set("unclean.leader.election.enable", to: "true", field)
        } else {
            try electUncleanly(field)
        }
        #expect(try field.leader() == 4)
        try field.requireRecords(0..<5)
        try field.start([5])
        try field.requireEqualReplicas()
        #expect(try setAside(on: 5, field) == [5, 6, 7])
        #expect(try setAside(on: 3, field) == [])
    }

    @Test("acks=all goes on while a partition grows from one replica to three")
    func growth() throws {
        let field = try ClusterField(of: 5)
        try reassign(to: [3], field)
        try field.until("one replica is left") { try field.partition().replicas.count == 1 }
        try write(0..<2, field)
        for id: Int32 in [4, 5] { try stop(id, field) }
        try reassign(to: [3, 4, 5], field)
        try field.scene.pass(milliseconds: 500)
        #expect(try field.produce(field.records(2..<3), to: 3)?.code == .noError)
        try field.start([4, 5])
        try field.requireEqualReplicas()
        // From here on `min.insync.replicas` counts in full.
        for id: Int32 in [4, 5] { try stop(id, field) }
        try field.scene.pass(milliseconds: 500)
        #expect(try field.produce(field.records(3..<4), to: 3)?.code == .notEnoughReplicas)
    }

    @Test("a reassignment ends while a replica that stays is down")
    func moveBesideDeadReplica() throws {
        let field = try ClusterField(of: 5)
        try write(0..<2, field)
        try stop(5, field)
        try reassign(to: [4, 5, 1], field)
        try field.until("the move has ended") { try !field.partition().isBeingReassigned }
        #expect(try field.partition().replicas.map(\.rawValue) == [4, 5, 1])
        try write(2..<4, field)
        try field.requireRecords(0..<4)
    }

    private func reassign(to replicas: [Int32], _ field: ClusterField) throws {
        var partition = AlterPartitionReassignmentsRequest.ReassignablePartition()
        partition.replicas = replicas
        var topic = AlterPartitionReassignmentsRequest.ReassignableTopic()
        (topic.name, topic.partitions) = (ClusterField.topicName, [partition])
        var request = AlterPartitionReassignmentsRequest()
        request.topics = [topic]
        let response = try field.call(1, request, version: 0)
        #expect(response?.responses.first?.partitions.first?.errorCode == 0)
    }

    private func set(_ name: String, to value: String, _ field: ClusterField) throws {
        var setting = IncrementalAlterConfigsRequest.AlterableConfig()
        (setting.name, setting.value) = (name, value)
        var resource = IncrementalAlterConfigsRequest.AlterConfigsResource()
        (resource.resourceType, resource.resourceName) = (2, ClusterField.topicName)
        resource.configs = [setting]
        var request = IncrementalAlterConfigsRequest()
        request.resources = [resource]
        #expect(try field.call(1, request, version: 1)?.responses.first?.errorCode == 0)
    }
}
