import ApusJSONText
import ApusSchemas
import Testing

@testable import ApusGateway

@Suite("The hashes by which versions are found") struct LookupHashTests {
    @Test("a large reference is charged once, and again when it is replaced")
    func references() throws {
        var rig = Rig()
        var hashes: Set<Int?> = []
        rig.store(
            "s", 1, id: 9, #"["E"]"#,
            more: ["references": [["name": "E", "subject": "E", "version": 1]]])
        for id in 1...2 {
            let doc = String(repeating: "\(id)", count: 16_000)
            rig.store("E", 1, id: id, #"{"type":"fixed","name":"E","size":1,"doc":"\#(doc)"}"#)
            let costs = try ["E", "s", "s"].map { name in
                var budget = SchemaBudget()
                let schema = try #require(rig.state.latest(of: Subject(name))?.schema)
                hashes.insert(
                    rig.rules.parser.lookupHash(
                        of: schema, near: Subject(name), in: rig.state, budget: &budget))
                return budget.limits.steps - budget.stepsLeft
            }
            #expect(costs[1] > 1000 && costs[2] == 0)
        }
        #expect(hashes.count == 4)
    }
}
