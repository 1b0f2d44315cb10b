import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusSimulation

@Suite("A node whose only disk fails or hangs", .needsOptimiser)
struct FailedDiskTests {
    @Test("after an I/O error every partition acknowledges within 2 s", arguments: 1...3)
    func fails(number: Int) throws {
        let (field, id) = (try DiskField(), Int32(number))
        field.node(id).failDisk()
        try field.requireWrites(within: 2000)
        try field.until("it stops", within: 10_000) { field.node(id).isDown }
        field.node(id).repair()
        field.node(id).start()
        try field.until("it is back", within: 10_000) { try field.inSyncCount(of: id) == 3 }
    }

    @Test("while it hangs every partition acknowledges within 15 s", arguments: 1...3)
    func hangs(number: Int) throws {
        let (field, id) = (try DiskField(), Int32(number))
        field.node(id).hangDisk()
        // No write meanwhile: its client would wait for the node.
        try field.until("it has left", within: 14_000) { try field.inSyncCount(of: id) == 0 }
        try field.requireWrites(within: 1000)
        try field.scene.pass(milliseconds: 20_000)
        #expect(try field.inSyncCount(of: id) == 0)
        field.node(id).repair()
        try field.until("it is back", within: 10_000) { try field.inSyncCount(of: id) == 3 }
        try field.requireWrites(within: 1000)
    }

    @Test("a paused process does not take its disk for one that hangs")
    func pause() throws {
        let field = try DiskField()
        let epochs = try field.topics.map { try field.partition($0).partitionEpoch }
        for node in field.scene.nodes { node.pause(milliseconds: 6000) }
        try field.scene.pass(milliseconds: 15_000)
        #expect(try field.topics.map { try field.partition($0).partitionEpoch } == epochs)
    }
}
