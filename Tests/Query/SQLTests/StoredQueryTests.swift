import ApusEventsSQL
import ApusTestSupport
import Foundation
import Testing

/// `Tests/Fixtures/README.md` describes the sample.
@Suite("Persistent queries that are stored", .timeLimit(.minutes(5))) struct StoredQueryTests {
    @Test("those of plan version 1 go on with their catalog, their positions and their state")
    func goOn() async throws {
        let root = FileManager.default.temporaryDirectory.appendingPathComponent("apus-\(UUID())")
        defer { try? FileManager.default.removeItem(at: root) }
        try unpackFixture("stored-sql/plan-1", into: root.path)
        let store = try await LogStore.open(root.path + "/store")
        let shop = Shop(log: store.log)
        try await shop.log.execute(
            sql: """
                INSERT INTO p (ROWTIME, k, ok) VALUES (2500, 'b', TRUE);
                INSERT INTO o (ROWTIME, k, g, d) VALUES (3000, 'a', 'x', 2), (3600000, 'a', 'x', 0.25)
                """)
        try await shop.log.run(sql: "", until: .end)
        #expect(try await shop.ask("SELECT COUNT(*), SUM(d) FROM plain") == ["4,4.00"])
        #expect(
            try await shop.ask("SELECT * FROM totals") == [
                #"x,4.00,1.0,2,{"a":3,"b":1},[3.00,2.00],{"A":[0.5],"T":"2020-02-29T10:00:00.000","B":"AQI="}"#
            ])
        #expect(try await shop.ask("SELECT * FROM hours") == ["x,0,3600000,2"])
        #expect(
            try await shop.ask("SELECT * FROM visits WHERE WINDOWEND < 9000") == [
                #"x,1000,3000,["a","b","a"]"#
            ])
        #expect(try await shop.ask("SELECT * FROM paid") == ["x,3.00,true,2020-02-29"])
        try await store.close()
    }
}
