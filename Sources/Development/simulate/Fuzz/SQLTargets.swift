internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSQL

/// Targets that run SQL. A statement or a record may be refused, but must not stop the process.
enum SQLTargets {
    static let all: [FuzzTarget] = [statements, records, scanner] + SQLDefinitionTargets.all

    private static let values = [
        #"{"a":1,"b":"x\u00e9\n","c":[1,2.5e3,null],"d":{"e":true},"t":1700000000000}"#,
        #"{"A":-9223372036854775808,"b":"","c":[],"t":"2024-02-29T10:00:00+02:00"}"#, "plain",
    ]
    private static let queries = [
        "SELECT *, a * -1 / 3 % 2 AS n, c[-1], d->e FROM t WHERE b LIKE 'x_%' OR a IN (1, 2.50) ORDER BY n DESC LIMIT 2",
        "SELECT b, SUM(a), TOPK(a, 2), HISTOGRAM(b), WINDOWEND FROM t WINDOW HOPPING (SIZE 2 DAYS, ADVANCE BY 1 DAY) "
            + "GROUP BY b HAVING COUNT(*) > 0",
        "WITH w AS (SELECT a, b, t::timestamptz - INTERVAL '1 mon 02:00' AS u FROM t) SELECT EXTRACT(WEEK FROM u), "
            + "MEDIAN(a), STRING_AGG(DISTINCT b, ',' ORDER BY b) FROM w WHERE a IN (SELECT a FROM w) GROUP BY 1",
        "SELECT REGEXP_REPLACE(b, '(x|[^a-c])+?$', '\\1', 'gi'), d->>'e', POWER(a, 0.5)::numeric FROM t OFFSET 1",
        "SELECT DISTINCT x.a, y.* FROM t x LEFT JOIN TABLE(t) y WITHIN 5 SECONDS ON x.ROWKEY = y.ROWKEY",
        "SELECT CAST(a AS DECIMAL(38, 9)) / 0.7, ROUND(a, -3), SUBSTRING(b, -2, 9), INSTR(b, 'x', -1, 2), EXPLODE(c) FROM t",
        "SELECT FORMAT_TIMESTAMP(t, 'EEE dd MMM yy hh:mm a XX', '+05:30'), PARSE_TIMESTAMP('24 1', 'yy M'), "
            + "CASE WHEN a BETWEEN 0 AND 1e9 THEN STRUCT(k := ARRAY[a]) END FROM t WHERE ROWTIME >= '1970'; DESCRIBE t",
    ]

    /// The rows of the statements on these values, in both dialects, or nil if ksqlDB's refuses one.
    private static func rows(_ text: String, _ values: [Bytes]) -> [SQLRow]? {
        let records = values.enumerated().map {
            SQLRecord(
                partition: $0 % 2, offset: Int64($0), timestamp: Int64($0), key: Bytes("k\($0)"),
                value: $1)
        }
        return try? SQLStatement.parse(text).flatMap {
            let strict = try? $0.rows(of: records, memoryLimit: 1 << 20, dialect: .postgres)
            return try $0.rows(of: records, memoryLimit: 1 << 20, dialect: .ksqlDB) + (strict ?? [])
        }
    }

    private static let statements = FuzzTarget(
        name: "sql/statements", about: "parse and run a query",
        examples: { queries.map { Bytes($0) } },
        run: { bytes throws(FuzzTarget.Broken) in
            let text = String(decoding: bytes.array, as: UTF8.self)
            let found = rows(text, values.map { Bytes($0) })
            if found == nil, queries.contains(text) {
                throw FuzzTarget.Broken(description: "an example is refused")
            }
            for row in found ?? []
            where (try? JSONValue(parsing: row.description, limits: JSONLimits(depth: 300))) == nil
            {
                throw FuzzTarget.Broken(description: "a row is not JSON")
            }
        })

    private static let scanner = FuzzTarget(
        name: "sql/scanner",
        about: "find a record's members with vector instructions, without them, and in Swift",
        examples: {
            let text = String(repeating: "é\\\" x", count: 30)
            let long = #"{"long":"\#(text)","n":[{"a":[]},-0.5],"r":0.12345678901234567}"#
            return (values + [long, #" { "a" : 1 , "b" : { } } "#]).map { Bytes($0) }
        },
        run: { bytes throws(FuzzTarget.Broken) in
            if case .wrong(let reason) = ScannerCheck.run(on: bytes, after: Bytes(values[0])) {
                throw FuzzTarget.Broken(description: reason)
            }
        })

    private static let records = FuzzTarget(
        name: "sql/records", about: "read a record's members, alone and all at once",
        examples: { values.map { Bytes($0) } },
        run: { bytes throws(FuzzTarget.Broken) in
            for query in queries { _ = rows(query, [bytes]) }
            guard let whole = rows("SELECT * FROM t", [bytes])?.first,
                !whole.columns.contains("ROWVALUE"),
                let named = rows("SELECT `a`, `b`, `c`, `d` FROM t", [bytes])?.first
            else { return }
            for (name, value) in zip(named.columns, named.values) {
                let other = whole.columns.firstIndex(of: name).map { whole.values[$0] } ?? .null
                if value != other {
                    throw FuzzTarget.Broken(
                        description: "\(name) is \(value) alone, and \(other) in *")
                }
            }
        })
}
