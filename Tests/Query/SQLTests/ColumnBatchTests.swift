import ApusCatalogs
import ApusEventsSQL
import ApusPrimitives
import Testing

@testable import ApusSQL

/// Repeatable choices.
struct Dice {
    var seed: UInt64

    mutating func below(_ count: Int) -> Int {
        seed = seed &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
        return Int((seed ^ seed >> 33) % UInt64(count))
    }

    mutating func pick<Choice>(_ choices: [Choice]) -> Choice { choices[below(choices.count)] }
}

/// Gives the same records for each topic, in blocks of a size.
private struct ListedTopics: SQLTopics {
    let records: [SQLRecord]
    let blockSize: Int
    var failsAtEnd = false

    func names() -> [String]? { nil }

    nonisolated(nonsending) func read(_ scan: SQLScan, _ take: Take) async throws {
        for start in stride(from: 0, to: records.count, by: blockSize) {
            guard try await take(Array(records[start...].prefix(blockSize))) else { return }
        }
        if failsAtEnd { throw SQLError("the source fails", at: TextPlace()) }
    }
}

@Suite("Batches of columns")
struct ColumnBatchTests {
    private static let odd = [
        "null", "true", "1.0", "-0.0", "1e2", "9223372036854775807", "-9223372036854775808",
        "99999999999999999999",
        "9007199254740993", "2147483648", "1e999", "NaN", #""7""#, #""a\u0062""#, #""\q""#, #""é""#,
        #""""#, "[1]",
        #"{"x":1,"X":2}"#, #"{"x":"\n"}"#, #"{"y":1}"#, #""2024-03-01T08:00:00Z""#,
        #""2024-03-01 12:00""#,
    ]

    private static let times = [
        #""2024-03-01T08:00:00Z""#, #""2024-03-01 10:00+02""#, #""2024-03-01T08:00:00.0004Z""#,
        #""2024-02-29""#, #""1969-12-31 23:59:59.5""#,
    ]

