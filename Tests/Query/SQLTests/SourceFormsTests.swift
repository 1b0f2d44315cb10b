import ApusEventsSQL
import Testing

@testable import ApusSQL

/// Each case runs on topics and on streams, which have the same records.
@Suite("Functions in FROM, correlation, set operations and joins", .timeLimit(.minutes(5)))
struct SourceFormsTests {
    private let shop: Shop

    init() async throws {
        shop = try Shop()
        try await shop.write(
            "people",
            [
                #"a {"id":1,"who":"Ann","tags":["x","y"],"marks":{"bb":1,"c":2}}"#,
                #"b {"id":2,"who":"Bob","tags":[]}"#, #"c {"id":3,"who":"Cy","tags":["y"]}"#,
            ])
        try await shop.write(
            "sales",
            [
                #"a {"id":1,"n":10}"#, #"b {"id":1,"n":20}"#, #"c {"id":3,"n":10}"#,
                #"d {"id":9,"n":5}"#, #"e {"n":7}"#,
            ])
        try await shop.log.execute(
            sql: """
                CREATE STREAM dp (id INT, who STRING, tags ARRAY<STRING>, marks MAP<STRING, INT>)
                  WITH (KAFKA_TOPIC = 'people', VALUE_FORMAT = 'JSON');
                CREATE STREAM ds (id INT, n BIGINT) WITH (KAFKA_TOPIC = 'sales', VALUE_FORMAT = 'JSON')
                """)
    }

    private func expect(_ cases: KeyValuePairs<String, String>) async {
        for (text, expected) in cases {
            for (people, sales) in [("people", "sales"), ("dp", "ds")] {
                let query = text.replacing("$p", with: people).replacing("$s", with: sales)
                let outcome: String
                do { outcome = try await shop.ask(query).joined(separator: "|") } catch {
                    outcome = "\(error)"
                }
                #expect(outcome == expected, "\(query)")
            }
        }
    }

    @Test("a function in FROM gives rows for each row before it") func functions() async {
        await expect([
            "SELECT id, tag FROM $p, UNNEST(tags) AS tag": "1,x|1,y|3,y",
            "SELECT tags FROM $p p, UNNEST(p.tags) AS u(t), UNNEST(ARRAY[t]) WHERE t = 'x'":
                #"["x","y"]"#,
            "SELECT id, t, i FROM $p p LEFT JOIN LATERAL UNNEST(p.tags) WITH ORDINALITY u(t, i) ON TRUE":
                "1,x,1|1,y,2|2,null,null|3,y,1",
            "SELECT e, COUNT(value) FROM $p CROSS JOIN JSONB_ARRAY_ELEMENTS_TEXT(tags) e GROUP BY e":
                "x,1|y,2",
            "SELECT key, value FROM $p, JSONB_EACH(marks)": "c,2|bb,1",
            "SELECT k FROM $p, JSON_OBJECT_KEYS(marks) k": "bb|c",
            "SELECT w FROM $p, REGEXP_SPLIT_TO_TABLE(who, 'o') w WHERE id = 2": "B|b",
            "SELECT g, COUNT(s.id) FROM GENERATE_SERIES(3, 1, -1) g LEFT JOIN $s s ON s.id = g GROUP BY g":
                "3,1|2,0|1,2",
            "SELECT d::date FROM GENERATE_SERIES(DATE '2023-01-31', DATE '2023-03-31', '1 month') d":
                "2023-01-31|2023-02-28|2023-03-28",
            "SELECT COUNT(*) FROM GENERATE_SERIES(9223372036854775806, 9223372036854775807)": "2",
            "SELECT * FROM GENERATE_SERIES(1, 9223372036854775807) LIMIT 2": "1|2",
            "SELECT UNNEST(tags), GENERATE_SERIES(1, id) FROM $p WHERE id < 3":
                "x,1|y,null|null,1|null,2",
            "SELECT GENERATE_SERIES(1, 3, id - 1) FROM $p WHERE id > 1": "1|2|3|1|3",
            "SELECT g FROM $p LEFT JOIN GENERATE_SERIES(1, 3, id - 1) g ON TRUE WHERE id > 1 AND g > 1":
                "2|3|3",
            "SELECT UNNEST(tags) AS t, COUNT(*) FROM $p GROUP BY 1 ORDER BY t": "x,1|y,2",
        ])
    }

