import ApusHTTP
import ApusJSONText
import ApusPrimitives
import ApusSQL
import ApusSchemaClient
import ApusSchemaSQL
import ApusSchemas
import Foundation
import Testing

/// A store with the topic `t`, and a registry. Each statement runs as if in a new process.
private struct Site {
    let mock: MockRegistry
    let log: EventLog
    let type: SchemaType

    init(_ type: SchemaType = .avro) async throws {
        mock = try MockRegistry()
        log = try LogStore.inMemory().log
        self.type = type
        try await log.execute(
            sql: "CREATE STREAM plain (n INT) WITH (KAFKA_TOPIC = 't', VALUE_FORMAT = 'JSON', "
                + "PARTITIONS = 1)")
    }

    func options() throws -> SQLQueryOptions {
        var options = SQLQueryOptions()
        options.registry = try mock.client()
        return options
    }

    /// Registers the next version, and appends records of it.
    func evolve(_ schema: String, _ values: String...) async throws {
        let prefix = type == .protobuf ? "syntax = 'proto3'; " : ""
        let records = try values.map(mock.add(prefix + schema, type, to: "t-value"))
        try await log.append { output in
            for bytes in records { output.append(NewRecord(RecordBytes(bytes)), to: "t") }
        }
    }

    /// Declares the stream `s`, and returns the warnings.
    @discardableResult func declare(_ columns: String = "") async throws -> [String] {
        try await run(
            "CREATE OR REPLACE STREAM s \(columns) "
                + "WITH (KAFKA_TOPIC = 't', VALUE_FORMAT = '\(type.rawValue)')")
    }

    /// The rows with single quotes, and then the warnings.
    @discardableResult func run(_ text: String) async throws -> [String] {
        let result = try await log.execute(sql: text, options: options())
        return result.rows.map {
            $0.values.map(\.json).joined(separator: " ").replacing("\"", with: "'")
        }
            + result.warnings
    }

    func rows() async throws -> [String] { try await run("SELECT * FROM s") }
}

private let firstBill = record("Bill", "amount 'int'")
private let secondBill = record(
    "Bill", "cents 'int','aliases':['amount']", "unit 'string','default':'EUR'")

@Suite("Declared streams over schemas that change") struct EvolutionTests {
    @Test(
        "older records are read by the aliases and defaults of the schema at the declaration",
        arguments: ["", "(cents INT, unit STRING)", "(amount BIGINT, `unit` STRING)"])
    func olderRecords(columns: String) async throws {
        let site = try await Site()
        try await site.evolve(firstBill, "{'amount':5}")
        try await site.evolve(secondBill, "{'cents':7,'unit':'USD'}")
        #expect(try await site.declare(columns) == [])
        // A later version changes nothing for the records that are there.
        try await site.evolve(record("Bill", "unit 'string','default':'CHF'"))
        #expect(try await site.rows() == ["5 'EUR'", "7 'USD'"])
    }

    @Test("a running sum goes on after a rename, and INSERT finds the renamed field")
    func laterRename() async throws {
        let site = try await Site()
        try await site.evolve(firstBill, "{'amount':5}")
        try await site.declare()
        try await site.run(
            "SET 'auto.offset.reset' = 'earliest'; CREATE TABLE total WITH (FORMAT = 'JSON') AS "
                + "SELECT 1 AS k, SUM(amount) AS n FROM s GROUP BY 1")
        try await site.log.run(options: site.options(), until: .end)
        try await site.evolve(secondBill, "{'cents':7,'unit':'USD'}")
        #expect(await failure { try await site.run("INSERT INTO s VALUES (100)") } == "no error")
        try await site.log.run(options: site.options(), until: .end)
        #expect(try await site.run("SELECT n FROM total") == ["112"])
    }

    @Test("INSERT goes on after its columns' fields were promoted")
    func promotedInsert() async throws {
        let site = try await Site()
        try await site.evolve(record("R", "n 'int'", "t 'string'", "b 'bytes'"))
        try await site.declare("(n INT, t STRING, b BYTES)")
        try await site.evolve(record("R", "n 'double'", "t 'bytes'", "b 'string'"))
        try await site.run("INSERT INTO s VALUES (1, 'ab', CAST('YWI=' AS BYTES))")
        try await site.run("DROP STREAM s")
        try await site.declare()
        #expect(try await site.rows() == ["1.0 'YWI=' 'ab'"])
    }

