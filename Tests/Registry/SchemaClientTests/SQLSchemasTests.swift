import ApusHTTP
import ApusJSONText
import ApusPrimitives
import ApusSchemaClient
import ApusSchemaSQL
import ApusSchemas
import Testing

@testable import ApusSQL

private struct Subject {
    let mock: MockRegistry
    let schemas: RegistrySchemas
    let format: SQLFormat

    /// - Parameter schema: the response to every request, with the id 1.
    init(_ kind: SQLFormat.Kind, _ schema: String? = nil) throws {
        (mock, format) = (try MockRegistry(), SQLFormat(kind))
        schemas = RegistrySchemas(try mock.client())
        guard let schema else { return }
        let type = kind == .jsonSchema ? "JSON" : kind.rawValue
        let response: JSONValue = [
            "id": 1, "version": 1, "schemaType": .string(type), "schema": .string(json(schema)),
        ]
        mock.fail(with: (.ok, response.compact))
    }

    func fields(isKey: Bool = false) async throws -> [SQLField] {
        try await schemas.fields(ofSubject: "s", format: format, isKey: isKey) ?? []
    }

    /// - Parameter row: as JSON.
    func write(_ row: String, _ fields: [SQLField]) async throws -> Bytes {
        var values: [SQLValue] = []
        _ = try ColumnCoder(SQLFormat(.json), fields: fields, isKey: false).read(
            Bytes(json(row)), header: nil, schemas: nil, into: &values)
        let coder = try ColumnCoder(format, fields: fields, isKey: false)
        let encoder = try await schemas.encoder(
            for: coder.wireType, subject: "s", format: format, isKey: false, keepsExisting: true)
        do { return try coder.write(values[...], encoder: encoder) ?? .empty } catch let failure
            as Failure
        {
            throw SQLSchemaProblem(failure.reason)
        }
    }

    /// The row as a JSON array, or why the record is undecodable.
    func read(_ bytes: Bytes, _ fields: [SQLField]) async throws -> String {
        var row: [SQLValue] = []
        do {
            _ = try ColumnCoder(format, fields: fields, isKey: false).read(
                bytes, header: nil, schemas: schemas, into: &row)
            return SQLValue.array(row).json
        } catch let needed as SQLSchemaNeeded {
            try await needed.load()
            return try await read(bytes, fields)
        } catch  where error is Failure || error is SQLSchemaMismatch { return "\(error)" }
    }
}

private func text(_ fields: [SQLField]) -> String {
    fields.map { "\($0.name) \($0.type)" }.joined(separator: ", ").filter { $0 != "`" }
}

@Suite struct SQLSchemasTests {
    @Test("PRINT shows a time in microseconds as a time")
    func printedTime() async throws {
        let subject = try Subject(.avro, #"{"type":"long","logicalType":"timestamp-micros"}"#)
        #expect(
            await subject.schemas.undeclared(Bytes([0, 0, 0, 0, 1, 0xd0, 0x0f])) == .timestamp(1))
    }

    @Test(
        "a derived schema gives its columns and values back, and an outage is not the record's fault"
    )
    func derived() async throws {
        let subject = try Subject(.avro)
        let fields = [
            SQLField("D", .decimal(precision: 6, scale: 2)), SQLField("T", .time),
            SQLField("B", .bytes),
            SQLField("M", .map(.array(.structure([SQLField("X", .date)])))),
        ]
        let bytes = try await subject.write(
            "{'d':-12.5,'t':5,'b':'/w==','m':{'k':[null,{'x':1}]}}", fields)
        #expect(try await Subject(.avro, subject.mock.contents.schemas[0]).fields() == fields)
        subject.mock.fail(with: (.notFound, "a proxy's page"))
        await #expect(throws: SchemaRegistryError.self) { try await subject.read(bytes, fields) }
        subject.mock.fail(with: nil)
        let found = [
            try await subject.read(bytes, fields),
            try await subject.read(Bytes([0, 0, 0, 0, 9]), fields),
            try await subject.read(bytes, [SQLField("D", .int)]),
            await failure { try await subject.write("{}", [SQLField("a b", .int)]) },
        ]
        let wanted = [
            json("[-12.50,'00:00:00.005','/w==',{'k':[null,{'X':'1970-01-02'}]}]"),
            "has no schema 9",
            "the column D: the DECIMAL", "'a b' may have only letters",
        ]
        for (found, wanted) in zip(found, wanted) { #expect(found.contains(wanted)) }
    }

    @Test(
        "a persistent query stops at a record that its registry cannot decode, until it is told to skip"
    )
    func wrongRegistry() async throws {
        let (log, right) = (try LogStore.inMemory().log, try Subject(.avro))
        func options(_ subject: Subject) -> SQLQueryOptions {
            var options = SQLQueryOptions()
            options.schemas = subject.schemas
            return options
        }
        func run(_ subject: Subject, _ text: String = "") async -> String {
            await failure { try await log.run(sql: text, options: options(subject), until: .end) }
        }
        let stream =
            "CREATE OR REPLACE STREAM s (n BIGINT) WITH (KAFKA_TOPIC = 's', VALUE_FORMAT = 'AVRO', PARTITIONS = 1, TIMESTAMP = 'n'"
        try await log.execute(
            sql:
                "\(stream)); CREATE STREAM j WITH (VALUE_FORMAT = 'JSON') AS SELECT * FROM s; INSERT INTO s VALUES (1)",
            options: options(right))
        for wrong in try [Subject(.avro), Subject(.avro, record("R", "x 'double'"))] {
            #expect(await run(wrong).contains("offset 0 of s-0"))
        }
        try await log.append { output in
            for junk: RecordBytes in ["plain", "\0junk"] { output.append(NewRecord(junk), to: "s") }
        }
        try await log.execute(sql: "INSERT INTO s VALUES (2)", options: options(right))
        #expect(await run(right).contains("offset 2 of s-0"))
        #expect(await run(right, "\(stream), SKIP_SCHEMA_ERRORS = TRUE)") == "no error")
        #expect(try await log.query("SELECT n FROM j").rows.map(\.values) == [[1], [2]])
    }

    @Test("rows are written with a subject's own schema if they fit it")
    func existing() async throws {
        let subject = try Subject(
            .avro,
            record(
                "R", "size {'type':'enum','name':'E','symbols':['S','L']}", "n 'float','default':2",
                "ref ['null','long','string']"))
        let fields = try await subject.fields()
        #expect(text(fields) == "SIZE STRING, N DOUBLE, REF STRUCT<LONG BIGINT, STRING STRING>")
        #expect(try await subject.fields(isKey: true) == [SQLField("ROWKEY", .structure(fields))])
        let bytes = try await subject.write("{'size':'L','ref':{'string':'r'}}", fields)
        #expect(
            try await subject.read(bytes, fields) == json("['L',2.0,{'LONG':null,'STRING':'r'}]"))
        let refused: [(String, [SQLField], String)] = [
            ("{'size':'XL'}", fields, "at /size: XL cannot be written as enum E"),
            ("{}", [fields[1]], "size has neither a column nor a default"),
            ("{'size':'S','z':1}", fields + [SQLField("Z", .int)], "has no field Z"),
        ]
        for (row, fields, wanted) in refused {
            let found = await failure { try await subject.write(row, fields) }
            #expect(found.contains(wanted))
        }
        #expect(subject.mock.contents.log.allSatisfy { $0.hasPrefix("GET") })
    }