    @Test("a correlated subquery has a result for each outer row") func correlation() async throws {
        await expect([
            "SELECT id FROM $p p WHERE NOT EXISTS (SELECT * FROM $s s WHERE s.id = p.id)": "2",
            "SELECT (SELECT COUNT(*) FROM $s WHERE id = p.id) FROM $p p": "2|0|1",
            "SELECT (SELECT n FROM $s WHERE id = p.id ORDER BY n DESC LIMIT 1) FROM $p p":
                "20|null|10",
            "SELECT (SELECT COUNT(*) FROM $s s WHERE s.id > p.id) FROM $p p": "2|2|1",
            "SELECT g FROM GENERATE_SERIES(1, 4) g WHERE NOT EXISTS (SELECT 1 FROM $s WHERE id = g)":
                "2|4",
            "SELECT (SELECT SUM(n) OVER () FROM $s WHERE id = p.id LIMIT 1) FROM $p p":
                "30|null|10",
            "SELECT id FROM $p p WHERE 20 IN (SELECT n FROM $s s WHERE s.id = p.id)": "1",
            "SELECT (SELECT MAX(n) FROM $s) FROM GENERATE_SERIES(1, 2) n": "20|20",
            "SELECT id FROM $p WHERE EXISTS (SELECT 1 FROM UNNEST(tags) t WHERE t = 'y')": "1|3",
            "SELECT id FROM $p p WHERE EXISTS (SELECT 1 FROM $s s WHERE n = 20 AND EXISTS (SELECT 1 WHERE s.id = p.id))":
                "1",
            "SELECT p.id, l.n FROM $p p LEFT JOIN LATERAL (SELECT n FROM $s WHERE id = p.id ORDER BY n DESC LIMIT 1) l ON TRUE":
                "1,20|2,null|3,10",
        ])
        let unqualified =
            "SELECT id FROM people WHERE EXISTS (SELECT 1 FROM sales WHERE who = 'Ann')"
        #expect(try await shop.ask(unqualified) == ["1"])
    }

    @Test("set operations match columns by position, and take nulls for equal") func sets() async {
        await expect([
            "SELECT id FROM $p UNION SELECT id FROM $s ORDER BY 1 LIMIT 5": "1|2|3|9|null",
            "SELECT id FROM $p UNION ALL SELECT n FROM $s ORDER BY id DESC LIMIT 3": "20|10|10",
            "SELECT 0 AS n UNION ALL SELECT DISTINCT ON (n) n FROM $s ORDER BY n": "0|5|7|10|20",
            "SELECT id FROM $s EXCEPT SELECT id FROM $p": "9|null",
            "SELECT id FROM $s EXCEPT ALL SELECT id FROM $p": "1|9|null",
            "SELECT id FROM $s INTERSECT SELECT id FROM $s WHERE n <> 5": "1|3|null",
            "SELECT n FROM $s INTERSECT ALL VALUES (10), (10), (10)": "10|10",
            "SELECT 7 UNION SELECT id FROM $p INTERSECT SELECT 2": "7|2",
            "(SELECT id FROM $p LIMIT 1) UNION ALL (SELECT id FROM $p ORDER BY id DESC LIMIT 1)":
                "1|3",
            "WITH u AS (SELECT id FROM $p UNION SELECT 4) SELECT COUNT(*) FROM u a, u b": "16",
            "SELECT who, b FROM $p p JOIN (VALUES (1, 'x'), (2, NULL)) t(a, b) ON p.id = t.a":
                "Ann,x|Bob,null",
        ])
    }

    @Test("joins keep the rows that their kind says") func joins() async {
        await expect([
            "SELECT id, n FROM $p JOIN $s USING (id)": "1,10|1,20|3,10",
            "SELECT id, who FROM $p FULL JOIN $s USING (id)":
                "1,Ann|1,Ann|2,Bob|3,Cy|9,null|null,null",
            "SELECT who, n FROM $p p RIGHT JOIN $s s ON p.id = s.id AND s.n > 10":
                "Ann,20|null,10|null,10|null,5|null,7",
            "SELECT who, n FROM $p p, $s s WHERE p.id = s.id AND n = 10": "Ann,10|Cy,10",
            "SELECT COUNT(*) FROM $p CROSS JOIN $s": "15",
            "SELECT a.id, b.id FROM $p a JOIN $p b ON a.id < b.id": "1,2|1,3|2,3",
            "SELECT a FROM (SELECT id AS i FROM $p ORDER BY i DESC) t(a) FETCH FIRST 2 ROWS ONLY":
                "3|2",
            "SELECT lateral.id fetch FROM $p lateral FETCH FIRST ROW ONLY": "1",
        ])
    }