    @Test("a table's key is resolved too, so a newer record replaces the row of an older one")
    func renamedKey() async throws {
        let site = try await Site()
        let keys = [
            try site.mock.add(record("K", "a 'int'"), to: "t-key")("{'a':1}"),
            try site.mock.add(record("K", "b 'long','aliases':['a']"), to: "t-key")("{'b':1}"),
        ]
        try await site.log.append { output in
            for (number, key) in keys.enumerated() {
                output.append(
                    NewRecord(RecordBytes("{\"n\":\(number)}"), key: RecordBytes(key)), to: "t")
            }
        }
        try await site.run(
            "CREATE TABLE s (n INT) WITH (KAFKA_TOPIC = 't', KEY_FORMAT = 'AVRO', VALUE_FORMAT = 'JSON')"
        )
        #expect(try await site.rows() == ["{'B':1} 1"])
    }

    @Test("a field fills one column, and its own name comes before an alias")
    func bothNames() async throws {
        let site = try await Site()
        try await site.evolve(firstBill, "{'amount':5}")
        try await site.evolve(secondBill, "{'cents':7,'unit':'USD'}")
        try await site.declare("(cents INT, amount INT)")
        #expect(try await site.rows() == ["null 5", "7 null"])
    }

    @Test("a declaration while the registry is away warns, and a replaced one keeps what it knew")
    func registryAway() async throws {
        let site = try await Site()
        try await site.evolve(firstBill, "{'amount':5}")
        try await site.evolve(secondBill)
        let steps = [
            (columns: "(cents INT)", isAway: true, row: "null"),
            (columns: "(cents INT, unit STRING)", isAway: false, row: "5 'EUR'"),
            (columns: "(cents INT, unit STRING, more INT)", isAway: true, row: "5 'EUR' null"),
        ]
        for step in steps {
            site.mock.fail(with: step.isAway ? (.notFound, "a proxy's page") : nil)
            let warnings = try await site.declare(step.columns)
            #expect(warnings.joined().contains("aliases") == step.isAway)
            site.mock.fail(with: nil)
            #expect(try await site.rows() == [step.row])
        }
    }

    private static let card = record("Card", "number 'int'")
    private static let cash = record("Cash", "number 'int'", "card 'int'")
    private static let inner = record("In", "a 'int'")
    private static let renamed = record("In", "b 'long','aliases':['a']", "c 'int','default':3")

    private static func symbols(_ list: String, _ more: String = "") -> String {
        "{'type':'enum','name':'E','symbols':[\(list)]\(more)}"
    }

    /// The writer's type, its value, the reader's type, and the result or a part of the warning.
    private static let resolutions: [[String]] = [
        ["'int'", "5", "'double'", "5.0"],
        ["'long'", "5", "'float'", "5.0"],
        ["'string'", "'ab'", "'bytes'", "'YWI='"],
        ["'bytes'", "'ab'", "'string'", "'ab'"],
        ["'bytes'", "'ÿ'", "'string'", "cannot be read as STRING"],
        ["'int'", "5", "'boolean'", "cannot be read as BOOLEAN"],
        ["'int'", "5", "['string','long']", "{'STRING':null,'LONG':5}"],
        ["['null','int']", "5", "['long','int']", "{'LONG':null,'INT':5}"],
        ["['int','string']", "5", "['double','string']", "{'DOUBLE':5.0,'STRING':null}"],
        ["['int','string']", "5", "'long'", "5"],
        ["['int','string']", "'x'", "'long'", "cannot be read as BIGINT"],
        [
            cash, "{'number':1,'card':2}", "[\(card),\(cash)]",
            "{'CARD':null,'CASH':{'NUMBER':1,'CARD':2}}",
        ],
        ["[\(card),\(cash)]", "{'Card':{'number':1}}", card, "{'NUMBER':1}"],
        ["[\(card),\(cash)]", "{'Cash':{'number':1,'card':2}}", card, "the branch Cash"],
        [
            "[\(card),'int']", "{'number':1}",
            "['int',{'type':'record','name':'Plastic','aliases':['Card'],'fields':[{'name':'number','type':'int'}]}]",
            "{'INT':null,'PLASTIC':{'NUMBER':1}}",
        ],
        [inner, "{'a':1}", "['null',\(renamed)]", "{'B':1,'C':3}"],
        [renamed, "{'b':1,'c':2}", inner, "{'A':1}"],
        [
            "{'type':'array','items':\(inner)}", "[{'a':1}]", "{'type':'array','items':\(renamed)}",
            "[{'B':1,'C':3}]",
        ],
        [
            "{'type':'map','values':\(inner)}", "{'k':{'a':1}}",
            "{'type':'map','values':\(renamed)}", "{'k':{'B':1,'C':3}}",
        ],
        [symbols("'A','N'"), "'N'", symbols("'O','A'", ",'default':'O'"), "'O'"],
        [symbols("'A','N'"), "'A'", symbols("'O','A'", ",'default':'O'"), "'A'"],
        [symbols("'A','N'"), "'N'", symbols("'A'"), "'N'"],
    ]

