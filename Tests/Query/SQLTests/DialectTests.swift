import ApusEventsSQL
import Testing

@Suite("PostgreSQL's answers, and ksqlDB's dialect", .timeLimit(.minutes(5))) struct DialectTests {
    private let shop: Shop

    init() async throws { shop = try await Shop.visits() }

    /// The rows and the warnings, or the error. `$v` is the topic and then the stream, which must agree.
    private func answers(_ text: String, prefix: String = "") async -> [String] {
        var answers: [String] = []
        for source in ["'visits'", "v"] {
            do {
                let query = prefix + "SELECT " + text.replacing("$v", with: source)
                answers.append(try await shop.ask(query).joined(separator: "|"))
            } catch { answers.append("\(error)") }
        }
        return answers
    }

    @Test(
        "where the two differ, each has its own answer and no warning",
        arguments: [
            ("id FROM $v WHERE who NOT IN ('Ann')", "2", "2|4"),
            ("id FROM $v WHERE us NOT BETWEEN 0 AND 2e9", "2", "1|2|4"),
            ("id FROM $v WHERE NOT (who = 'Ann' OR id = 2)", "", "4"),
            ("who = 'Ann' FROM $v WHERE id = 4", "null", "false"),
            ("CAST(price AS INT) FROM $v WHERE id = 4", "4", "3"),
            ("ROUND(price::numeric) = -3 FROM $v WHERE id = 3", "true", "false"),
            ("who || '!' FROM $v WHERE id = 4", "null", "!"),
            ("SUM(id) FROM $v WHERE id > 9", "null", "0"),
            (#"id FROM $v WHERE CONCAT(who, '_') LIKE 'bob\_'"#, "2", ""),
            ("SUM(price / 4) FROM 'visits' WHERE id < 3", "5.125", "4.625"),
            ("id FROM 'visits' WHERE seen >= '2024-01-31 12:00:00'", "2|3", "1|2|3"),
            ("id FROM 'visits' WHERE seen IS NOT NULL ORDER BY seen", "1|2|3", "1|3|2"),
        ])
    func differences(text: String, postgres: String, ksqlDB: String) async {
        #expect(await answers(text) == [postgres, postgres])
        #expect(await answers(text, prefix: Shop.ksqlDB) == [ksqlDB, ksqlDB])
    }

    @Test("null is a group, and sorts as the largest value")
    func nulls() async {
        let rows = "null,1|bob,1|Ann,2"
        #expect(
            await answers("who, COUNT(*) FROM $v GROUP BY who ORDER BY who DESC") == [rows, rows])
    }

    @Test(
        "a query that would have to guess fails, and says what to write",
        arguments: [
            ("id / (id - 1) FROM $v", "NULLIF"),
            ("id FROM 'visits' WHERE us > TIMESTAMP '2030-01-01' AND id = 2", "DIV(…, 1000)"),
            ("FROM_UNIXTIME(us) FROM $v WHERE id = 3", "TO_TIMESTAMP"),
            ("id FROM 'visits' EXCEPT SELECT '1'", "CAST"),
            ("a.id FROM 'visits' a JOIN 'visits' b ON a.id = b.who", "CAST"),
        ])
    func refusals(text: String, advice: String) async {
        for answer in await answers(text) { #expect(answer.contains(advice)) }
    }

    @Test("times are equal in any spelling, and differ by their microseconds")
    func times() async throws {
        try await shop.write(
            "spans",
            [
                #"a {"began":"2024-03-02T10:00:00.000100Z","ended":"2024-03-02T10:00:00.000200Z"}"#,
                #"b {"began":"2024-03-02 12:00:00.0002+02","ended":"2024-03-02 10:00:00.0002"}"#,
            ])
        for (text, rows) in [
            ("ROWKEY FROM spans WHERE ended::timestamp > began::timestamp", ["a"]),
            ("ROWKEY FROM spans WHERE began >= '2024-3-2' ORDER BY began DESC", ["b", "a"]),
            ("COUNT(DISTINCT ended) FROM spans", ["1"]),
            (
                "ROWKEY FROM spans WHERE ended - began > INTERVAL '0' AND began + (ended - began) = ended",
                ["a"]
            ),
            (
                "ROWKEY FROM spans WHERE began AT TIME ZONE 'UTC' > '2024-03-02 10:00:00.0001'",
                ["b"]
            ),
            (
                "TO_CHAR(began, 'US'), EXTRACT(EPOCH FROM began - ended) FROM spans LIMIT 1",
                ["000100,-0.000100"]
            ),
            (
                "(SELECT COUNT(*) FROM spans b WHERE b.began < a.t) FROM (SELECT began::timestamptz AS t FROM spans) a",
                ["0", "1"]
            ),
            ("COUNT(*) FROM spans GROUP BY ended", ["2"]),
            ("b.ROWKEY FROM spans a JOIN spans b ON a.began = b.ended", ["a", "b"]),
        ] {
            #expect(try await shop.ask("SELECT " + text) == rows, "\(text)")
        }
    }

    @Test("a declared time may be text, and is stored in milliseconds")
    func declaredTimes() async throws {
        try await shop.write(
            "spans",
            [
                #"a {"day":"2024-03-02","began":"2024-03-02T10:00:00.0001Z","ended":"2024-03-02 12:00:00.0002+02"}"#
            ])
        try await shop.log.run(
            sql: """
                CREATE STREAM s (day DATE, began TIMESTAMP, ended TIMESTAMP) WITH (KAFKA_TOPIC = 'spans', VALUE_FORMAT = 'JSON');
                CREATE STREAM later AS SELECT day, ended FROM s WHERE ended > began
                """, until: .end)
        for source in ["s WHERE ended > began", "later"] {
            let rows = try await shop.log.query("SELECT day, ended FROM \(source)").rows
            #expect(rows.map(\.values) == [[.date(19784), .timestamp(1_709_373_600_000)]])
        }
    }

    @Test("a list is not cut")
    func longList() async throws {
        let text = "SELECT ARRAY_LENGTH(COLLECT_LIST(n)) FROM generate_series(1, 1500) AS s(n)"
        #expect(try await shop.ask(text) == ["1500"])
    }

    @Test("a new persistent query counts the existing records, and keeps its dialect when replaced")
    func persistent() async throws {
        let shop = try await Shop.declared()
        try await shop.feed("o 1 a x,5", "o 2 b x,")
        let select = "SELECT k, g, n FROM o WHERE NOT (n = 7)"
        await shop.execute("CREATE STREAM strict AS \(select)")
        await shop.execute(Shop.ksqlDB + "CREATE STREAM loose AS \(select)")
        try await shop.feed("o 3 c x,")
        await shop.execute("CREATE OR REPLACE STREAM loose AS \(select) AND g <> 'z'")
        try await shop.feed("o 4 d x,", "o 5 e z,1")
        #expect(try await shop.changes("STRICT") == ["a,x,5", "e,z,1"])
        #expect(try await shop.changes("LOOSE") == ["c,x,null", "d,x,null"])
    }
}
