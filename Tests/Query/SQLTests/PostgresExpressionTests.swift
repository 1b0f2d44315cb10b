import ApusEventsSQL
import Testing

@Suite("PostgreSQL's operators and functions", .timeLimit(.minutes(5)))
struct PostgresExpressionTests {
    private let shop: Shop

    init() async throws { shop = try await Shop.visits() }

    /// Runs a query on the topic and on its stream. Each outcome has the rows, and then the warnings.
    private func outcomes(_ text: String) async -> [String] {
        var outcomes: [String] = []
        for source in ["'visits'", "v"] {
            do {
                let lines = try await shop.ask(text.replacing("$v", with: source))
                outcomes.append(lines.joined(separator: "|"))
            } catch {
                outcomes.append("\(error)")
            }
        }
        return outcomes
    }

    @Test("constants give what PostgreSQL 15 gives")
    func constants() async {
        let cases: KeyValuePairs = [
            #"to_char(timestamptz '2024-03-03 14:05:06.789', 'Dy DY Day|Mon MONTH|YYYY-MM-DD"T"HH24:MI:SS.MS FMHH12 am FMDDth IYYY-IW Q D ID DDD OF')"#:
                "Sun SUN Sunday   |Mar MARCH    |2024-03-03T14:05:06.789 2 pm 3rd 2024-09 1 1 7 063 +00",
            #"to_char(interval '1 day 26:03:04', 'DD HH24:MI:SS')"#:
                "01 26:03:04",
            #"to_char(1234.5, 'FM999,990.00'), to_char(-12.345, '9,999.99'), to_char(0.5, '99.9'), to_char(7, '000'), to_char(0, '999')"#:
                "1,234.50,   -12.35,   .5, 007,   0",
            #"to_char(1.5, 'FM9.99'), to_char(0, 'FM9.99'), to_char(12, 'FM99.9'), to_char(0, '9.99'), to_char(12345, '9,999.9'), to_char(0.5, 'FM9.99')"#:
                "1.5,0.,12.,  .00, #,###.#,.5",
            #"to_char(12.5, '$999.99'), to_char(-12.5, 'FM$999.00'), to_char(5, 'S99'), to_char(45.67, '990.0%'), to_char(5, '0,000')"#:
                "$  12.50,$-12.50, +5,  45.7%, 0,005",
            #"('2024-07-01T12:00:00Z'::timestamptz AT TIME ZONE 'America/New_York')::text, (timestamp '2024-11-03 01:30' AT TIME ZONE 'America/New_York' AT TIME ZONE 'UTC')::text"#:
                "2024-07-01 08:00:00,2024-11-03 06:30:00",
            #"(timestamp '2024-03-10 02:30' AT TIME ZONE 'America/New_York' AT TIME ZONE 'utc')::text, (timestamptz '2024-07-01 12:00' AT TIME ZONE '+02:00')::text, (timestamptz '2024-07-01 12:00' AT TIME ZONE 'CET')::text"#:
                "2024-03-10 07:30:00,2024-07-01 10:00:00,2024-07-01 13:00:00",
            #"to_char(date_trunc('day', timestamptz '2024-07-01 02:00', 'America/New_York'), 'MM-DD HH24')"#:
                "06-30 04",
            #"age(date '2027-01-01', date '2024-02-29'), age(timestamp '2024-01-31 10:00', timestamp '2024-03-01 09:00')"#:
                "2 years 10 mons 1 day,-1 mons -23:00:00",
            #"to_date('5 Mar 2024', 'DD Mon YYYY'), to_date('20240305', 'YYYYMMDD'), to_char(to_timestamp('03/05/24 12:07 AM', 'MM/DD/YY HH12:MI AM'), 'YYYY-MM-DD HH24:MI')"#:
                "2024-03-05,2024-03-05,2024-03-05 00:07",
            #"make_date(2024, 2, 29), make_interval(days => 3, mins => 5), make_interval(1, 2), date '2025-01-31' - '2025-01-01'"#:
                "2024-02-29,3 days 00:05:00,1 year 2 mons,30",
            #"1 = ANY (ARRAY[1, 2]), 3 > ALL (ARRAY[1, 2]), 3 <> ALL (ARRAY[1, NULL]), 'b' = SOME ('{a,"b"}'), 2 = ANY ('{1,2}'::int[])"#:
                "true,true,null,true,true",
            #"'Ab' ILIKE ANY (ARRAY['x%', 'a%']), 'ab' NOT LIKE ALL (ARRAY['x%', 'a%']), 'ab' NOT LIKE ANY (ARRAY['x%', 'a%'])"#:
                "true,false,true",
            #"'{"a":1}'::jsonb ? 'a', '["a"]'::jsonb ?| ARRAY['b', 'a'], '["a"]'::jsonb ?& ARRAY['b', 'a'], ARRAY[1, 2] && ARRAY[2], ARRAY[1] <@ ARRAY[1, 2]"#:
                "true,true,false,true,true",
            #"'[{"a":1,"b":[1,2]}]'::jsonb @> '[{"b":[2]}]', '["a"]'::jsonb @> '"a"', '{"a":[1]}'::jsonb @> '{"a":1}', ARRAY['a', 'b'] @> '{a}'"#:
                "true,true,false,true",
            #"'{"a":[{"b":"x"}]}'::jsonb #>> '{a,0,b}', jsonb_extract_path_text('{"1":"y"}'::jsonb, '1'), '{"m":"card"}'::jsonb->'m' = '"card"'"#:
                "x,y,true",
            #"jsonb_array_length('[1,2]'::jsonb), jsonb_typeof('{"a":null}'::jsonb->'a'), jsonb_typeof('{"a":"1"}'::jsonb->'a'), jsonb_typeof('{}'::jsonb->'a')"#:
                "2,null,string,null",
            #"jsonb_build_object('id', 1, 'a', 'x')->>'a', jsonb_build_array(1, 2)->>1, (2 * 3 ^ 2)::int, (-2 ^ 2)::int"#:
                "x,2,18,4",
            #"array_length(ARRAY[1], 1), array_position(ARRAY['a', 'b'], 'b'), array_position(ARRAY[1], 5), width_bucket(0.3, 0, 1, 10), width_bucket(-1, 0, 9, 3), width_bucket(9, 0, 9, 3)"#:
                "1,2,null,4,0,4",
            #"trim(BOTH 'x' FROM 'xax'), trim(LEADING FROM ' a'), trim(TRAILING '0' FROM '100'), repeat('ab', 2), translate('abc', 'ab', 'x'), length(E'a\n\'\u00e9'), cardinality(string_to_array('abc', NULL))"#:
                "a,a,1,abab,xc,4,3",
            #"2 BETWEEN SYMMETRIC 3 AND 1, 'abc' SIMILAR TO '(a|x)_%', 'a.c' NOT SIMILAR TO 'a.', (1, 2) < (1, 3), (1, 'a') IN ((2, 'a'), (1, 'a')), (id ISNULL), 1 || 'x'"#:
                "true,true,true,true,true,false,1x",
            #"'a_' SIMILAR TO '[[:alpha:]_]+', 'a.' SIMILAR TO '[[:alpha:]_]+', '_x' SIMILAR TO '[]_]_', 'a]' SIMILAR TO '[^]%]]'"#:
                "true,false,true,true",
            #"':x' SIMILAR TO '[\[:]_'"#: "true",
            #"to_char(date '2024-03-05', 'YYYYMM01')"#: "20240301",
        ]
        for (text, expected) in cases {
            for outcome in await outcomes("SELECT \(text) FROM $v WHERE id = 1") {
                #expect(outcome == expected, "\(text)")
            }
        }
    }