    @Test("promotions, unions, enums and nested records resolve as in Avro", arguments: resolutions)
    func resolution(row: [String]) async throws {
        let site = try await Site()
        try await site.evolve(record("R", "v \(row[0])"), "{'v':\(row[1])}")
        try await site.evolve(record("R", "v \(row[2])"))
        try await site.declare()
        let found: String
        do { found = try await site.rows().joined() } catch { found = "\(error)" }
        #expect(row[3].contains(" ") ? found.contains(row[3]) : found == row[3], "\(found)")
    }

    @Test("a default of any type comes back from the catalog, and does not replace a written null")
    func defaults() async throws {
        let site = try await Site()
        try await site.evolve(record("R", "n ['null','int']"), "{'n':null}")
        try await site.evolve(
            record(
                "R", "n ['int','null'],'default':1", "b 'bytes','default':'ÿ'",
                "d {'type':'bytes','logicalType':'decimal','precision':4,'scale':2},'default':'{'",
                "t {'type':'int','logicalType':'date'},'default':1", "f 'double','default':'NaN'",
                "r \(Self.renamed),'default':{'b':2}", "u ['int','string'],'default':4",
                "m {'type':'map','values':'boolean'},'default':{'k':true}"))
        try await site.declare()
        let wanted =
            "null '/w==' 1.23 '1970-01-02' 'NaN' {'B':2,'C':3} {'INT':4,'STRING':null} {'k':true}"
        #expect(try await site.rows() == [wanted])
    }

    @Test("Protobuf's fields and symbols are read by their numbers, in older and in newer records")
    func protobuf() async throws {
        let site = try await Site(.protobuf)
        try await site.evolve(
            "message M { int32 a = 1; E e = 2; In in = 3; string card = 4; } "
                + "message In { int32 x = 1; } enum E { NONE = 0; RED = 1; }",
            "{'a':1,'e':'RED','in':{'x':2},'card':'c'}")
        try await site.evolve(
            "message M { int64 b = 1; E f = 2; In in = 3; oneof pay { string card = 4; } } "
                + "message In { int32 y = 1; } enum E { NONE = 0; CRIMSON = 1; }")
        try await site.declare()
        try await site.evolve(
            "message M { int64 c = 1; int32 f = 2; In to = 3; oneof by { bytes plastic = 4; } int32 b = 5; } "
                + "message In { int32 z = 1; }",
            "{'c':3,'f':1,'to':{'z':4},'plastic':'ZA==','b':9}")
        // The numbers of another message mean something else.
        try await site.evolve(
            "message Other { string name = 1; int32 b = 2; }", "{'name':'n','b':6}")
        let wanted = [
            "{'CARD':'c'} 1 'CRIMSON' {'Y':2}", "{'CARD':'d'} 3 'CRIMSON' {'Y':4}",
            "null 6 null null",
        ]
        #expect(try await site.rows() == wanted)
    }

    @Test("a column keeps the number of its renamed field when its stream gains a column")
    func replacedAfterRename() async throws {
        let site = try await Site(.protobuf)
        try await site.evolve("message M { int32 amount = 2; }", "{'amount':1}")
        try await site.declare("(amount INT)")
        try await site.evolve(
            "message M { int32 cents = 2; string note = 3; }", "{'cents':2,'note':'n'}")
        try await site.declare("(amount INT, note STRING)")
        #expect(try await site.rows() == ["1 null", "2 'n'"])
    }

    @Test("recursive schemas give hints, and their deepest records fit a small stack")
    func recursion() async throws {
        let cases: [(SchemaType, String, Int)] = [
            (.avro, record("R", "next ['null','R'],'default':null", "n 'int','default':7"), 98),
            (.protobuf, "message R { R next = 1; int32 n = 2; }", 63),
        ]
        for (type, schema, levels) in cases {
            let site = try await Site(type)
            let deep = (0..<levels).reduce("{'n':7}") { inner, _ in "{'n':7,'next':\(inner)}" }
            try await site.evolve(schema, deep)
            #expect(try await site.declare("(next STRUCT<n INT>)") == [])
            #expect(try await site.rows() == ["{'N':7}"])
            let schemas = RegistrySchemas(try site.mock.client())
            var budget = SchemaBudget()
            let bytes = try await schemas.registry.schema(.id(1)).get().encode(
                JSONValue(parsing: json(deep)), framedWith: .id(1), budget: &budget)
            let isDecoded = await withCheckedContinuation { done in
                let thread = Thread {
                    let format = SQLFormat(type == .avro ? .avro : .protobuf)
                    done.resume(
                        returning: (try? schemas.decode(Bytes(bytes), header: nil, format: format))
                            != nil)
                }
                thread.stackSize = 512 << 10
                thread.start()
            }
            #expect(isDecoded)
        }
    }
}
