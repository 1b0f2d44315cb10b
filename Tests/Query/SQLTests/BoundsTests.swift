import ApusEventsSQL
import Testing

@Suite("The bounds of SQL statements", .timeLimit(.minutes(5))) struct BoundsTests {
    private let shop: Shop

    init() async throws { shop = try await Shop.declared() }

    private func list(_ text: String, _ count: Int) -> String {
        repeatElement(text, count: count).joined(separator: ",")
    }

    @Test("what would grow too large, or mislead, is reported with its reason")
    func refusals() async throws {
        let long = String(repeating: "n", count: 64_000)
        try await shop.write("w", [#"k {"a":[\#(list("{}", 600))]}"#, #"k {"t":"\#(long)"}"#])
        await shop.execute(
            "CREATE STREAM w (a ARRAY<STRUCT<\(long) INT>>, t STRING) WITH (KAFKA_TOPIC = 'w', VALUE_FORMAT = 'JSON')"
        )
        let join = "FROM o JOIN p WITHIN 1 HOUR ON COALESCE(\(list("o.n", 900))) = p.n + 0"
        let cases: KeyValuePairs<String, String> = [
            "1 \(join) JOIN c ON ROWKEY = c.n EMIT CHANGES": "no column ROWKEY",
            "\(list("ROWKEY + ROWKEY + ROWKEY", 900)) \(join) EMIT CHANGES": "2 million parts",
            "ARRAY[\(list("a", 900))] FROM w": "2 million parts",
            "a FROM w": "32 MiB of names",
            "\(list("AS_VALUE(AS_VALUE(t)) IS NULL", 600)) FROM w": "64 MiB for one row",
            "* FROM c PARTITION BY n": "PARTITION BY on a table",
            "k, COUNT(*) FROM o GROUP BY 1 EMIT CHANGES": "is a constant",
            "SUM(n) AS n FROM o GROUP BY k HAVING n > 1": "repeat the aggregate",
            #"n FROM o WHERE k = "a""#: "single quotes",
        ]
        for (text, expected) in cases {
            var outcome = ""
            do {
                try await shop.log.query(
                    Shop.ksqlDB + "SELECT " + text, onWarning: { outcome += $0 }, { _ in })
            } catch { outcome = "\(error)" }
            #expect(outcome.contains(expected))
        }
    }

    @Test("what expressions read and search counts too, and all values of an INSERT count together")
    func work() async throws {
        try await shop.feed("o 0 k \(String(repeating: "x", count: 500_000)),1")
        let costly = [
            "SUBSTRING(g, 1, 1) = ''": 100, "g <> g": 400, "g LIKE LPAD('', 400, 'y')": 2,
            "ARRAY[g, g] IS NULL": 400,
        ]
        for (text, count) in costly {
            let outcome = await shop.execute("SELECT \(list(text, count)) FROM o")
            #expect(outcome.contains("too much work for one row"), "\(text)")
        }
        let row = "(CASE WHEN LPAD('', 16000000, LPAD('', 4000, 'x')) IS NULL THEN 0 ELSE 1 END)"
        #expect(await shop.execute("INSERT INTO o (n) VALUES \(list(row, 5))").contains("64 MiB"))
    }

    @Test(
        "a record that a collection has no room for is a dead letter, or in ksqlDB's dialect counts for the other aggregates",
        arguments: [("", "2,2,2"), (Shop.ksqlDB, "3,2,2")])
    func collections(setting: String, row: String) async throws {
        await shop.execute(
            setting
                + "CREATE TABLE t AS SELECT k, COUNT(*) a, ARRAY_LENGTH(COLLECT_LIST(g)) b, COUNT_DISTINCT(g) c FROM o WINDOW SESSION (1 HOUR) GROUP BY k"
        )
        let long = String(repeating: "x", count: 140_000)
        try await shop.feed("o 0 k a\(long),1", "o 0 k b\(long),1", "o 0 k c,1")
        #expect(try await shop.ask("SELECT a, b, c FROM t") == [row])
    }

    @Test("nothing is computed for a record without a value, and a cast is no column's number")
    func missingValue() async throws {
        try await shop.feed("o 0 a -", "o 0 b x,")
        #expect(
            try await shop.ask("SELECT k, IFNULL(n, 7) FROM o ORDER BY CAST(5 AS INT)") == [
                "a,null", "b,7",
            ])
    }
}
