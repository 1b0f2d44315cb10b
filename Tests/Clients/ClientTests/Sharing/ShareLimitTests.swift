import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusClient

/// A record that is fetched and released has used up a delivery. If each run of `apus consume --max 1`
/// did that to the slower leaders' records, they would be archived without ever being printed.
@Suite("A member of a share group fetches no record beyond its limit") struct ShareLimitTests {
    private func member(limit: Int) -> ShareRig {
        let rig = ShareRig(leaders: [])
        rig.leaders = [1, 2, 3]
        rig.perform {
            $0 = ShareMachine(
                group: "g", memberID: "m", topics: ["t"], concurrency: 100, limit: limit,
                ConsumerSettings())
        }
        return rig
    }

    private func asked(_ rig: ShareRig) -> Int {
        rig.calls.reduce(0) { $0 + Int(($1.request as? ShareFetchRequest)?.maxRecords ?? 0) }
    }

    @Test("all leaders together are asked for no more than is left", arguments: [1, 2, 4, 10])
    func total(limit: Int) throws {
        let rig = member(limit: limit)
        #expect(asked(rig) == limit)
        try rig.respond(.lending(0...0))
        #expect(rig.start() == ["0#1"])
        #expect(asked(rig) == limit - 1)
    }

    @Test("leaders take short turns if there is not a record for each")
    func turns() throws {
        let rig = member(limit: 1)
        var leaders: [Int32] = []
        for _ in 0..<6 {
            leaders += rig.calls.map(\.broker.rawValue)
            #expect(rig.fetch?.maxWaitMs == 50)
            rig.wait(50)
            try rig.respond()
        }
        #expect(leaders == [1, 2, 3, 1, 2, 3])
    }
}
