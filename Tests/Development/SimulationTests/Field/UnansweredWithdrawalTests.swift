import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusSimulation

@Suite("A withdrawal that no controller decides", .needsOptimiser)
struct UnansweredWithdrawalTests {
    @Test("a follower that is still in the in-sync set goes on fetching")
    func keepsFetching() throws {
        let field = try DiskField(of: 7)
        try field.create("shared", on: [1, 2, 3])
        try field.create("alone", on: [2])
        try field.requireWrites(to: ["shared", "alone"], within: 1000)
        for id in field.ids.suffix(4) { field.node(id).kill() }
        try field.scene.pass(milliseconds: 5000)

        field.node(2).trouble(spare: 0, slowSyncs: nil)
        #expect(try !field.write(to: "alone"))
        // The disk takes records, but has too little room to count as recovered.
        field.node(2).trouble(spare: 150_000, slowSyncs: nil)
        try field.scene.pass(milliseconds: 1000)
        for _ in 0..<5 {
            #expect(try field.write(to: "shared"))
            try field.scene.pass(milliseconds: 1000)
        }
    }
}
