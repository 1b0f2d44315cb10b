import ApusEventsSQL
import Testing

/// Each case runs on a topic and on a stream, which have the same records.
@Suite("OVER, DISTINCT ON and grouping sets", .timeLimit(.minutes(5))) struct AnalyticQueryTests {
    private let shop: Shop

    init() async throws {
        shop = try Shop()
        try await shop.write(
            "sales",
            [
                #"a {"id":1,"g":"x","n":10,"day":"2024-01-01"}"#,
                #"b {"id":2,"g":"y","n":5,"day":"2024-01-02"}"#,
                #"c {"id":3,"g":"x","n":10,"day":"2024-01-04"}"#,
                #"d {"id":4,"g":"x","day":"2024-01-05"}"#, #"e {"id":5,"n":7}"#,
            ])
        try await shop.log.execute(
            sql: "CREATE STREAM s (id INT, g STRING, n INT, day STRING) "
                + "WITH (KAFKA_TOPIC = 'sales', VALUE_FORMAT = 'JSON')")
    }

    private func outcomes(of text: String) async -> [String] {
        var outcomes: [String] = []
        for source in ["'sales'", "s"] {
            do {
                let rows = try await shop.ask(text.replacing("$s", with: source))
                outcomes.append(rows.joined(separator: "|"))
            } catch { outcomes.append("\(error)") }
        }
        return outcomes
    }

    private func expect(_ cases: KeyValuePairs<String, String>) async {
        for (text, expected) in cases {
            #expect(await outcomes(of: text) == [expected, expected], "\(text)")
        }
    }

    private func expectColumns(_ cases: KeyValuePairs<String, String>) async {
        for (call, expected) in cases {
            let text = "SELECT \(call) FROM $s ORDER BY id"
            #expect(await outcomes(of: text) == [expected, expected], "\(call)")
        }
    }

    @Test("peers share a rank, and nulls are the largest values")
    func ranks() async {
        await expectColumns([
            "ROW_NUMBER() OVER (PARTITION BY g ORDER BY id DESC)": "3|1|2|1|1",
            "RANK() OVER (ORDER BY n DESC)": "2|5|2|1|4",
            "DENSE_RANK() OVER (ORDER BY n)": "3|1|3|4|2",
            "(4 * PERCENT_RANK() OVER (ORDER BY n))::int": "2|0|2|4|1",
            "(5 * CUME_DIST() OVER (ORDER BY n NULLS FIRST))::int": "5|2|5|1|3",
            "NTILE(3) OVER (ORDER BY id)": "1|1|2|2|3", "NTILE(9) OVER (ORDER BY id)": "1|2|3|4|5",
        ])
    }

    @Test("a row can read its neighbours")
    func neighbours() async {
        await expectColumns([
            "LAG(n) OVER (ORDER BY id)": "null|10|5|10|null",
            "LEAD(n, 2, -id) OVER (ORDER BY id)": "10|null|7|-4|-5",
            "LAG(id, -9223372036854775808) OVER ()": "null|null|null|null|null",
            "FIRST_VALUE(id) OVER (PARTITION BY g ORDER BY id)": "1|2|1|1|5",
            "LAST_VALUE(id) OVER (ORDER BY n)": "3|2|3|4|5",
            "NTH_VALUE(id, 2) OVER (ORDER BY id)": "null|2|2|2|2",
        ])
    }

    @Test("an aggregate sees the rows of its frame")
    func frames() async {
        await expectColumns([
            "SUM(n) OVER (ORDER BY n)": "32|5|32|32|12",
            "COUNT(*) FILTER (WHERE n > 5) OVER ()": "3|3|3|3|3",
            "SUM(n) OVER (ORDER BY id ROWS BETWEEN 1 FOLLOWING AND 1 FOLLOWING)":
                "5|10|null|7|null",
            "COUNT(*) OVER (ORDER BY n RANGE 3 PRECEDING)": "3|1|3|1|2",
            "COUNT(*) OVER (ORDER BY n DESC RANGE BETWEEN 1 FOLLOWING AND UNBOUNDED FOLLOWING)":
                "2|0|2|5|1",
            "COUNT(*) OVER (ORDER BY n RANGE BETWEEN CURRENT ROW AND 9223372036854775807 FOLLOWING)":
                "2|4|2|1|3",
            "SUM(id) OVER (ORDER BY day::date RANGE INTERVAL '2 days' PRECEDING)": "1|3|5|7|5",
            "SUM(id) OVER (ORDER BY day RANGE '1 day' PRECEDING)": "1|3|3|7|5",
            "COUNT(*) OVER (ORDER BY (id - 2.5) * 'Infinity'::double RANGE 'Infinity'::double PRECEDING)":
                "2|2|5|5|5",
            "COUNT(*) OVER (ORDER BY (id - 2.5) * 'Infinity'::double RANGE BETWEEN 'Infinity'::double PRECEDING AND 'Infinity'::double PRECEDING)":
                "2|2|5|5|5",
            "SUM(id) OVER (ORDER BY n GROUPS 1 PRECEDING)": "9|2|9|8|7",
            "STRING_AGG(g, '') OVER (ORDER BY id ROWS 1 PRECEDING)": "x|xy|yx|xx|x",
        ])
    }

    @Test("windows come after groups, and before EXPLODE, DISTINCT and LIMIT")
    func stages() async {
        await expect([
            "SELECT n, SUM(COUNT(*)) OVER (ORDER BY n) FROM $s WHERE n > 0 GROUP BY n HAVING n > 5":
                "7,1|10,3",
            "SELECT DISTINCT g, COUNT(*) OVER (PARTITION BY g) FROM $s ORDER BY 1":
                "x,3|y,1|null,1",
            "SELECT EXPLODE(ARRAY[1, 2]), COUNT(*) OVER () FROM $s LIMIT 3": "1,5|2,5|1,5",
            "SELECT id FROM $s ORDER BY RANK() OVER (ORDER BY n), id LIMIT 2": "2|5",
            "SELECT id FROM (SELECT *, RANK() OVER (ORDER BY n) FROM $s) t WHERE rank = 3": "1|3",
            "SELECT SUM(id) OVER w, SUM(id) OVER (v ROWS CURRENT ROW) FROM $s WHERE g = 'x' WINDOW w AS (PARTITION BY g), v AS (w ORDER BY id)":
                "8,1|8,3|8,4",
        ])
    }

    @Test("DISTINCT ON keeps the first row of each key")
    func distinctOn() async {
        await expect([
            "SELECT DISTINCT ON (g) g, id FROM $s ORDER BY g, n DESC": "x,4|y,2|null,5",
            "SELECT DISTINCT ON (1) g, id FROM $s": "x,1|y,2|null,5",
            "SELECT DISTINCT ON (n, g) id FROM $s ORDER BY g LIMIT 2 OFFSET 1": "4|2",
        ])
    }

    @Test("each grouping set makes groups, also for null keys and without rows")
    func groupingSets() async {
        await expect([
            "SELECT g, GROUPING(g), COUNT(*) FROM $s GROUP BY ROLLUP (1) ORDER BY 2, 1":
                "x,0,3|y,0,1|null,0,1|null,1,5",
            "SELECT GROUPING(g, n), COUNT(*) FROM $s WHERE id = 4 GROUP BY CUBE (g, n)":
                "0,1|1,1|2,1|3,1",
            "SELECT g, n FROM $s WHERE id = 2 GROUP BY g, GROUPING SETS ((g, n), (), ())":
                "y,5|y,null|y,null",
            "SELECT g, COUNT(*) FROM $s WHERE id > 9 GROUP BY ROLLUP (g)": "null,0",
            "SELECT COUNT(*) FROM $s GROUP BY ()": "5",
            "SELECT g, RANK() OVER (ORDER BY COUNT(*) DESC) FROM $s GROUP BY ROLLUP (g) HAVING COUNT(*) > 1":
                "null,1|x,2",
        ])
    }

    @Test("they work in a branch of UNION, and again for each row around a subquery")
    func withinOtherQueries() async {
        await expect([
            "SELECT DISTINCT ON (g) id FROM $s UNION ALL SELECT DISTINCT ON (n) id FROM $s ORDER BY 1":
                "1|1|2|2|4|5|5",
            "SELECT (SELECT COUNT(*) OVER () FROM $s i WHERE i.id <= o.id LIMIT 1) FROM $s o":
                "1|2|3|4|5",
            "SELECT (SELECT COUNT(*) FROM $s i WHERE i.id <= o.id GROUP BY ROLLUP (i.g) ORDER BY 1 DESC LIMIT 1) FROM $s o":
                "1|2|3|4|5",
        ])
    }

    @Test("mistakes and streaming queries are refused by name")
    func refusals() async {
        let cases: KeyValuePairs = [
            "SELECT id FROM $s WHERE RANK() OVER () = 1": "OVER is allowed only",
            "SELECT SUM(RANK() OVER ()) FROM $s": "OVER is allowed only",
            "SELECT LAG(RANK() OVER ()) OVER () FROM $s": "OVER is allowed only",
            "SELECT RANK() OVER () AS r FROM $s GROUP BY g HAVING r = 1": "OVER is allowed only",
            "SELECT RANK() FROM $s": "without OVER", "SELECT ABS(n) OVER () FROM $s": "must follow",
            "SELECT UNNEST(ARRAY[1, 2]), COUNT(*) OVER () FROM $s": "beside OVER",
            "SELECT RANK() OVER w FROM $s": "no window w",
            "SELECT RANK() OVER w, COUNT(*) OVER w FROM $s WINDOW w AS (ORDER BY (SELECT 1))":
                "a second use",
            "SELECT NTILE(0) OVER () FROM $s": "above 0",
            "SELECT SUM(n) OVER (ROWS id PRECEDING) FROM $s": "must be a constant",
            "SELECT SUM(n) OVER (ROWS -1 PRECEDING) FROM $s": "not negative",
            "SELECT SUM(n) OVER (ROWS 1 FOLLOWING) FROM $s": "ends before it starts",
            "SELECT SUM(n) OVER (RANGE 1 PRECEDING) FROM $s": "exactly one key",
            "SELECT DISTINCT ON (g) id FROM $s ORDER BY id": "must begin with",
            "SELECT GROUPING(n) FROM $s GROUP BY ROLLUP (g)": "only terms of GROUP BY",
            "SELECT 1 FROM $s GROUP BY CUBE (g, g, g, g, g, g, g), CUBE (n, n, n, n, n, n)": "4096",
            "SELECT RANK() OVER () FROM $s EMIT CHANGES": "streaming query, OVER",
            "SELECT DISTINCT ON (g) g FROM $s EMIT CHANGES": "streaming query, DISTINCT ON",
            "SELECT g FROM $s GROUP BY ROLLUP (g) EMIT CHANGES": "streaming query, GROUP BY with",
        ]
        for (text, words) in cases {
            for outcome in await outcomes(of: text) { #expect(outcome.contains(words), "\(text)") }
        }
        let stored = await shop.execute("CREATE STREAM r AS SELECT LAG(n) OVER () FROM s")
        #expect(stored.contains("streaming query, OVER"))
    }

    @Test("long frames move, DISTINCT ON keeps few rows, and held rows count as memory")
    func manyRows() async throws {
        try await shop.write("many", (1...2000).map { #"k {"i":\#($0)}"# })
        let sums = try await shop.ask(
            "SELECT COUNT(*) FROM (SELECT i, SUM(i) OVER (ORDER BY i ROWS 99 PRECEDING) AS near, "
                + "MIN(i) OVER (ORDER BY i ROWS BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING) AS low "
                + "FROM many) t WHERE near = 100 * i - 4950 AND low = i")
        #expect(sums == ["1902"])
        let firsts = try await shop.ask(
            "SELECT DISTINCT ON (i % 500) i FROM many ORDER BY i % 500 DESC, i DESC LIMIT 2")
        #expect(firsts == ["1999", "1998"])
        var options = SQLQueryOptions()
        options.memoryLimit = 100_000
        let refusal = await shop.refusal("SELECT RANK() OVER () FROM many", options: options)
        #expect(refusal.contains("the rows of OVER"))
    }
}
