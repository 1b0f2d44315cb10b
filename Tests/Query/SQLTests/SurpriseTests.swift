import ApusEventsSQL
import Testing

@Suite("Warnings where a rule has changed an answer", .timeLimit(.minutes(5))) struct SurpriseTests
{
    private let shop: Shop

    init() async throws { shop = try await Shop.visits() }

    @Test("the result stays, and one warning has the count and the remedy")
    func warned() async throws {
        let cases: [(text: String, rows: String, words: String)] = [
            (
                "id FROM $v WHERE seen >= '2024-01-31 12:00:00'", "1|2|3",
                "as text, which gave another answer once"
            ),
            (
                "id FROM $v WHERE seen BETWEEN '2024-02-01T11:00Z' AND '2024-02-01T12:30Z'", "",
                "TIMESTAMP '…'"
            ),
            (
                "SUM(price / 4) FROM 'visits' WHERE id < 3", "4.625",
                "remainder once, first for the BIGINT 10"
            ),
            (
                "EXTRACT(EPOCH FROM LEFT(seen, 10) - '2024-01-01') > 0 FROM 'visits' WHERE id = 1",
                "true", "two dates give days"
            ),
            ("id / 3.0 FROM 'visits' WHERE id = 1", "0.333333", "was rounded once"),
            ("id FROM $v WHERE who NOT IN ('Ann')", "2|4", "was true once"),
            ("id FROM $v WHERE us NOT BETWEEN 0 AND 2e9", "1|2|4", "was true 2 times"),
            ("id FROM $v WHERE NOT (who = 'Ann' OR id = 2)", "4", "IS NOT NULL"),
            ("who = 'Ann' FROM $v WHERE id = 4", "false", "and not null"),
            ("CAST(us AS TIMESTAMP) IS NULL FROM 'visits' WHERE id = 2", "false", "microseconds"),
            ("id FROM 'visits' WHERE us > TIMESTAMP '2030-01-01' AND id = 2", "2", "microseconds"),
            ("FROM_UNIXTIME(us) FROM $v WHERE id = 3", "1970-01-20T20:15:21.600", "TO_TIMESTAMP"),
            ("seen::time FROM $v WHERE id = 2", "12:00:00.000", "::timestamptz"),
            ("CAST(price AS INT) FROM $v WHERE id = 4", "3", "::bigint rounds"),
            ("ROUND(price) FROM $v WHERE id = 3", "-2", "negative half"),
            ("who || '!' FROM $v WHERE id = 4", "!", "write CONCAT"),
            ("SUM(id) FROM $v WHERE id > 9", "0", "COALESCE(SUM(…), 0)"),
            (#"id FROM $v WHERE CONCAT(who, '_') LIKE 'bob\_'"#, "", "add ESCAPE"),
        ]
        for (text, rows, words) in cases {
            for source in ["'visits'", "v"] {
                let result = try await shop.log.query(
                    "SELECT " + text.replacing("$v", with: source))
                #expect(
                    result.rows.map(\.values[0].description).joined(separator: "|") == rows,
                    "\(text)")
                #expect(
                    result.warnings.contains { $0.contains(words) }, "\(text): \(result.warnings)")
            }
        }
    }

    @Test("there is none if the answer is PostgreSQL's, or the query says what it means")
    func silent() async throws {
        let texts = [
            "id FROM $v WHERE seen >= '2024-02-01'",
            "id FROM $v WHERE seen > TIMESTAMP '2024-01-31 12:00'",
            "DIV(id, 3), CAST(id AS BIGINT) / 3, ROWTIME / 7, id * 2 / 2, ROUND(id / 3.0, 2) FROM $v",
            "id / 3 FROM v", "id FROM $v WHERE who NOT IN ('Ann') AND who IS NOT NULL",
            "id FROM $v WHERE NOT (who = 'Ann') OR who IS NULL",
            "id FROM $v WHERE NOT (who = 'Ann' AND id = 1)",
            "(who = 'Ann') IS TRUE, COALESCE(who = 'Ann', FALSE), who NOT LIKE 'A%' FROM $v",
            "CAST(TRUNC(price) AS INT), price::float8::int, seen::timestamptz, CONCAT(who, '!') FROM $v",
            "COALESCE(SUM(id), 0) FROM $v WHERE id > 9",
        ]
        for text in texts {
            for source in ["'visits'", "v"] {
                let result = try await shop.log.query(
                    "SELECT " + text.replacing("$v", with: source))
                #expect(result.warnings == [], "\(text)")
            }
        }
    }
}