    @Test("they read members, declared columns and subqueries")
    func columns() async {
        let cases: KeyValuePairs = [
            #"id FROM $v WHERE doc @> '{"tags":["y"]}' AND doc ? 'city' AND doc->'tags' ? 'x'"#:
                "1",
            #"doc #>> '{tags,1}' FROM $v WHERE doc->'city' = '"Oslo"'"#: "y",
            "EXTRACT(HOUR FROM seen AT TIME ZONE 'Asia/Tokyo') FROM $v WHERE id = 2": "21",
            "id FROM $v WHERE id = ANY (SELECT id + 3 FROM $v)": "4",
            "id FROM $v WHERE id <> ALL (SELECT id + 1 FROM $v)": "1",
            "id FROM $v WHERE price >= ALL (SELECT price FROM $v)": "1",
            "id FROM $v WHERE id = 1 AND id > ALL (SELECT id FROM $v WHERE id > 9)": "1",
            "id FROM $v WHERE (who, id) IN (SELECT who, MAX(id) FROM $v WHERE id < 4 GROUP BY who) ORDER BY id":
                "2|3",
            "COUNT(DISTINCT (who, id > 0)) FROM $v": "3",
            "ROUND(CORR(id, id * -2), 6), REGR_SLOPE(id * 2, id), COVAR_POP(id, id) FROM $v":
                "-1.0,2.0,1.25",
            "JSONB_OBJECT_AGG(who, id ORDER BY id) FROM $v WHERE id < 4": #"{"Ann":3,"bob":2}"#,
            "JSONB_AGG(JSONB_BUILD_OBJECT('id', id) ORDER BY id DESC) FROM $v WHERE id < 3":
                #"[{"id":2},{"id":1}]"#,
            "id FROM $v WHERE who ISNULL": "4",
            "TO_CHAR(seen::timestamptz, 'DDMMYYYY') FROM $v WHERE id = 1": "31012024",
            "ROUND(AVG(id / 3.0), 1) > 0 FROM $v": "true",
            "id FROM $v ORDER BY who DESC NULLS LAST LIMIT 1": "2",
        ]
        for (text, expected) in cases {
            for outcome in await outcomes("SELECT \(text)") {
                #expect(outcome == expected, "\(text)")
            }
        }
    }

