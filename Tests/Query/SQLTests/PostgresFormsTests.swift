import ApusEventsSQL
import Testing

@testable import ApusSQL

/// Each case runs on topics and on streams, which have the same records.
@Suite("The forms that come from PostgreSQL", .timeLimit(.minutes(5))) struct PostgresFormsTests {
    private let shop: Shop

    init() async throws { shop = try await Shop.visits() }

    private func expect(_ cases: KeyValuePairs<String, String>) async {
        for (text, expected) in cases {
            for source in ["'visits'", "v"] {
                let query = text.replacing("$v", with: source)
                let outcome: String
                do { outcome = try await shop.ask(query).joined(separator: "|") } catch {
                    outcome = "\(error)"
                }
                #expect(outcome == expected, "\(query)")
            }
        }
    }

    private func expectValues(_ cases: KeyValuePairs<String, String>) async throws {
        for (text, expected) in cases {
            for source in ["'visits'", "v"] {
                let outcome = try await shop.ask("SELECT \(text) FROM \(source) WHERE id = 1")
                #expect(outcome == [expected], "\(text) of \(source)")
            }
        }
    }

    @Test(":: rounds, and takes PostgreSQL's names of types")
    func coercions() async throws {
        try await expectValues([
            "2.5::int, -2.5::integer, 2.5e0::int8, price::float8::smallint, TRUE::int, 'no'::bool":
                "3,-3,2,10,1,false",
            "price::text, 1e1::text, who::varchar(2), CAST(id AS TEXT), ' 7'::float8 / 2":
                "10.5,10,An,1,3.5",
            "price::numeric = 10.5, 1.255::numeric(5, 2), 1.5::numeric(3), id::double precision / 2":
                "true,1.26,2,0.5",
            "seen::timestamptz::text, seen::date, '10:30'::time::text":
                "2024-01-31 08:00:00,2024-01-31,10:30:00",
        ])
    }

    @Test("intervals move times, and are what lies between two")
    func intervals() async throws {
        try await expectValues([
            "seen + INTERVAL '1 month', seen::date - INTERVAL '1.5' HOUR, seen::date + 30":
                "2024-02-29T08:00:00.000,2024-01-30T22:30:00.000,2024-03-01",
            "seen::timestamp - DATE '2024-01-01', seen::date - DATE '2024-01-01', -INTERVAL 90 MINUTES":
                "30 days 08:00:00,30,-01:30:00",
            "INTERVAL '1 year 2 mons -3 days 04:05:06.5', INTERVAL '1 day' / 4 * 3, '2h ago'::interval":
                "1 year 2 mons -3 days +04:05:06.5,18:00:00,-02:00:00",
            "INTERVAL '1 day' = INTERVAL '24 hours', INTERVAL '1 day' > '23 hours', ROWTIME < NOW() - INTERVAL '1 day'":
                "true,true,true",
            "ROWTIME < CURRENT_DATE, NOW() = CURRENT_TIMESTAMP, NOW()::date = current_date":
                "true,true,true",
        ])
        await expect([
            "SELECT AVG(d), MAX(d), SUM(d), MEDIAN(d) FROM (SELECT seen::timestamptz - DATE '2024-01-31' AS d FROM $v WHERE id < 3)":
                "22:00:00,1 day 12:00:00,1 day 20:00:00,22:00:00"
        ])
        let row = try await shop.log.query(
            Shop.ksqlDB + "SELECT ARRAY[INTERVAL '1 hour'], '2500' - '1000'"
        ).rows[
            0]
        #expect(row.values == [.array(["01:00:00"]), .null])
    }

    @Test("DATE_TRUNC and EXTRACT know ISO weeks, and times before 1970")
    func calendar() async throws {
        try await expectValues([
            "DATE_TRUNC('week', seen), DATE_TRUNC('QUARTER', TIMESTAMP '1969-12-31 23:59')":
                "2024-01-29T00:00:00.000,1969-10-01T00:00:00.000",
            "EXTRACT(WEEK FROM DATE '2021-01-03'), EXTRACT(ISOYEAR FROM DATE '2021-01-03'), EXTRACT(DOW FROM seen)":
                "53,2020,3",
            "EXTRACT(EPOCH FROM INTERVAL '1 year'), DATE_PART('hour', seen), EXTRACT(HOUR FROM seen) / 16 = 0.5":
                "31557600.000,8.0,true",
            "TO_TIMESTAMP(1.5), DATE_BIN('7 hours', seen, '2024-01-31')":
                "1970-01-01T00:00:01.500,2024-01-31T07:00:00.000",
        ])
    }

    @Test("regular expressions find the longest match, as PostgreSQL's do")
    func patterns() async throws {
        try await expectValues([
            #"who ~ '^A.n$', who ~ 'a', who ~* 'a', who !~ '\d', 'É' ~* '[é]', 'a b' ~ '\yb'"#:
                "true,false,true,true,true,true",
            #"REGEXP_REPLACE('aXbX', 'x', '-', 'i'), REGEXP_REPLACE('ab', '(.)', '\1\&', 'g'), REGEXP_REPLACE('abc', 'b*', '-', 'g')"#:
                "a-bX,aabb,-a--c-",
            "REGEXP_SUBSTR('abcd', 'a|abc'), REGEXP_SUBSTR('<a><b>', '<.+?>'), REGEXP_COUNT('a1b22', '[[:digit:]]+')":
                "abc,<a>,2",
            #"REGEXP_MATCH('k=1', '(\w)=(x)?'), SUBSTRING('a=12' FROM '=(\d+)'), REGEXP_SPLIT_TO_ARRAY('a  b', '\s*')"#:
                #"["k",null],12,["a","b"]"#,
            #"who ILIKE 'aN_', who NOT ILIKE '%x%', 'a_' ILIKE 'A\_', LPAD('', 3000, 'a') ~ '^(a*)*b'"#:
                "true,true,true,false",
        ])
    }

    @Test("the small functions have PostgreSQL's edges")
    func functions() async throws {
        try await expectValues([
            "SUBSTR('abc', 0, 2), SUBSTRING(who FROM 2 FOR 1), LEFT(who, -1), RIGHT(who, 2), POSITION('n' IN who)":
                "a,n,An,nn,2",
            "SPLIT_PART('a,b', ',', -1), SPLIT_PART('a,b', ',', 3), BTRIM('xax', 'x'), REVERSE(who)":
                "b,,a,nnA",
            "POWER(-2, 3), POWER(10, 15), LOG(1000), MOD(-7, 2), DIV(7.9, 2), TRUNC(-1.99e0, 1)":
                "-8.0,1000000000000000.0,3.0,-1,3,-1.9",
            "doc->>'city', doc->'tags'->>0, doc->'tags'->>-1, '{\"a\": [1.5]}'->'a'->>0, NULL IS NOT TRUE":
                "Oslo,x,y,1.5,true",
        ])
    }

    @Test("statistics leave nulls out, and collections take DISTINCT, ORDER BY and FILTER")
    func aggregates() async {
        await expect([
            "SELECT MEDIAN(id), PERCENTILE_CONT(0.25) WITHIN GROUP (ORDER BY id DESC), PERCENTILE_DISC(0.5) WITHIN GROUP (ORDER BY id), MODE() WITHIN GROUP (ORDER BY who) FROM $v":
                "2.5,3.25,2,Ann",
            "SELECT VAR_POP(id + 1e9), STDDEV(id) FILTER (WHERE id < 4), VARIANCE(id) FILTER (WHERE id = 1) FROM $v":
                "1.25,1.0,null",
            "SELECT ARRAY_AGG(who ORDER BY who DESC, id), STRING_AGG(DISTINCT who, '+'), ARRAY_AGG(id) FILTER (WHERE FALSE) FROM $v":
                #"[null,"bob","Ann","Ann"],Ann+bob,null"#,
            "SELECT COUNT(*) FILTER (WHERE id > 1), SUM(DISTINCT id % 2), BOOL_AND(id > 1), BOOL_OR(id > 1) FROM $v":
                "3,1,false,true",
        ])
    }

    @Test("subqueries stand in FROM, JOIN, IN and for a value")
    func subqueries() async {
        await expect([
            "WITH a AS (SELECT id FROM $v WHERE id > 1), b(n) AS (SELECT id + 1 FROM a) SELECT a.id FROM a JOIN b ON a.id = b.n ORDER BY 1":
                "3|4",
            "SELECT MAX(n) FROM (SELECT who, COUNT(*) AS n FROM $v WHERE who IS NOT NULL GROUP BY who) AS t":
                "2",
            "SELECT id FROM $v WHERE id > (SELECT AVG(id) FROM $v) AND id IN (SELECT id * 2 FROM $v)":
                "4",
            "SELECT id FROM $v WHERE 'x' NOT IN (SELECT who FROM $v)": "",
            "SELECT EXISTS (SELECT * FROM $v), (SELECT id FROM $v WHERE id > 9)": "true,null",
            "WITH v AS (SELECT 7 AS id) SELECT v.id, w.id AS w FROM v JOIN (SELECT id + 6 AS id FROM 'visits') w ON v.id = w.id":
                "7,7",
            "SELECT id FROM (SELECT * FROM $v LIMIT 3 OFFSET 1) ORDER BY id DESC OFFSET 1 LIMIT 1":
                "3",
            "SELECT COUNT(*) FROM (SELECT ROWTIME FROM $v) WINDOW TUMBLING (SIZE 3 SECONDS) WHERE ROWTIME > '1970-01-01'":
                "2|1",
            "SELECT id FROM $v WHERE ROWOFFSET >= (SELECT MAX(id) - 1 FROM $v)": "4",
        ])
    }

    @Test("the sources that rights are checked against include those of every clause's subqueries")
    func sources() throws {
        let text = """
            WITH w AS (SELECT 1 FROM a), unread AS (SELECT 1 FROM z)
            SELECT (SELECT 1 FROM b), MEDIAN(1) FILTER (WHERE EXISTS (SELECT 1 FROM c))
            FROM (SELECT 1 FROM w) JOIN 'D' ON 1 = (SELECT 1 FROM e) WHERE 1 IN (SELECT 1 FROM f)
            GROUP BY (SELECT 1 FROM g) HAVING (SELECT 1 FROM h) ORDER BY (SELECT (SELECT 1 FROM i))
            """
        guard case .select(let select) = try SQLStatement.parse(text)[0].kind else {
            throw Failure("a SELECT is expected")
        }
        #expect(select.storedSources.map(\.topic.declared).sorted().joined() == "ABCDEFGHI")
        #expect(try SQLStatement.parse("SELECT (SELECT 1 FROM v) FROM 'visits'")[0].readsCatalog)
    }

    @Test("no word has become reserved")
    func names() async throws {
        try await shop.write(
            "n", [#"k {"interval":1,"filter":2,"offset":3,"now":4,"with":5,"current_date":6}"#])
        let rows = try await shop.ask(
            "SELECT interval, ABS(filter) filter, offset offset, now exists, (with) FROM n offset OFFSET 0"
        )
        #expect(rows == ["1,2,3,4,5"])
        let grouped = "SELECT current_date, COUNT(*) FROM n GROUP BY current_date"
        #expect(try await shop.ask(Shop.ksqlDB + grouped) == ["6,1"])
        #expect(
            try await shop.ask("SELECT `current_date`, current_date = NOW()::date FROM n") == [
                "6,true"
            ])
        await shop.execute(
            "CREATE STREAM d (current_date INT) WITH (KAFKA_TOPIC = 'n', VALUE_FORMAT = 'JSON')")
        #expect(try await shop.ask("SELECT current_date FROM d") == ["6"])
        await expect(["SELECT -id AS current_date FROM $v ORDER BY current_date LIMIT 1": "-4"])
    }

    @Test("what cannot be answered is refused by name")
    func refusals() async {
        let deep = String(repeating: "SELECT * FROM (", count: 20)
        let many = (0..<33).map { "a\($0) AS (SELECT 1)" }.joined(separator: ",")
        let cases: KeyValuePairs<String, String> = [
            "CREATE TABLE t AS SELECT who, MEDIAN(id) FROM v GROUP BY who":
                "streaming query, MEDIAN",
            "CREATE STREAM s AS SELECT * FROM (SELECT * FROM v)": "streaming query, a subquery",
            "CREATE STREAM s AS SELECT id FROM v WHERE id IN (SELECT 1)":
                "streaming query, a subquery",
            "CREATE STREAM s AS SELECT id, INTERVAL '1 day' FROM v": "a column of type INTERVAL",
            "SELECT id FROM v EMIT CHANGES OFFSET 1": "streaming query, OFFSET",
            "SELECT * FROM (SELECT * FROM v EMIT CHANGES)": "EMIT in a subquery",
            "SELECT id FROM v WHERE id IN (SELECT id FROM 'visits')": "not a stream or a table",
            "SELECT id FROM visits a WHERE EXISTS (SELECT 1 UNION SELECT a.id)":
                "query around it",
            "SELECT (SELECT id FROM v)": "several rows",
            "SELECT 1 IN (SELECT * FROM visits)": "one column",
            "SELECT who FROM (SELECT id FROM visits)": "has no column who",
            "SELECT ROWTIME FROM (SELECT id FROM visits)": "has no column ROWTIME",
            "SELECT ROWTIME FROM (SELECT id FROM v)": "no column ROWTIME",
            "SELECT ROWTIME, woh FROM (SELECT * FROM visits)": "no row of the subquery has ROWTIME",
            "SELECT 1 FROM visits WHERE who IN (SELECT id FROM visits)": "cannot be compared",
            "WITH RECURSIVE a AS (SELECT 1) SELECT 1": "WITH RECURSIVE", deep: "at most 32 deep",
            "WITH \(many) SELECT 1": "at most 32 subqueries",
            "SELECT INTERVAL '1 eon'": "an interval such as",
            #"SELECT 'a' ~ '(a)\1'"#: "not supported",
            "SELECT 'a' ~ '((a{99}){99}){99}'": "30000 parts",
            "SELECT COLLECT_LIST(1) FILTER (WHERE TRUE)": "FILTER on COLLECT_LIST",
            "SELECT NOW() + INTERVAL '1000000 years' * 9": "too large",
        ]
        for (text, words) in cases {
            let outcome = await shop.execute(text)
            #expect(outcome.contains(words), "\(text)")
        }
    }

    @Test(
        "a statement's subqueries and collections share its memory, and one that is read once needs none"
    )
    func memory() async throws {
        try await shop.write("m", (0..<1500).map { #"k {"n":\#($0)}"# })
        #expect(try await shop.ask("SELECT CARDINALITY(ARRAY_AGG(n)) FROM m") == ["1500"])
        var options = SQLQueryOptions()
        options.memoryLimit = 150_000
        let within = "n IN (SELECT n FROM m)"
        let cases: KeyValuePairs<String, String> = [
            "SELECT COUNT(*) FROM (SELECT * FROM m)": "accepted",
            "SELECT COUNT(*) FROM m WHERE \(within)": "accepted",
            "SELECT COUNT(*) FROM m WHERE \(within) AND \(within)": "more than 150000 bytes",
            "SELECT STRING_AGG(n, ',') FROM m": "its aggregates",
        ]
        for (text, words) in cases {
            let outcome = await shop.refusal(text, options: options)
            #expect(outcome.contains(words), "\(text)")
        }
        // Each query reads the one before it twice, which would make a billion reads.
        let chain = (1...30).map {
            "a\($0) AS (SELECT x.n FROM a\($0 - 1) x JOIN a\($0 - 1) y ON x.n = y.n)"
        }
        let text =
            "WITH a0 AS (SELECT n FROM m LIMIT 1), \(chain.joined(separator: ",")) SELECT * FROM a30"
        #expect(try await shop.ask(text) == ["0"])
    }
}

extension Shop {
    /// Has the topic `visits`, and the stream `v` on it.
    static func visits() async throws -> Shop {
        let shop = try Shop()
        try await shop.write(
            "visits",
            [
                #"a {"id":1,"who":"Ann","price":10.5,"seen":"2024-01-31T08:00:00Z","doc":{"city":"Oslo","tags":["x","y"]}}"#,
                #"b {"id":2,"who":"bob","price":10,"seen":"2024-02-01T14:00:00+02:00","us":1714521600000000}"#,
                #"c {"id":3,"who":"Ann","price":-2.5,"seen":"2024-02-01T13:00:00Z","us":1714521600}"#,
                #"d {"id":4,"price":3.75}"#,
            ])
        try await shop.log.execute(
            sql: "CREATE STREAM v (id INT, who STRING, price DOUBLE, seen STRING, us BIGINT, "
                + "doc STRUCT<city STRING, tags ARRAY<STRING>>) WITH (KAFKA_TOPIC = 'visits', VALUE_FORMAT = 'JSON')"
        )
        return shop
    }
}