    @Test("a Protobuf message becomes columns, with scalars for the well-known types")
    func protobuf() async throws {
        let subject = try Subject(
            .protobuf,
            """
            syntax = 'proto3'; import 'confluent/type/decimal.proto'; import 'google/type/date.proto';
            import 'google/protobuf/timestamp.proto';
            message M {
              sint32 n = 9; optional string note = 1; map<int32, bool> flags = 2; google.type.Date day = 3;
              oneof pay { string card = 4; uint32 cash = 5; } repeated google.protobuf.Timestamp seen = 7;
              confluent.type.Decimal sum = 6 [(confluent.field_meta) = {params: [{key: 'scale', value: '3'}]}];
            }
            """)
        let fields = try await subject.fields()
        #expect(
            text(fields) == "PAY_0 STRUCT<CARD STRING, CASH BIGINT>, N INT, NOTE STRING, "
                + "FLAGS MAP<STRING, BOOLEAN>, DAY DATE, SEEN ARRAY<TIMESTAMP>, SUM DECIMAL(38, 3)")
        let message = """
            {'n':-4,'flags':{'7':false},'day':{'year':1969,'month':2,'day':3},'cash':8,
             'seen':['2001-01-01T00:00:00.25Z'],'sum':{'value':'/w==','scale':1}}
            """
        var budget = SchemaBudget()
        let bytes = try await subject.schemas.registry.schema(.id(1)).get().encode(
            JSONValue(parsing: json(message)), framedWith: .id(1), budget: &budget)
        let wanted =
            "[{'CARD':null,'CASH':8},-4,null,{'7':false},'1969-02-03',['2001-01-01T00:00:00.250'],-0.100]"
        #expect(try await subject.read(Bytes(bytes), fields) == json(wanted))
    }

    @Test(
        "columns are inferred through references, and a type that SQL lacks is refused by its place"
    )
    func inference() async throws {
        let object = """
            {'properties':{'a':{'type':['null','integer']},'b':{'connect.index':0,'$ref':'#/$defs/b'}},
             '$defs':{'b':{'oneOf':[{'type':'null'},{'type':'array','items':{'enum':['x']}}]}}}
            """
        #expect(
            try await text(Subject(.jsonSchema, object).fields()) == "B ARRAY<STRING>, A BIGINT")
        let refused: [(SQLFormat.Kind, String, String)] = [
            (.avro, record("R", "next ['null','R']"), "at /next: the type is recursive"),
            (.protobuf, "message M { optional M m = 1; }", "recursive"),
            (.jsonSchema, "{'properties':{'a':{'$ref':'#'}}}", "recursive"),
            (.jsonSchema, "{'properties':{'a':{'type':['string','number']}}}", "several types"),
            (.avro, record("R", "a 'int'", "A 'int'"), "two fields"),
            (.avro, "'int'", "need a record"),
        ]
        for (kind, schema, wanted) in refused {
            let found = await failure { try await Subject(kind, schema).fields() }
            #expect(found.contains(wanted))
        }
    }
}
