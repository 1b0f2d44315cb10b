import ApusPrimitives
import Testing

@testable import ApusSQL

@Suite("SQL expressions over declared columns") struct TypingTests {
    private static func parser(_ text: String) throws -> Parser {
        Parser(try Lexer.tokens(of: text), parameters: [])
    }

    /// The type and the value, or the error. Each column is the INT 7. `INTO type` assigns the value.
    private static func outcome(_ text: String) -> String {
        let rules = Rules(.ksqlDB)
        let typer = Typer(
            rules: rules,
            lookUp: { $0.bareName == nil ? nil : TypedExpression(expression: $0, type: .int) },
            isRecordTime: { $0.bareName == Name("ROWTIME") })
        let compiler = Compiler(
            surroundings: Surroundings(rules: rules, files: PosixFileSystem()) { 0 },
            lookUp: { node in
                guard node.bareName != nil else { return nil }
                return { _ in 7 }
            }, isRecordTime: typer.isRecordTime, innerMember: InnerMember.init)
        do {
            var parser = try parser(text)
            var typed = try typer.check(parser.expression())
            if parser.take("INTO") {
                let type = try parser.type()
                typed = TypedExpression(expression: try Typer.assign(typed, to: type), type: type)
            }
            return "\(typed.typeName) \(try compiler.compile(typed.expression)([]))"
        } catch { return (error as? Failure)?.reason ?? "\(error)" }
    }

    @Test("each value conforms to its type")
    func values() {
        let cases: KeyValuePairs<String, String> = [
            "n + 3000000000": "BIGINT 3000000007", "n * 1.50": "DECIMAL(14, 2) 10.50",
            "n / -0.8": "DECIMAL(17, 6) -8.750000", "ROUND(9.96, 1)": "DECIMAL(4, 2) 10.00",
            "CAST(n AS DECIMAL(38, 2)) / CAST(2 AS DECIMAL(38, 35))": "DECIMAL(38, 6) 3.500000",
            "CASE n WHEN 7 THEN n ELSE 1e0 END": "DOUBLE 7.0",
            "COALESCE(UNIX_DATE(PARSE_DATE('?', 'yyyy')), n, 0.5)": "DECIMAL(11, 1) 7.0",
            "ARRAY[n, '8', n / 0]": "ARRAY<INT> [7,8,null]",
            "STRUCT(a := n, `b` := 'x')": #"STRUCT<`A` INT, `b` STRING> {"A":7,"b":"x"}"#,
            "CAST(STRUCT(a := ARRAY[12e6, -5e-4], b := MAP('k' := n)) AS STRING)":
                "STRING Struct{A=[1.2E7, -5.0E-4],B={k=7}}",
            "CAST(1e-1 AS DECIMAL(21, 20))": "DECIMAL(21, 20) 0.10000000000000000555",
            "TO_JSON_STRING(MAP('b' := TIME '10:30', 'a' := NULL))":
                #"STRING {"a":null,"b":"10:30"}"#,
            "SUBSTRING(BYTES 'AP+A' || BYTES 'AQ==', 2)": "BYTES /4AB",
            "LPAD(REPLACE(INITCAP('ab'), '', '.'), 8, 'xy')": "STRING xyx.A.b.",
            "ROWTIME < '1971' AND DATE '2024-05-01' > '2024' AND n IN ('7.0')": "BOOLEAN true",
            "ARRAY[EXP(1), LN(10), ROUND(GEO_DISTANCE(0, 0, 0, 90))]":
                "ARRAY<DOUBLE> [2.718281828459045,2.302585092994046,10008.0]",
            "STRUCT(b := ARRAY[2]) INTO STRUCT<a DATE, b ARRAY<DECIMAL(2, 1)>>":
                #"STRUCT<`A` DATE, `B` ARRAY<DECIMAL(2, 1)>> {"A":null,"B":[2.0]}"#,
            #"EXTRACTJSONFIELD('{"a": "}", "b": null} x', '$.b') = 'null'"#: "BOOLEAN true",
            "ARRAY[DATE '2024-01-01'] = ARRAY['2024-01-01']": "BOOLEAN true",
            "CASE ARRAY['2024-01-01'] WHEN ARRAY[DATE '2024-01-01'] THEN 1 END": "INT 1",
            "n" + String(repeating: " + 1", count: 99): "INT 106",
        ]
        for (text, expected) in cases { #expect(Self.outcome(text) == expected) }
    }

    @Test("what cannot conform fails, or is refused with its place")
    func errors() {
        let cases: KeyValuePairs<String, String> = [
            "n * 1000000000": "too large", "ABS(-2147483648)": "too large",
            "-(-2147483648)": "too large",
            "n = 'a'": "column 5: INT cannot be compared with STRING; use CAST(… AS INT)",
            "n <> NULL": "use IS NULL", "FORMAT_TIMESTAMP(n, 'y')": "use FROM_UNIXTIME",
            "STRUCT(price := 1)->prise": "did you mean PRICE?", "ARRAY[NULL]": "is not known",
            "1.25 INTO DECIMAL(3, 1)": "does not fit", "n INTO STRING": "must be STRING",
            "CAST(n AS MAP<INT, INT>)": "column 15: a MAP whose keys",
            "CAST(n AS STRUCT<a INT, A INT>)": "two members are called A",
            "CAST(n AS " + String(repeating: "ARRAY<", count: 999): "at most 32 levels",
            "F(n, (a, b) => a)": "column 6: a lambda is not supported",
            "CAST(n AS DECIMAL(38, 18)) * CAST(n AS DECIMAL(38, 18))": "cast a factor",
            "n->*": "->* is not supported",
        ]
        for (text, expected) in cases { #expect(Self.outcome(text).contains(expected)) }
    }

    @Test("a type is read back from its description")
    func descriptions() throws {
        var first = try Self.parser(
            "STRUCT<`a``b` MAP<VARCHAR(STRING), ARRAY<STRUCT<>>>, end BYTES>")
        let type = try first.type()
        var second = try Self.parser(type.description)
        #expect(try second.type() == type)
    }
}
