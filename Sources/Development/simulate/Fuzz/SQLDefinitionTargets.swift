internal import ApusPrimitives
internal import ApusSQL

/// Targets for streams, tables and persistent queries, without their jobs.
enum SQLDefinitionTargets {
    static let all: [FuzzTarget] = [definitions, records]

    private static let world = World.posix(log: StandardErrorLog(minimum: .error))
    private static let declarations = """
        CREATE STREAM j (k STRING KEY, a INT, d DECIMAL(6, 2), s STRUCT<l ARRAY<DOUBLE>, m MAP<STRING, BYTES>>, t TIMESTAMP)
          WITH (KAFKA_TOPIC = 'j', VALUE_FORMAT = 'JSON');
        CREATE TABLE c (k STRING PRIMARY KEY, b STRING, d DECIMAL(6, 2), t DATE) WITH (KAFKA_TOPIC = 'c', FORMAT = 'DELIMITED');
        """
    private static let scripts = [
        "CREATE STREAM x AS SELECT a, d / 3, EXPLODE(s->l), CAST(s->l AS STRING), s, t FROM j WHERE a IN (1, 2.0) PARTITION BY a",
        "CREATE TABLE x AS SELECT a, SUM(d), TOPK(t, 2), COUNT_DISTINCT(k) FROM j WINDOW SESSION (1 HOUR) GROUP BY a EMIT FINAL",
        "CREATE TABLE x AS SELECT *, LPAD(b, 9, 'x') FROM c; INSERT INTO c VALUES ('k', 'b', 1.5, '2024-02-29')",
        "CREATE STREAM x (h BYTES HEADER('h'), t STRING) WITH (KAFKA_TOPIC = 'x', FORMAT = 'KAFKA', TIMESTAMP = 't', "
            + "TIMESTAMP_FORMAT = 'yy'); CREATE STREAM y AS SELECT * FROM j LEFT JOIN c ON j.k = c.k; DROP STREAM y",
    ]
    private static let values = [
        #"{"a":1,"D":"12.5","s":{"l":[1e3,null],"m":{"x":"AQI="}},"t":1700000000000}"#,
        #""a,""b",-0.25,19000"#,
    ]

    /// The plans of a script's queries; nil if it is refused. What is accepted has to come back from the catalog.
    private static func plans(_ script: String) throws(FuzzTarget.Broken) -> [StreamPlan]? {
        var catalog = SQLCatalog(named: "fuzz")
        do {
            for statement in try SQLStatement.parse(declarations + script) {
                try catalog.replay(Decider(statement, catalog, world).decide().entry?.stored)
            }
        } catch { return nil }
        do { return try catalog.queries.map { try StreamPlan($0, in: world) } } catch {
            throw FuzzTarget.Broken(description: "a stored query has no plan: \(error)")
        }
    }

    private static func run(_ plan: StreamPlan, on value: Bytes) throws {
        func write(_ result: StreamResult) throws {
            _ = try plan.sink?.key(of: result.columns, SourceCoder.Encoders())
            if !result.isDeletion {
                _ = try plan.sink?.value(of: result.columns, SourceCoder.Encoders())
            }
        }
        var row: [SQLValue] = []
        let has = try plan.sources[0].read(
            SQLRecord(partition: 0, offset: 0, timestamp: 0, key: Bytes("k"), value: value), nil,
            into: &row)
        for join in plan.joins.indices {
            row = try plan.row(joining: PackedValues.pack(row), nil, in: join)
        }
        guard plan.isGrouped else {
            return try plan.results(
                of: row, hasKey: has.hasKey, hasValue: has.hasValue, setAside: { throw $0 }, write)
        }
        guard let (key, arguments) = try plan.grouped(row) else { return }
        var state = try plan.state(nil)
        try plan.add(arguments, at: 0, to: &state) { _ in true }
        plan.merge(try plan.state(state.stored), into: &state)
        try plan.result(of: &state, key: key, window: 0...0).map(write)
    }

    private static let definitions = FuzzTarget(
        name: "sql/definitions", about: "store definitions, and run their queries on records",
        examples: { scripts.map { Bytes($0) } },
        run: { bytes throws(FuzzTarget.Broken) in
            let script = String(decoding: bytes.array, as: UTF8.self)
            let plans = try plans(script)
            if plans == nil, scripts.contains(script) {
                throw FuzzTarget.Broken(description: "an example is refused")
            }
            for plan in plans ?? [] { for value in values { try? run(plan, on: Bytes(value)) } }
        })

    private static let records = FuzzTarget(
        name: "sql/declared", about: "read a record by declared columns, or as a query's state",
        examples: {
            values.map { Bytes($0) } + [PackedValues.pack([1, "a", .array([2.5, .null])])]
        },
        run: { bytes throws(FuzzTarget.Broken) in
            _ = try? PackedValues.unpack(bytes)
            for script in scripts.dropLast() {
                for plan in try plans(script) ?? [] {
                    try? run(plan, on: bytes)
                    _ = try? plan.state(bytes)
                }
            }
        })
}