    /// Mostly regular records, among which are other spellings and broken ones. In ksqlDB's dialect, where they fail no
    /// query, there are values of other types too.
    private static func records(_ count: Int, _ dialect: SQLDialect, _ dice: inout Dice)
        -> [SQLRecord]
    {
        let odd = dialect == .ksqlDB ? odd : ["null"]
        let times =
            dialect == .ksqlDB
            ? ["1709280000000", "1709280000000", "-500"] + times.prefix(1) : times
        return (0..<count).map { offset in
            var members: [String] = []
            for (name, usual) in [
                ("i", "\(dice.below(9) - 2)"), ("d", "\(dice.below(5)).\(dice.pick([0, 1, 5]))"),
                ("s", dice.pick([#""ab""#, #""b""#, #""a long text of words""#, #""Éa""#])),
                ("w", dice.pick(times)),
                ("b", dice.pick(["true", "false"])),
                ("o", #"{"x":\#(dice.below(3))}"#),
            ] {
                for _ in 0..<(dice.below(12) > 0 ? 1 : dice.pick([0, 0, 2])) {
                    let spelt = dice.below(15) == 0 ? name.uppercased() : name
                    members.append(#""\#(spelt)":\#(dice.below(8) == 0 ? dice.pick(odd) : usual)"#)
                }
            }
            let text = "{\(members.joined(separator: dice.pick([",", ", "])))}"
            let value =
                dice.below(20) > 0 || dialect == .postgres
                ? text : dice.pick([nil, "", "null", "7", String(text.dropLast())])
            let key = dice.pick(
                [nil, "key1", "üab", "\0\0\0\u{1}"] + (dialect == .ksqlDB ? ["k"] : []))
            return SQLRecord(
                partition: offset % 3, offset: Int64(offset), timestamp: Int64(dice.below(5000)),
                key: key.map { Bytes($0) }, value: value.map { Bytes($0) })
        }
    }

    private static func number(_ dice: inout Dice, depth: Int = 2) -> String {
        switch dice.below(depth == 0 ? 2 : 6) {
        case 0: dice.pick(["2", "-1", "0", "2.5", "0.1", "1e0", "2147483647"])
        case 2:
            "(\(number(&dice, depth: depth - 1)) \(dice.pick(["+", "-", "*", "/", "%"])) \(number(&dice, depth: 0)))"
        case 3: "COALESCE(\(number(&dice, depth: 0)), \(number(&dice, depth: depth - 1)))"
        case 4:
            "CASE WHEN \(condition(&dice, depth: 0)) THEN \(number(&dice, depth: depth - 1)) ELSE i END"
        default:
            dice.pick([
                "i", "i", "i", "d", "d", "o->x", "ROWOFFSET", "ROWTIME", "ABS(i)", "LENGTH(s)",
            ])
        }
    }

    private static func condition(_ dice: inout Dice, depth: Int = 2) -> String {
        let sign = dice.pick(["=", "<>", "<", "<=", ">", ">="])
        let not = dice.pick(["", "", "NOT "])
        return switch dice.below(depth == 0 ? 7 : 11) {
        case 0: "s \(sign) \(dice.pick(["'ab'", "'b'", "'é'", "'2024-03-01 10:00:00'"]))"
        case 1: "\(dice.pick(["i", "s", "o", "o->x"])) IS \(not)NULL"
        case 2:
            dice.pick([
                "b", "b = TRUE", "s \(not)LIKE 'a%'", "s LIKE '_'", #"s LIKE '\b'"#, "(i > 1) = b",
                "(d < 2) IS FALSE", "LOWER(s) = 'éa'", "s ILIKE '%A'", "s ~ '^a.*s$|^b'",
                "s !~* '(T|x)+ O|É'", "s ~ 'b*$'", "o->>'x' = '1'",
                "w \(sign) '2024-03-01 08:00'",
                "w::timestamptz \(sign) TIMESTAMP '2024-03-01 08:00'",
            ])
        case 3:
            dice.pick([
                "i \(not)IN (1, 2.0, 6)", "s \(not)IN ('b', 'x')", "d \(not)BETWEEN 1 AND 2.5",
            ])
        case 4...6: "\(number(&dice, depth: depth)) \(sign) \(number(&dice, depth: 0))"
        case 7: "NOT (\(condition(&dice, depth: depth - 1)))"
        default:
            "(\(condition(&dice, depth: depth - 1)) \(dice.pick(["AND", "OR"])) \(condition(&dice, depth: depth - 1)))"
        }
    }

    private static func query(on source: String, key: String, _ dice: inout Dice) -> String {
        let rest = "FROM \(source)" + (dice.below(4) == 0 ? "" : " WHERE \(condition(&dice))")
        let group = dice.pick([
            "s", "i", "d", "b", "s, i", "o->x", "o", key, "i % 2", "i > 2",
            "COALESCE(i IN (1, 3), FALSE)", "w", "UPPER(s)", "DATE_TRUNC('month', w::timestamptz)",
        ])
        let aggregate = dice.pick([
            "SUM", "AVG", "MIN", "MAX", "COUNT", "COUNT_DISTINCT", "LATEST_BY_OFFSET", "MEDIAN",
        ])
        let calls =
            "COUNT(*) FILTER (WHERE \(condition(&dice, depth: 1))), \(aggregate)(\(number(&dice))), MAX(s)"
        return switch dice.below(8) {
        case 0: "SELECT * \(rest)"
        case 1: "SELECT \(key), s, \(number(&dice)) AS n \(rest)"
        case 2: "SELECT ROWOFFSET, o \(rest) ORDER BY \(number(&dice)) + 0, 1 LIMIT 9"
        case 3: "SELECT \(calls) \(rest)"
        default: "SELECT \(group), \(calls) \(rest) GROUP BY \(group)"
        }
    }

    /// The rows with their types, and the warnings; or the error.
    private func answer(
        _ text: String, _ records: [SQLRecord], catalog: SQLCatalog? = nil, blockSize: Int = 50,
        failsAtEnd: Bool = false, dialect: SQLDialect = .ksqlDB, threads: Int?
    ) async -> [String] {
        var session = SQLSession(
            ListedTopics(records: records, blockSize: blockSize, failsAtEnd: failsAtEnd),
            clock: PosixClock(),
            files: PosixFileSystem(),
            memory: (64 << 20, "the limit")
        ) { false }
        session.catalog = catalog ?? session.catalog
        session.settings.dialect = dialect
        session.usesColumns = threads != nil
        session.threads = threads ?? 1
        var lines: [String] = []
        do {
            try await session.run(SQLStatement.parse(text)[0]) { output in
                if case .rows(let rows) = output {
                    lines += rows.map { "\($0) \($0.values.map(\.typeName))" }
                }
                if case .warning(let sentence) = output { lines.append(sentence) }
            }
        } catch { lines.append("refused: \(error)") }
        return lines
    }

    private func compare(on source: String, key: String, catalog: SQLCatalog?, seed: UInt64) async {
        for dialect in SQLDialect.allCases {
            var dice = Dice(seed: seed)
            let records = Self.records(160, dialect, &dice)
            var answered = 0
            for _ in 0..<50 {
                let text = Self.query(on: source, key: key, &dice)
                let rows = await answer(
                    text, records, catalog: catalog, dialect: dialect, threads: nil)
                let columns = await answer(
                    text, records, catalog: catalog, dialect: dialect, threads: dice.pick([1, 3]))
                #expect(columns == rows, "\(dialect): \(text)")
                if rows.first?.hasPrefix("{") == true { answered += 1 }
            }
            #expect(answered > (dialect == .ksqlDB ? 33 : 25))
        }
    }

    @Test(
        "on a topic, they give the rows and the warnings of the row evaluator",
        arguments: 1...4 as ClosedRange<UInt64>)
    func topic(seed: UInt64) async {
        await compare(on: "t", key: "ROWKEY", catalog: nil, seed: seed)
    }

    @Test(
        "on a stream, they give the rows and the warnings of the row evaluator",
        arguments: [("STRING", "d DOUBLE, w STRING"), ("INT", "d DECIMAL(3, 2), w TIMESTAMP")])
    func stream(keyType: String, columns: String) async throws {
        let shop = try Shop()
        try await shop.log.execute(
            sql:
                "CREATE STREAM t (k \(keyType) KEY, i INT, \(columns), s STRING, b BOOLEAN, o STRUCT<x BIGINT>) "
                + "WITH (KAFKA_TOPIC = 't', VALUE_FORMAT = 'JSON', PARTITIONS = 1)")
        await compare(
            on: "t", key: "k",
            catalog: try await CatalogLog(.log(shop.log), SQLQueryOptions()).catalog(),
            seed: UInt64(keyType.count))
    }

    @Test("a join, a limit and blocks larger than a batch give the same rows too")
    func large() async {
        var dice = Dice(seed: 9)
        let records = Self.records(CellColumn.capacity + 300, .ksqlDB, &dice)
        for text in [
            "SELECT a.s, COUNT(*), SUM(b.i) FROM t a JOIN t b ON a.ROWOFFSET = b.ROWOFFSET + 1 WHERE a.i > 0 GROUP BY a.s",
            "SELECT ROWOFFSET FROM t WHERE i = 3 LIMIT 200",
            "SELECT ROWOFFSET / 1, COUNT(*) FROM t GROUP BY 1",
        ] {
            let rows = await answer(text, records, blockSize: 9999, threads: nil)
            #expect(await answer(text, records, blockSize: 9999, threads: 2) == rows, "\(text)")
            #expect(rows.first?.hasPrefix("{") == true)
        }
    }

    @Test("the records before an error of the source count, and a member of rejected rows does not")
    func whatCounts() async {
        let records = (0..<200).map {
            let value = Bytes(#"{"id":\#($0),"a":{"\#($0 < 100 ? "x" : "y")":1}}"#)
            return SQLRecord(partition: 0, offset: Int64($0), timestamp: 0, key: nil, value: value)
        }
        let last = await answer(
            "SELECT id FROM t WHERE id = 199 LIMIT 1", records, failsAtEnd: true, threads: 3)
        #expect(last == [#"{"id":199} ["BIGINT"]"#])
        let all = await answer("SELECT id FROM t", records, failsAtEnd: true, threads: 3)
        #expect(all.count == 201 && all[200].contains("the source fails"))
        let unknown = await answer("SELECT MAX(a->y) FROM t WHERE id < 100", records, threads: 1)
        #expect(unknown.last?.contains("no struct that it was asked of has y") == true)
    }

    @Test(
        "regular records never reach the row evaluator",
        arguments: [
            "SELECT s, COUNT(*), SUM(i * 2), AVG(d * 1.19) FROM t WHERE d > 0.5 AND s LIKE 'a%' GROUP BY s",
            "SELECT ROWKEY, o.x, MAX(i) FROM t WHERE i IN (1, 2) OR ROWTIME > '2024-01-01' GROUP BY ROWKEY, o.x",
        ])
    func regular(text: String) throws {
        let value = Bytes(#"{"i": 1, "D": 2.25, "s": "a\"é", "o": {"x": true}, "other": ["\n"]}"#)
        let records = [
            SQLRecord(partition: 0, offset: 0, timestamp: 0, key: Bytes("k"), value: value)
        ]
        guard case .select(let select) = try SQLStatement.parse(text)[0].kind else {
            throw CancellationError()
        }
        let plan = try Planner.plan(
            select,
            Surroundings(rules: Rules(.postgres, readsTopics: true), files: PosixFileSystem()) { 0 }
        )
        let batch = ColumnBatch(try #require(ColumnProgram(plan, source: 0)))
        batch.fill(records.indices, of: records)
        #expect(batch.selected.map(\.need) == [.grouping])
    }
}