    @Test("no form hides a source from the check of rights") func sources() throws {
        let text = """
            SELECT UNNEST((SELECT 1 FROM a)), (SELECT 1 FROM b WHERE b.x = c.x AND EXISTS (SELECT c.x FROM d))
            FROM c, UNNEST((SELECT 1 FROM e)) u, LATERAL (SELECT c.x FROM f) l, (VALUES ((SELECT 1 FROM g))) v
            UNION SELECT 1 FROM h FULL JOIN i USING (x) INTERSECT (SELECT 1 FROM j EXCEPT SELECT 1 FROM k)
            ORDER BY (SELECT 1 FROM l)
            """
        guard case .select(let select) = try SQLStatement.parse(text)[0].kind else {
            throw Failure("a SELECT is expected")
        }
        #expect(select.storedSources.map(\.topic.declared).sorted().joined() == "ABCDEFGHIJKL")
    }

    @Test("what cannot be answered is refused by name") func refusals() async {
        let cases: KeyValuePairs<String, String> = [
            "SELECT t FROM dp, UNNEST(tags) t EMIT CHANGES": "streaming query, UNNEST",
            "CREATE STREAM s AS SELECT UNNEST(tags) FROM dp": "streaming query, UNNEST",
            "CREATE STREAM s AS SELECT id FROM dp UNION SELECT 1": "streaming query, UNION",
            "SELECT id FROM dp UNION SELECT id FROM ds EMIT CHANGES": "streaming query, UNION",
            "SELECT n FROM dp FULL JOIN ds ON dp.id = ds.id EMIT CHANGES": "query, FULL JOIN",
            "SELECT n FROM dp JOIN ds USING (id) EMIT CHANGES": "streaming query, USING",
            "SELECT n FROM dp, ds EMIT CHANGES": "CROSS JOIN",
            "SELECT id FROM people UNION SELECT 1, 2": "same number of columns",
            "SELECT id FROM dp UNION SELECT 1, 2": "same number of columns",
            "SELECT id FROM dp UNION SELECT who FROM dp": "must have one type",
            "SELECT (SELECT n FROM sales s WHERE s.id = p.id) FROM people p": "several rows",
            "SELECT UNNEST(tags), ROW_NUMBER() OVER () FROM people": "beside OVER",
            "SELECT (SELECT SUM(p.id) FROM sales) FROM people p": "only the query around it",
            "SELECT x FROM GENERATE_SERIES(1, 2) g": "there is no column x",
            "SELECT 1 FROM UNNEST(p.tags), people p": "add FROM",
            "SELECT GENERATE_SERIES(1, 2, 0)": "must not be zero",
            "SELECT 1 FROM people NATURAL JOIN sales": "NATURAL JOIN",
        ]
        for (text, words) in cases {
            let outcome = await shop.execute(text)
            #expect(outcome.contains(words), "\(text)")
        }
    }

    @Test("held rows count against the memory limit, and others do not") func memory() async {
        var options = SQLQueryOptions()
        options.memoryLimit = 50_000
        let many = "SELECT g FROM GENERATE_SERIES(1, 2000) g"
        let cases: KeyValuePairs<String, String> = [
            "SELECT COUNT(*) FROM (\(many) UNION ALL \(many))": "accepted",
            "SELECT COUNT(*) FROM (\(many) UNION \(many))": "more than 50000 bytes",
            "SELECT MAX(a + b) FROM GENERATE_SERIES(1, 9000) c, (SELECT g AS a, g AS b FROM (\(many)))":
                "more than 50000 bytes",
            "\(many) WHERE (SELECT COUNT(*) FROM sales s WHERE s.id = g.g) = 2": "accepted",
            "SELECT (SELECT ARRAY_AGG(h) FROM GENERATE_SERIES(1, 9000 * id) h) FROM people":
                "more than 50000 bytes",
        ]
        for (text, words) in cases {
            let outcome = await shop.refusal(text, options: options)
            #expect(outcome.contains(words), "\(text)")
        }
    }

    @Test("an endless series notices cancellation") func cancellation() async {
        let endless = "SELECT COUNT(*) FROM GENERATE_SERIES(id, 9223372036854775807)"
        let task = Task { [log = shop.log] in try await log.query("SELECT (\(endless)) FROM people")
        }
        try? await Task.sleep(for: .milliseconds(100))
        task.cancel()
        await #expect(throws: CancellationError.self) { try await task.value }
    }
}