    @Test("a question mark is still a parameter, and the new words are still names")
    func compatibility() async throws {
        #expect(try await shop.ask("SELECT ?||'b', ARRAY['k'] ? ?", ["a", "k"]) == ["ab,true"])
        let names = "SELECT 1 AS symmetric, ' a ' AS both, 2 AS any"
        let uses = "SELECT 1 BETWEEN symmetric AND any, TRIM(both) similar FROM (\(names))"
        #expect(try await shop.ask(uses) == ["true,a"])
        #expect(try await shop.ask("SELECT 1 AS isnull").first == "1")
    }

    @Test("a part that is declared as a string is not compared as a number")
    func declaredParts() async throws {
        let part = "STRUCT(s := '1.10')->'s'"
        let query = "SELECT \(part) = '1.1', \(part) IN ('1.10', '2') FROM v WHERE id = 1"
        #expect(try await shop.ask(query) == ["false,true"])
    }

    @Test("a short statement cannot make a huge tree")
    func repetition() async {
        func list(_ item: String, _ count: Int) -> String {
            Array(repeating: item, count: count).joined(separator: ",")
        }
        let rows = "(ARRAY[\(list("1", 300))], 1) IN (\(list("(NULL, 1)", 300)))"
        let cases: KeyValuePairs = [
            "'[\(list("1", 5000))]'::jsonb IN (\(list("1", 2000)))": "too large",
            list(rows, 5): "too large",
            "NOW()" + String(repeating: " AT TIME ZONE 'UTC'", count: 11): "at most 10 zones",
        ]
        for (text, words) in cases {
            for outcome in await outcomes("SELECT \(text) FROM $v") {
                #expect(outcome.contains(words))
            }
        }
    }

    @Test("a declaration takes PostgreSQL's names of types")
    func declarations() async throws {
        try await shop.log.execute(
            sql:
                "CREATE STREAM w (id SMALLINT, who VARCHAR(9), price NUMERIC(5, 2), doc JSONB, tags TEXT[]) "
                + "WITH (KAFKA_TOPIC = 'visits', VALUE_FORMAT = 'JSON')")
        let rows = try await shop.ask("SELECT id || who, price FROM w WHERE doc->'tags' ? 'x'")
        #expect(rows == ["1Ann,10.50"])
    }

    @Test("where ksqlDB differs, the result is PostgreSQL's, and what is missing is named")
    func differences() async {
        let cases: KeyValuePairs = [
            "ROUND(AVG(price)) / 7 FROM $v": "0.7142857142857143",
            "id FROM $v ORDER BY who DESC LIMIT 1": "4",
            "SUBSTRING(who, 0, 3) FROM $v": "An|bo|An|null",
            "INITCAP(CONCAT('o''', who)) FROM $v": "O'Ann|O'Bob|O'Ann|O'",
            "who ISNULL FROM $v": "write IS NULL",
            "ROUND(price * 0.57, 2) FROM $v WHERE id = 1": "5.99",
            "price::float8 / 0 FROM $v": "division by zero",
            "FORMAT_TIMESTAMP(seen::timestamptz, 'yyyy-MM-DD') FROM $v": "day of the year",
            "TO_CHAR(NOW(), 'YYYY J') FROM $v": "not supported from 'J' on",
            "id & 1 FROM $v": "the operator & is not supported",
        ]
        for (text, words) in cases {
            for outcome in await outcomes("SELECT \(text)") {
                #expect(
                    outcome.hasPrefix("line 1") ? outcome.contains(words) : outcome == words,
                    "\(text)")
            }
        }
        let onTopics: KeyValuePairs = [
            "price::int FROM $v": "11|10|-3|4", "MAX(seen) FROM $v": "2024-02-01T13:00:00Z",
            "doc->tags || ARRAY['z'] FROM $v WHERE id = 1": #"["x","y","z"]"#,
            "id FROM $v WHERE seen::date = '2024-01-31'": "1",
            "LEFT(seen, 10) + 1 FROM $v WHERE id = 1": "2024-02-01",
        ]
        for (text, rows) in onTopics {
            #expect(await outcomes("SELECT \(text)")[0] == rows, "\(text)")
        }
    }
}
