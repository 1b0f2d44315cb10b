import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("A node whose disk is full", .needsOptimiser)
struct FullDiskTests {
    @Test("it leaves the in-sync sets within 2 s, and rejoins once there is room", arguments: 1...3)
    func givesWay(number: Int) throws {
        let (field, id) = (try DiskField(), Int32(number))
        field.node(id).trouble(spare: 0, slowSyncs: nil)
        try field.requireWrites(within: 2000)
        #expect(try field.inSyncCount(of: id) == 0)

        try field.scene.pass(milliseconds: 1000)
        let epochs = try field.topics.map { try field.partition($0).partitionEpoch }
        try field.scene.pass(milliseconds: 12_000)
        #expect(try field.topics.map { try field.partition($0).partitionEpoch } == epochs)
        try field.create("new", on: [id] + field.ids.filter { $0 != id })
        try field.requireWrites(to: field.topics + ["new"], within: 2000)

        field.node(id).repair()
        try field.until("it is in sync again", within: 5000) { try field.inSyncCount(of: id) == 3 }
        try field.requireWrites(within: 1000)
    }

    @Test("its idle partitions leave too, and an only replica stays readable")
    func onlyReplica() throws {
        let field = try DiskField()
        try field.create("alone", on: [2])
        try field.requireWrites(to: ["alone"], within: 1000)
        field.node(2).trouble(spare: 0, slowSyncs: nil)
        #expect(try !field.write(to: "alone"))
        try field.scene.pass(milliseconds: 1000)
        let epochs = try field.topics.map { try field.partition($0).partitionEpoch }
        try field.scene.pass(milliseconds: 15_000)
        #expect(try field.inSyncCount(of: 2) == 0)
        #expect(try field.topics.map { try field.partition($0).partitionEpoch } == epochs)
        #expect(try field.end(of: "alone") == 1)
    }

    @Test("it deletes what its leader has deleted, and rejoins with the room that this makes")
    func followsLogStart() throws {
        let field = try DiskField(overrides: ["log.retention.check.interval.ms=1000"])
        for _ in 0..<25 { try field.requireWrites(to: ["led-by-1"], within: 1000) }
        field.node(2).trouble(spare: 0, slowSyncs: nil)
        try field.requireWrites(to: ["led-by-1"], within: 2000)
        try field.requireWrites(to: ["led-by-1"], within: 1000)
        #expect(try field.inSyncCount(of: 2) == 0)

        var partition = DeleteRecordsRequest.DeleteRecordsPartition()
        partition.offset = -1
        var topic = DeleteRecordsRequest.DeleteRecordsTopic()
        (topic.name, topic.partitions) = ("led-by-1", [partition])
        var request = DeleteRecordsRequest()
        (request.topics, request.timeoutMs) = ([topic], 1000)
        let response = try field.call(1, request, version: 2)
        #expect(response?.topics.first?.partitions.first?.errorCode == 0)
        try field.until("it is in sync again", within: 80_000) { try field.inSyncCount(of: 2) == 3 }
    }

    @Test("when all disks are full, every partition stays readable and recovers")
    func allFull() throws {
        let field = try DiskField()
        for node in field.scene.nodes { node.trouble(spare: 0, slowSyncs: nil) }
        for topic in field.topics { #expect(try !field.write(to: topic)) }
        try field.scene.pass(milliseconds: 15_000)
        for topic in field.topics {
            #expect(try field.partition(topic).isr.count == 2)
            #expect(try field.end(of: topic) == 1)
        }
        for node in field.scene.nodes { node.repair() }
        try field.requireWrites(within: 5000)
    }

    /// The seed decides whether a vote or the new leader's announcement is the write that finds no room.
    @Test("the active controller resigns when not even the reserve is left", arguments: 1...3)
    func controllerResigns(seed: Int) throws {
        let field = try DiskField(seed: UInt64(seed))
        let id = try field.activeController()
        let other = id % 3 + 1
        // Another program takes every byte that is freed.
        field.node(id).trouble(spare: -field.node(id).content.usedBytes, slowSyncs: nil)
        try field.requireWrites(within: 2000)

        field.node(other).kill()
        field.node(other).start()
        try field.scene.pass(milliseconds: 15_000)
        #expect(field.node(id).isUp, "it waits for room")
        field.node(id).repair()
        try field.until("all are in sync again", within: 20_000) {
            try field.ids.allSatisfy { try field.inSyncCount(of: $0) == 3 }
        }
    }

    @Test("a broker starts again while the active controller's disk is full")
    func registration() throws {
        let field = try DiskField()
        let id = try field.activeController()
        let other = id % 3 + 1
        field.node(id).trouble(spare: 0, slowSyncs: nil)
        field.node(other).kill()
        try field.scene.pass(milliseconds: 1000)
        field.node(other).start()
        try field.until("it is up", within: 5000) { field.node(other).isUp }
        try field.requireWrites(within: 3000)
    }

    @Test("it starts again if the disk filled right after its first start", arguments: [16, 3])
    func fillsAtOnce(mebibytes: Int) throws {
        let scene = try ClusterScene(of: 1, seed: 1, overrides: [], sabotage: .none)
        let node = scene.nodes[0]
        node.trouble(spare: mebibytes << 20, slowSyncs: nil)
        node.start()
        try scene.within(10_000, "it starts") { node.isUp }
        node.trouble(spare: 0, slowSyncs: nil)
        node.kill()
        node.start()
        try scene.within(10_000, "it starts again") { node.isUp }
    }

    @Test("it stops cleanly, and keeps most of its reserve")
    func cleanStop() throws {
        let field = try DiskField(of: 1)
        let node = field.node(1)
        let used = node.content.usedBytes
        node.trouble(spare: 0, slowSyncs: nil)
        #expect(try !field.write(to: "led-by-1"))
        node.stop()
        try field.until("it is down", within: 10_000) { node.isDown }
        #expect(try SimulatedDisk(node.content).list("/data").contains(".kafka_cleanshutdown"))
        #expect(node.content.usedBytes > used - 65_536)
    }

    @Test("it starts and deletes a topic, alone or in a cluster", arguments: [1, 3])
    func reserve(count: Int) throws {
        let field = try DiskField(
            of: count,
            overrides: ["log.segment.delete.delay.ms=0", "log.retention.check.interval.ms=1000"])
        let node = field.node(1)
        try field.create("large", on: [1])
        for _ in 0..<10 { try field.requireWrites(to: ["large"], within: 1000) }
        node.trouble(spare: 0, slowSyncs: nil)
        node.kill()
        node.start()
        try field.until("it is up", within: 10_000) { node.isUp }
        try field.until("it is read", within: 5000) { try field.end(of: "large") == 10 }

        var request = DeleteTopicsRequest()
        (request.topicNames, request.timeoutMs) = (["large"], 5000)
        #expect(try field.call(1, request, version: 5)?.responses.first?.errorCode == 0)
        try field.create("small", on: [1])
        try field.requireWrites(to: ["small"], within: 70_000)
    }
}
