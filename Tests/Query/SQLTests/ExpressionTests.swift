import ApusEventsSQL
import Testing

/// DuckDB judges the common cases. These are the edges, and the rules that it does not share.
@Suite("SQL expressions") struct ExpressionTests {
    private static let values: KeyValuePairs = [
        "1 + 2 * 3 - -4, 7 / 2, -7 % 3, 7 / 2.0, 1e0 / 0": "11,3,-1,3.500000,Infinity",
        "0.1 + 0.2 = 0.3, 1.10 * 2, -9223372036854775808": "true,2.20,-9223372036854775808",
        "NULL = NULL, NOT (NULL = 1), NULL NOT IN (1), NOT NULL, NULL OR TRUE":
            "false,true,true,null,true",
        "ROUND(-2.5), ROUND(2.5e0), ROUND(2.675e0, 2), ROUND(1250, -2), CEIL(-1.5)":
            "-2,3,2.68,1300,-1.0",
        "CAST(1.9 AS INT), CAST(' 12 ' AS BIGINT), CAST('1.255' AS DECIMAL(3, 2))": "1,12,1.26",
        "9223372036854775807 = 9223372036854775807e0, 1.10 = 1.1e0, 2 = 2e0": "false,true,true",
        "'a_c' LIKE 'a!_c' ESCAPE '!', 'é' LIKE '_', 'e\u{301}' = 'é'": "true,true,false",
        "SUBSTRING('stream', -4, 2), INSTR('a.b.c', '.', -1), MASK('Ab 1'), SPLIT('ab', '')":
            #"re,4,Xx-n,["a","b"]"#,
        "ARRAY[1, 2][-1], ARRAY[1][1 - 1], STRUCT(a := 1)->A, MAP('k' := 2)['k']": "2,null,1,2",
        #"EXTRACTJSONFIELD('{"a": [{"b": 1.50}]}', '$.a[0].b'), TO_JSON_STRING('x')"#: #"1.50,"x""#,
        "CAST('2024-02-29 10:30+02:00' AS TIMESTAMP), CAST(86400000 AS DATE), TIME '10:30'":
            "2024-02-29T08:30:00.000,1970-01-02,10:30:00.000",
        "CAST(STRUCT(a := ARRAY['1']) AS STRUCT<a ARRAY<INT>, b BYTES>)": #"{"A":[1],"B":null}"#,
        "TIMESTAMPTOSTRING(0, 'EEEE d MMM yy, h a ''at'' XX', '-05:30')":
            "Wednesday 31 Dec 69, 6 PM at -0530",
        "STRINGTOTIMESTAMP('02/01/1970 12:00:01.5 am', 'dd/MM/yyyy hh:mm:ss.S a')": "86401500",
    ]

    @Test("each gives its value in ksqlDB's dialect")
    func results() async throws {
        let shop = try Shop()
        for (text, expected) in Self.values {
            #expect(try await shop.ask(Shop.ksqlDB + "SELECT \(text)") == [expected])
        }
    }

    @Test(
        "one that fails ends the query, and in ksqlDB's dialect is null with a warning",
        arguments: [
            ("9223372036854775807 + 1", "too large"), ("1 / 0", "division by zero"),
            ("-9223372036854775808 / -1", "too large"), ("1 = '1'", "cannot be compared"),
            ("CAST(3000000000 AS INT)", "cannot be cast to INT"),
            ("UCASE(1)", "a string is expected"),
            ("PARSE_TIMESTAMP('2023-02-29', 'yyyy-MM-dd')", "does not fit the pattern"),
        ])
    func failure(text: String, reason: String) async throws {
        await #expect { try await Shop().ask("SELECT \(text)") } throws: {
            ($0 as? SQLError)?.kind == .invalidData && "\($0)".contains(reason)
        }
        let lines = try await Shop().ask(Shop.ksqlDB + "SELECT \(text)")
        #expect(lines.count == 2 && lines[0] == "null" && lines[1].contains(reason), "\(lines)")
    }

    @Test(
        "a mistake has its place and a suggestion, and what is missing is refused by name",
        arguments: [
            ("SELEC 1", "line 1, column 1: SELEC is not expected here; did you mean SELECT?"),
            (
                "SELECT a\r\nFORM t",
                "line 2, column 1: FORM is not expected here; did you mean FROM?"
            ),
            (
                "SELECT CONCTA(a) FROM t",
                "line 1, column 8: there is no function CONCTA; did you mean CONCAT?"
            ),
            ("SELECT ‘a’", "column 8: ‘ is a typographic quote"),
            ("SELECT 'a", "column 8: this ' is not closed"),
            ("SELECT a, COUNT(*) FROM t", "column 8: a may differ within a group"),
            ("SELECT a FROM t WHERE SUM(a) > 1", "SUM is allowed only in"),
            ("SELECT a FROM t--dlq WHERE a = 1", "-- begins a comment"),
            ("SELECT DISTINCT a FROM t ORDER BY b", "with DISTINCT, ORDER BY takes only"),
            (
                "SELECT b.id FROM a JOIN b ON a.id = b.id GROUP BY a.id",
                "id may differ within a group"
            ),
            ("SELECT FORMAT_TIMESTAMP(0, 'yyyy', '../zoneinfo/UTC')", "names no time zone"),
            ("CREATE STREAM s (a INT)", "query only reads"),
            (
                "SELECT * FROM t WINDOW SESSION (5 SECONDS)",
                "a SESSION window without EMIT is not supported"
            ),
            ("SELECT " + String(repeating: "ABS(", count: 5000), "at most 32 deep"),
            ("SELECT 1" + String(repeating: "+1", count: 5000), "at most 100 levels"),
        ])
    func mistake(text: String, message: String) async throws {
        let refusal = try await Shop().refusal(text)
        #expect(refusal.contains(message), "\(refusal)")
    }

    @Test("equal values have equal hashes, also where integers, decimals and doubles meet")
    func hashes() throws {
        let texts = [
            "9223372036854775807", "9223372036854775808", "1", "1.00", "1.1", "1.10",
            "1.00000000000000000001",
        ]
        let values = try texts.flatMap { text -> [SQLValue] in
            let exact = try #require(SQLDecimal(text))
            return [.decimal(exact), .double(exact.double)]
                + (Int64(text).map { [.integer($0)] } ?? [])
        }
        for left in values {
            for right in values where left == right {
                #expect(left.hashValue == right.hashValue, "\(left) and \(right)")
                #expect(values.allSatisfy { ($0 == left) == ($0 == right) })
            }
        }
    }
}
