import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("A broker that waits for its disk compares it with its peers'", .needsOptimiser)
struct StalledSyncTests {
    private func isFenced(_ id: Int32, in field: DiskField) -> Bool {
        field.scene.nodes.image?.broker(BrokerID(id))?.isFenced != false
    }

    private func unregister(_ ids: [Int32], in field: DiskField) throws {
        for id in ids {
            var request = UnregisterBrokerRequest()
            request.brokerId = id
            try #require(try field.call(2, request, version: 0)?.errorCode == 0)
        }
    }

    @Test("brokers give way only once most of their peers' disks work")
    func shared() throws {
        // Three brokers, and a majority of controllers whose disks work.
        let field = try DiskField(of: 7)
        try unregister([4, 5, 6, 7], in: field)
        try field.create("shared", on: [1, 2, 3])
        try field.requireWrites(to: ["shared"], within: 2000)
        let epoch = try field.partition("shared").partitionEpoch

        field.node(1).trouble(spare: nil, slowSyncs: 12_000...12_000)
        field.node(2).trouble(spare: nil, slowSyncs: 20_000...20_000)
        field.node(3).trouble(spare: nil, slowSyncs: 90_000...90_000)
        try field.scene.pass(milliseconds: 3000)
        for id: Int32 in [1, 2] { field.node(id).repair() }
        for _ in 0..<5 {
            try field.scene.pass(milliseconds: 3000)
            try #require(try field.partition("shared").partitionEpoch == epoch)
            try field.requireWrites(to: ["shared"], within: 1000)
        }
        try field.until("the last one is fenced", within: 15_000) { isFenced(3, in: field) }
        #expect(!isFenced(1, in: field) && !isFenced(2, in: field))
        try field.requireWrites(to: ["shared"], within: 15_000)
    }

    @Test("a broker that asked to be fenced is unfenced when it has become the only one")
    func onlyBroker() throws {
        let field = try DiskField()
        field.node(1).trouble(spare: -field.node(1).content.usedBytes, slowSyncs: nil)
        try field.until("it is fenced", within: 20_000) { isFenced(1, in: field) }
        try unregister([3, 2], in: field)
        field.node(1).repair()
        try field.until("it is unfenced", within: 15_000) { !isFenced(1, in: field) }
    }
}
