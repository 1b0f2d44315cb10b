import ApusEventsSQL
import Testing

@Suite("Joins whose sources gain columns", .timeLimit(.minutes(5))) struct ReplacedJoinTests {
    private let shop: Shop

    init() throws { shop = try Shop() }

    private func declare(_ kind: String, _ name: String, _ values: String) async throws {
        try await shop.log.execute(
            sql: """
                CREATE OR REPLACE \(kind) \(name) (k STRING \(kind == "TABLE" ? "PRIMARY KEY" : "KEY"), \(values))
                WITH (KAFKA_TOPIC = '\(name)', VALUE_FORMAT = 'JSON', PARTITIONS = 1)
                """)
    }

    @Test("rows that a join of streams has stored keep their values, and have null in new columns")
    func streams() async throws {
        func replace(_ more: String) async throws {
            try await shop.log.execute(
                sql:
                    "CREATE OR REPLACE STREAM j AS SELECT o.k, o.ROWTIME AS t, a, p.ROWTIME AS u, b\(more) "
                    + "FROM o JOIN p WITHIN 1 HOUR ON o.k = p.k")
        }
        try await declare("STREAM", "o", "a INT")
        try await declare("STREAM", "p", "b INT")
        try await replace("")
        try await shop.feed(#"o 10 x {"a":1}"#, #"p 20 y {"b":2}"#)
        try await declare("STREAM", "o", "a INT, c INT")
        try await replace(", c")
        try await shop.feed(#"o 30 z {"a":3,"c":4}"#)
        try await declare("STREAM", "o", "a INT, c INT, e INT")
        try await declare("STREAM", "p", "b INT, d INT")
        try await replace(", c, d, e")
        try await shop.feed(
            #"p 40 x {"b":5,"d":6}"#, #"o 50 y {"a":7,"c":8,"e":9}"#, #"p 60 z {"b":0}"#)
        #expect(
            try await shop.changes("J") == [
                "x,10,1,40,5,null,6,null", "y,50,7,20,2,8,null,9", "z,30,3,60,0,4,null,null",
            ])
    }

    @Test("a table's new column cannot be read, because the stored rows lack it")
    func tables() async throws {
        func replace(_ more: String, where condition: String) async -> String {
            await shop.execute(
                "CREATE OR REPLACE STREAM j AS SELECT o.k, t.ROWTIME AS u, b\(more) "
                    + "FROM o JOIN t ON o.k = t.k WHERE \(condition)")
        }
        try await declare("STREAM", "o", "a INT")
        try await declare("TABLE", "t", "b INT")
        _ = await replace("", where: "a > 0")
        try await shop.feed(#"t 10 x {"b":1,"d":2}"#)
        try await declare("STREAM", "o", "a INT, c INT")
        try await declare("TABLE", "t", "b INT, d INT")
        #expect(await replace(", c", where: "a > 1").hasPrefix("replaced"))
        #expect(await replace(", c, d", where: "a > 1").contains("reads of the table T"))
        #expect(await replace(", c", where: "d > 1").contains("reads of the table T"))
        try await shop.feed(#"o 20 x {"a":1}"#, #"o 20 x {"a":2,"c":3}"#)
        #expect(try await shop.changes("J") == ["x,10,1,3"])
    }
}
