import ApusEventsSQL
import Testing

@Suite("Aggregates of a table", .timeLimit(.minutes(5))) struct TableAggregateTests {
    private let shop: Shop

    init() async throws { shop = try await Shop.declared() }

    private func define(_ text: String) async throws { try await shop.log.execute(sql: text) }

    @Test("an update is one change of each group that it touches, and an emptied group is deleted")
    func updates() async throws {
        try await define("CREATE TABLE t AS SELECT g, COUNT(*), SUM(n), AVG(n) FROM c GROUP BY g")
        try await shop.feed(
            "c 9 a x,1", "c 8 b x,2", "c 7 a x,4", "c 6 a x,4", "c 5 b y,2", "c 4 b y,", "c 3 z -",
            "c 2 a -", "c 1 b ,5", "c 1 a x,7")
        #expect(
            try await shop.changes("T") == [
                "x,1,1,1.0", "x,2,3,1.5", "x,2,6,3.0", "x,1,4,4.0", "y,1,2,2.0", "y,1,null,null",
                "x,null,null,null", "y,null,null,null", "x,1,7,7.0",
            ])
    }

    @Test("rows enter and leave through WHERE, and groups through HAVING")
    func conditions() async throws {
        try await define(
            "CREATE TABLE t AS SELECT g, SUM(n) FROM c WHERE n > 0 GROUP BY g HAVING COUNT(*) > 1")
        try await shop.feed("c 0 a x,1", "c 0 b x,2", "c 0 b x,0", "c 0 b x,-1", "c 0 b x,5")
        #expect(try await shop.changes("T") == ["x,3", "x,null", "x,6"])
    }

    @Test("a row is found again after its topic has gained partitions")
    func partitions() async throws {
        try await define("CREATE TABLE t AS SELECT g, SUM(n) FROM c GROUP BY g")
        try await shop.feed("c 1 a x,1")
        try await shop.log.backend.grow("c", to: 7)
        try await shop.feed("c 2 a x,2")
        #expect(try await shop.records("c").map(\.partition) != [0, 0])
        #expect(try await shop.changes("T") == ["x,1", "x,2"])
    }

    @Test("collections lose the values of rows that are gone")
    func collections() async throws {
        try await define(
            "CREATE TABLE t WITH (VALUE_FORMAT = 'JSON') AS SELECT 1 AS id, COLLECT_LIST(n), HISTOGRAM(g) FROM c GROUP BY 1"
        )
        try await shop.feed("c 0 a x,1", "c 0 b x,", "c 0 d y,1", "c 0 b z,3", "c 0 d -")
        #expect(try await shop.ask("SELECT * FROM t") == [#"1,[1,3],{"x":1,"z":1}"#])
    }

    @Test(
        "a value that is gone leaves no trace in a sum",
        arguments: [
            ("DOUBLE) / n", "0.1", "1e20,1"), ("DOUBLE) / n", "-2.5", "1,0"),
            ("DOUBLE) / n", "1e-310", "0,0"), ("DOUBLE) / n", "1.7e308", "1.7e308,1"),
            ("BIGINT)", "-7", "-9223372036854775808,1"),
            ("DECIMAL(38,1))", "-0.5", "-" + String(repeating: "9", count: 37) + ".9,1"),
        ])
    func sums(term: String, kept: String, gone: String) async throws {
        let select = "SELECT 1 AS id, SUM(CAST(g AS \(term)) FROM c GROUP BY 1"
        try await define("CREATE TABLE t WITH (VALUE_FORMAT = 'JSON') AS \(select)")
        try await shop.feed("c 0 a \(gone)", "c 0 b \(kept),1", "c 0 a -")
        let (found, expected) = (try await shop.ask("SELECT * FROM t"), try await shop.ask(select))
        #expect(found == expected)
    }

    @Test("a row counts even while its group's result cannot be written")
    func unwritable() async throws {
        try await define(
            "CREATE TABLE t WITH (VALUE_FORMAT = 'JSON') AS SELECT g, SUM(n) AS n, "
                + "LPAD('', CAST(SUM(n) AS INT), 'x') AS pad FROM c GROUP BY g")
        try await shop.feed("c 0 a x,1", "c 0 b x,16000000", "c 0 b x,2")
        #expect(try await shop.changes("T") == ["x,1,x", "x,3,xxx"])
        #expect(await shop.execute("DESCRIBE t").contains("0 dead letters"))
    }

    @Test("a push query gives the same changes")
    func pushed() async throws {
        try await shop.feed("c 0 a x,1", "c 0 a x,2", "c 0 a y,2")
        var rows: [[SQLValue]] = []
        try await shop.log.query(
            "SET 'auto.offset.reset' = 'earliest'; SELECT SUM(n), g FROM c GROUP BY g EMIT CHANGES LIMIT 4",
            onWarning: ignore
        ) { rows.append($0.values) }
        #expect(rows == [[1, "x"], [2, "x"], [.null, "x"], [2, "y"]])
    }

    @Test("without GROUP BY, an emptied table has the row of no values")
    func withoutGroups() async throws {
        try await shop.feed("c 0 a x,1", "c 0 a -")
        var rows: [[SQLValue]] = []
        try await shop.log.query(
            "SET 'auto.offset.reset' = 'earliest'; SELECT COUNT(*), SUM(n) FROM c EMIT CHANGES LIMIT 2",
            onWarning: ignore
        ) { rows.append($0.values) }
        #expect(rows == [[1, 1], [0, .null]])
    }

    @Test(
        "an aggregate that cannot be undone is refused by name",
        arguments: [
            "MIN", "MAX", "COUNT_DISTINCT", "LATEST_BY_OFFSET", "EARLIEST_BY_OFFSET", "COLLECT_SET",
        ])
    func refusals(name: String) async {
        let outcome = await shop.execute("CREATE TABLE t AS SELECT g, \(name)(n) FROM c GROUP BY g")
        #expect(outcome.contains("\(name) of a table"))
    }
}
