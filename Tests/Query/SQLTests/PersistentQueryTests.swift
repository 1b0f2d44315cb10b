import ApusEventsSQL
import Testing

@Suite("Persistent queries", .timeLimit(.minutes(5))) struct PersistentQueryTests {
    private let shop: Shop

    init() async throws { shop = try await Shop.declared() }

    private func define(_ text: String) async throws { try await shop.log.execute(sql: text) }

    @Test(
        "a projection passes a missing value on, a stream's filter drops it, and a table's filter deletes"
    )
    func rows() async throws {
        try await define(
            """
            CREATE STREAM a AS SELECT n IS NULL AS e, k FROM o PARTITION BY k;
            CREATE STREAM b AS SELECT * FROM o WHERE n > 1 PARTITION BY g;
            CREATE STREAM d AS SELECT IFNULL(g, '?') AS h, n / 3.0 FROM o PARTITION BY IFNULL(g, '?');
            CREATE STREAM e WITH (KEY_FORMAT = 'JSON') AS SELECT * FROM o PARTITION BY k, g;
            CREATE TABLE t AS SELECT k, n FROM c WHERE n > 1
            """)
        try await shop.feed("o 0 k x,2", "o 0 k -", "c 0 k x,2", "c 0 k x,1")
        #expect(try await shop.changes("A") == ["k,false", "k,null"])
        #expect(try await shop.changes("B") == ["x,2,k"])
        #expect(try await shop.changes("D") == ["x,0.6666666666666667", "null,null"])
        #expect(try await shop.changes("E") == ["k,x,2", "k,null,null"])
        #expect(try await shop.changes("T") == ["k,2", "k,null"])
    }

    @Test("an aggregate emits each change, and a deletion when HAVING stops holding")
    func aggregates() async throws {
        try await define(
            "CREATE TABLE t AS SELECT g, SUM(n), COUNT_DISTINCT(n), LATEST_BY_OFFSET(k) FROM o GROUP BY g HAVING SUM(n) > 1"
        )
        try await shop.feed(
            "o 9 a x,1", "o 5 b x,1", "o 5 c ,7", "o 1 d x,-2", "o 1 e x,0", "o 1 f x,2147483647",
            "o 1 - x,1")
        #expect(
            try await shop.changes("T") == [
                "x,2,1,b", "x,null,null,null", "x,2147483647,4,f", "x,2147483648,4,f",
            ])
    }

    @Test("windows close after their grace, and sessions merge")
    func windows() async throws {
        let grace = "GRACE PERIOD 10 MILLISECONDS) GROUP BY k"
        try await define(
            """
            CREATE TABLE f AS SELECT k, COUNT_DISTINCT(n) FROM o WINDOW HOPPING (SIZE 20 MILLISECONDS, ADVANCE BY 10 MILLISECONDS, \(grace) EMIT FINAL;
            CREATE TABLE s AS SELECT k, COUNT_DISTINCT(n), SUM(n) FROM o WINDOW SESSION (5 MILLISECONDS, \(grace)
            """)
        try await shop.feed(
            "o 2 k x,1", "o 12 k x,1", "o 7 k x,2", "o 40 k x,3", "o 24 k x,4", "o 25 k x,5",
            "o 3 k x,6")
        #expect(try await shop.changes("F") == ["k,0,20,2", "k,10,30,1"])
        #expect(
            try await shop.ask("SELECT * FROM s ORDER BY WINDOWSTART") == [
                "k,2,12,2,4", "k,25,25,1,5", "k,40,40,1,3",
            ])
        try await shop.log.query("PRINT S FROM BEGINNING LIMIT 1", onWarning: ignore) {
            #expect($0["ROWKEY"] == "[k@2/2]")
        }
        #expect(await shop.execute("DESCRIBE s").contains("1 late record,"))
    }

    @Test("a table that would keep all its windows says so, unless that is asked for")
    func retention() async throws {
        for (name, more) in [
            ("a", ""), ("b", ", RETENTION 2 DAYS"), ("d WITH (RETENTION_MS = -1)", ""),
        ] {
            let outcome = await shop.execute(
                "CREATE TABLE \(name) AS SELECT k, COUNT(*) FROM o WINDOW TUMBLING (SIZE 1 HOUR\(more)) GROUP BY k"
            )
            #expect(outcome.hasPrefix("created") && outcome.contains("RETENTION") == (name == "a"))
        }
    }

    @Test("a stream meets a table's rows of its own time, and another stream's within the span")
    func joins() async throws {
        try await define(
            """
            CREATE STREAM a AS SELECT o.g, c.n, o.n FROM o LEFT JOIN c ON o.g = c.k;
            CREATE STREAM b AS SELECT o.k, o.n, p.n FROM o LEFT JOIN p WITHIN 10 MILLISECONDS GRACE PERIOD 0 SECONDS ON o.k = p.k
            """)
        try await shop.feed(
            "c 0 x y,7", "p 5 a y,8", "o 4 a x,1", "c 6 x -", "o 7 b x,2", "p 50 b y,9", "o 8 b x,3"
        )
        #expect(try await shop.changes("A") == ["x,7,1", "x,null,2", "x,null,3"])
        #expect(try await shop.changes("B") == ["a,1,8", "b,2,null", "b,3,null"])
        try await shop.feed("c 60 large \(String(repeating: "y", count: 100_000)),1")
        var pushed: [String] = []
        try await shop.log.query(
            "SET 'auto.offset.reset' = 'earliest'; SELECT o.ROWOFFSET AS at, c.n AS n FROM o LEFT JOIN c ON o.g = c.k EMIT CHANGES LIMIT 2",
            onWarning: ignore
        ) { pushed.append($0.description) }
        #expect(pushed == [#"{"AT":0,"N":7}"#, #"{"AT":1,"N":null}"#])
    }

    @Test("a window after a left join waits for its unmatched rows, and keeps its distinct values")
    func windowAfterLeftJoin() async throws {
        try await define(
            """
            CREATE TABLE t AS SELECT o.g, COUNT(*) AS n, COUNT_DISTINCT(o.n) AS kinds
            FROM o LEFT JOIN p WITHIN 100 MILLISECONDS GRACE PERIOD 0 SECONDS ON o.k = p.k
            WINDOW TUMBLING (SIZE 10 MILLISECONDS) GROUP BY o.g EMIT FINAL
            """)
        try await shop.feed("o 1 a x,1", "p 2 a y,0", "o 3 b x,1", "o 50 c x,2", "p 50 c y,0")
        #expect(try await shop.records("T").isEmpty)
        try await shop.feed("o 500 d x,3")
        #expect(try await shop.records("T").map { $0.value?.string } == ["2,1"])
    }

    @Test("a quiet partition of a left join does not keep a later window open")
    func quietPartitionOfLeftJoin() async throws {
        for name in ["a", "b"] {
            try await define(
                "CREATE STREAM \(name) (k STRING KEY, g STRING, n INT) "
                    + "WITH (KAFKA_TOPIC = '\(name)', VALUE_FORMAT = 'DELIMITED', PARTITIONS = 4)")
        }
        let span = "WITHIN 1 SECOND GRACE PERIOD 0 SECONDS"
        try await define(
            """
            CREATE TABLE t AS SELECT a.g, COUNT(*) AS n FROM a LEFT JOIN b \(span) ON a.k = b.k
            WINDOW TUMBLING (SIZE 1 SECOND) GROUP BY a.g EMIT FINAL;
            CREATE TABLE s AS SELECT a.g, COUNT(*) AS n FROM a LEFT JOIN b \(span) ON a.k = b.k
            LEFT JOIN c ON a.g = c.k WINDOW TUMBLING (SIZE 1 SECOND) GROUP BY a.g EMIT FINAL
            """)
        // Each key but the last gets one row, so some partitions stay quiet with an unmatched one.
        try await shop.feed("a 1 p x,1", "a 2 q x,2", "a 3 r x,3", "a 4 s x,4", "a 5 t x,5")
        #expect(try await shop.records("T").isEmpty)
        try await shop.feed("a 10000 z x,6", "a 20000 z x,7", "a 30000 z x,8")
        #expect(try await shop.records("T").map { $0.value?.string } == ["5", "1"])
        #expect(try await shop.records("S").map { $0.value?.string } == ["5", "1"])
    }

    @Test("bad records become dead letters, which outlive their query, and the others go on")
    func deadLetters() async throws {
        try await define("CREATE TABLE t AS SELECT k, SUM(6 / n) FROM o GROUP BY k")
        try await shop.feed("o 0 k junk", "o 99999999999999 k x,1", "o 0 k x,2", "o 0 k x,0")
        #expect(try await shop.ask("SELECT * FROM t WHERE k = 'k'") == ["k,3"])
        #expect(await shop.execute("DESCRIBE t").contains("1 failed expression"))
        let job = try await job("CTAS_T_3")
        try await define("DROP TABLE t DELETE TOPIC")
        #expect(
            try await shop.records("\(job)-dead-letters").map(\.value) == ["junk", "x,1", "x,0"])
        for gone in ["T", "\(job)-state", "\(job)-rekey-g"] {
            #expect(try await shop.log.facts(of: gone) == nil)
        }
    }

    @Test("a definition can be repeated, and replaced by one that keeps its state")
    func deployments() async throws {
        try await shop.feed("o 0 k x,100")
        #expect(
            await shop.execute(Shop.ksqlDB + "CREATE TABLE t AS SELECT k, SUM(n) FROM o GROUP BY k")
                .contains(
                    "skips the records"))
        try await shop.feed("o 0 k x,1")
        #expect(
            await shop.execute("create table T as\r\nselect k, sum(n) -- again\nfrom o group by k")
                == "the table T exists already")
        try await define(
            "CREATE OR REPLACE TABLE t AS SELECT k, SUM(n) FROM o WHERE n > 2 GROUP BY k")
        try await shop.feed("o 0 k x,2", "o 0 k x,3")
        #expect(try await shop.changes("T") == ["k,1", "k,4"])
        try await shop.log.run(sql: "INSERT INTO p SELECT * FROM o", until: .end)
        for text in [
            "INSERT INTO p SELECT * FROM o WHERE n > 0", "INSERT INTO p (n) VALUES (1)",
            "DROP TABLE t",
        ] {
            await #expect(throws: SQLError.self) { try await shop.log.run(sql: text, until: .end) }
        }
    }

    @Test("an old file undoes no later change, and a faulty one changes nothing")
    func oldFiles() async throws {
        func start(_ factor: Int, _ more: String = "") async throws {
            try await shop.log.run(
                sql:
                    "CREATE OR REPLACE STREAM a AS SELECT k, n * \(factor) FROM o; INSERT INTO p WITH (QUERY_ID = 'i') SELECT * FROM o; \(more)",
                until: .end)
        }
        try await start(1)
        try await start(2)
        try await define("TERMINATE i")
        try await start(1)
        await #expect(throws: SQLError.self) {
            try await start(3, "CREATE STREAM b AS SELECT nothing FROM o")
        }
        await #expect(throws: SQLError.self) {
            try await start(
                1, "CREATE STREAM b (x INT) WITH (KAFKA_TOPIC = 'absent', VALUE_FORMAT = 'JSON')")
        }
        try await shop.feed("o 0 k x,5")
        #expect(try await shop.changes("A") == ["k,10"])
        #expect(try await shop.records("p").isEmpty)
        try await define("DROP STREAM a")
        try await start(2, "CREATE STREAM b AS SELECT * FROM a")
        #expect(try await shop.ask("SHOW QUERIES") == [])
    }

    @Test("lost positions repeat no result, and added partitions move no key")
    func accidents() async throws {
        try await define(
            "CREATE STREAM a AS SELECT * FROM o; CREATE TABLE t AS SELECT k, COUNT(*) FROM o GROUP BY k"
        )
        try await shop.feed("o 0 a x,1")
        try await shop.log.backend.setPositions(of: job("CSAS_A_3"), in: "o", to: [0])
        for topic in ["o", "T"] { try await shop.log.backend.grow(topic, to: 7) }
        try await shop.feed("o 0 a x,2")
        #expect(try await shop.records("o").map(\.partition) != [0, 0])
        #expect(try await shop.changes("A") == ["a,x,1", "a,x,2"])
        #expect(try await shop.records("T").map(\.partition) == [0, 0])
    }

    @Test("what would go wrong later is refused at once")
    func refusals() async throws {
        try await define(
            "CREATE TABLE t AS SELECT k, SUM(n) FROM o GROUP BY k; INSERT INTO p SELECT * FROM o")
        let refusals: KeyValuePairs = [
            "CREATE OR REPLACE TABLE t AS SELECT k, COUNT(n) FROM o GROUP BY k":
                "cannot change its aggregates",
            "CREATE TABLE t AS SELECT * FROM c": "another definition",
            "CREATE TABLE u WITH (KAFKA_TOPIC = 'T') AS SELECT * FROM c": "topic to itself",
            "INSERT INTO o SELECT * FROM p": "its own results", "DROP STREAM o": "first TERMINATE",
            "CREATE STREAM u AS SELECT n FROM o": "SELECT must have K",
            "CREATE STREAM u AS SELECT k, m FROM o": "column 30: there is no column M",
            "CREATE TABLE u AS SELECT g, COUNT(*) FROM c WINDOW TUMBLING (SIZE 1 DAY) GROUP BY g":
                "a window on a table",
            "CREATE STREAM u AS SELECT * FROM o JOIN c ON o.g = c.g": "PRIMARY KEY",
            "CREATE STREAM u AS SELECT * FROM o JOIN c ON o.n = c.k": "the same type",
            "CREATE STREAM u WITH (VALUE_FORMAT = 'AVRO') AS SELECT * FROM o":
                "needs a schema registry",
            "CREATE STREAM u (n INT) WITH (KAFKA_TOPIC = 'u', FORMAT = 'JSON')": "add PARTITIONS",
            "INSERT INTO c (n) VALUES (1)": "needs its PRIMARY KEY",
        ]
        for (text, words) in refusals {
            let message = await shop.execute(text)
            #expect(message.contains(words), "\(text)")
        }
        #expect(await shop.refusal("DROP TABLE t").contains("only reads"))
    }

    private func job(_ id: String) async throws -> String {
        try #require(
            await shop.log.query("EXPLAIN \(id)").rows.first { $0["property"] == "job" }?["value"]
                .string)
    }
}
