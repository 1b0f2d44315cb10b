import ApusConnectData
import ApusConnectHarness
import ApusJSONText
import ApusPrimitives
import ApusSchemas
import Testing

@testable import ApusConnectAvro

/// The cases write JSON with single quotes.
private func quoted(_ text: String) -> String { String(text.map { $0 == "'" ? "\"" : $0 }) }

private func record(_ fields: String) throws -> AvroSchema {
    try AvroSchema(text: quoted("{'type':'record','name':'R','fields':[\(fields)]}"))
}

private func failure(_ body: () throws -> Any) -> String {
    do { return "no error, but \(try body())" } catch { return "\(error)" }
}

@Suite struct AvroMappingTests {
    private static let connectCases: [(String, String, String)] = [
        ("{'type':'int8'}", "-3", "{'type':'int','connect.type':'int8'}"),
        ("{'type':'string','optional':true}", "'é'", "['null','string']"),
        (
            "{'type':'struct','name':'R','fields':[{'field':'f','type':'float','default':1.1}]}",
            "{'f':2}",
            "{'type':'record','name':'R','fields':[{'name':'f','type':{'type':'float','connect.default':1.1},"
                + "'default':1.100000023841858}],'connect.name':'R'}"
        ),
        (
            "{'type':'int64','optional':true,'default':7}", "8",
            "[{'type':'long','connect.default':7},'null']"
        ),
        (
            "{'type':'int32','name':'org.apache.kafka.connect.data.Date','version':1}", "9",
            "{'type':'int','connect.version':1,'connect.name':'org.apache.kafka.connect.data.Date','logicalType':'date'}"
        ),
        (
            "{'type':'bytes','name':'org.apache.kafka.connect.data.Decimal','version':1,'parameters':{'scale':'-2'}}",
            "'/w=='",
            "{'type':'bytes','connect.version':1,'connect.parameters':{'scale':'-2'},"
                + "'connect.name':'org.apache.kafka.connect.data.Decimal','scale':-2,'precision':64,'logicalType':'decimal'}"
        ),
        (
            "{'type':'map','keys':{'type':'string'},'values':{'type':'float'}}", "{'a':1.5}",
            "{'type':'map','values':'float'}"
        ),
        (
            "{'type':'map','keys':{'type':'int32'},'values':{'type':'boolean'}}", "[[1,true]]",
            "{'type':'array','items':{'type':'record','name':'MapEntry','namespace':'io.confluent.connect.avro',"
                + "'fields':[{'name':'key','type':'int'},{'name':'value','type':'boolean'}]}}"
        ),
        (
            "{'type':'struct','name':'a-b.E','fields':[{'field':'before','type':'struct','name':'a-b.V','optional':true,'fields':[]},"
                + "{'field':'after','type':'struct','name':'a-b.V','optional':true,'fields':[]}]}",
            "{'after':{}}",
            "{'type':'record','name':'E','namespace':'a-b','fields':[{'name':'before','type':['null',{'type':'record','name':'V',"
                + "'fields':[],'connect.name':'a-b.V'}],'default':null},{'name':'after','type':['null','V'],'default':null}],"
                + "'connect.name':'a-b.E'}"
        ),
        (
            "{'type':'struct','fields':[{'field':'a','type':'struct','fields':[{'field':'b','type':'bytes','default':'/w=='}]}]}",
            "{'a':{'b':'AA=='}}",
            "{'type':'record','name':'ConnectDefault','namespace':'io.confluent.connect.avro','fields':[{'name':'a','type':"
                + "{'type':'record','name':'ConnectDefault2','fields':[{'name':'b','type':{'type':'bytes','connect.default':'ÿ'},"
                + "'default':'ÿ'}]}}]}"
        ),
    ]

    @Test("a Connect type has its Avro type, and comes back unchanged", arguments: connectCases)
    func fromConnect(schema: String, payload: String, expected: String) throws {
        let datum = try ConnectDatum(json: quoted("{'schema':\(schema),'payload':\(payload)}"))
        let own = try #require(datum.schema)
        let text = try AvroDefinition.of(own, AvroMapping()).text
        let avro = try AvroSchema(text: text)
        let step = try ConnectToAvro.plan(from: own, to: avro, AvroMapping())
        var budget = SchemaBudget()
        let read = try avro.value(
            of: Bytes(avro.bytes(of: step(datum.value), budget.limits)), budget: &budget)
        let back = try AvroToConnect.plan(for: avro, AvroMapping())
        #expect(text == quoted(expected))
        #expect(back.schema == own && back.convert(read) == datum.value)
    }

    private static let avroCases: [(String, String, String)] = [
        ("{'type':'enum','name':'E','doc':'d','symbols':['A','B'],'default':'A'}", "'B'", "'B'"),
        ("{'type':'fixed','name':'F','size':2}", "'ab'", "'YWI='"),
        ("['null','int','string'],'default':null", "'x'", "{'int':null,'string':'x'}"),
        ("['null','int','long'],'default':null", "5000000000", "{'int':null,'long':5000000000}"),
        ("['null','int','string'],'default':null", "null", "null"),
        ("['string',{'type':'enum','name':'E','symbols':['A']}]", "'A'", "{'string':'A','E':null}"),
        (
            "[{'type':'record','name':'A','fields':[{'name':'x','type':'int'}]},"
                + "{'type':'record','name':'B','fields':[{'name':'x','type':'long'}]}]",
            "{'x':5000000000}", "{'A':null,'B':{'x':5000000000}}"
        ),
        ("'double','doc':'d','default':1.5", "2.5", "2.5"),
    ]

    @Test("an Avro type has its Connect value, and comes back unchanged", arguments: avroCases)
    func fromAvro(type: String, json: String, expected: String) throws {
        var mapping = AvroMapping()
        mapping.isEnhanced = true
        var budget = SchemaBudget()
        let avro = try record("{'name':'f','type':\(type)}")
        let value = try avro.value(
            of: JSONValue(parsing: quoted("{'f':\(json)}")), as: avro.root, budget: &budget)
        let plan = try AvroToConnect.plan(for: avro, mapping)
        let datum = ConnectDatum(plan.schema, plan.convert(value))
        #expect(try datum["f"]?.payload.compact == quoted(expected))
        mapping.keepsMetadata = false
        let again = try AvroSchema(text: AvroDefinition.of(plan.schema, mapping).text)
        let written = try ConnectToAvro.plan(from: plan.schema, to: again, mapping)(datum.value)
        #expect(again.printed == avro.printed)
        #expect(try again.bytes(of: written, budget.limits) == avro.bytes(of: value, budget.limits))
    }

    private static let otherSchemas: [(String, String)] = [
        (
            "{'name':'x','type':'int','default':1},{'name':'d','type':{'type':'fixed','name':'F','size':3,'logicalType':'decimal','precision':6,'scale':2}}",
            "[2, 255, 255, 246]"
        ),
        (
            "{'name':'d','type':['null',{'type':'bytes','logicalType':'decimal','precision':6,'scale':1}]}",
            "[2, 2, 255]"
        ),
        (
            "{'name':'d','type':{'type':'bytes','logicalType':'decimal','precision':6}}",
            "d: it is bytes that does not fit"
        ),
        ("{'name':'d','type':'string'}", "does not fit Avro's string"),
        (
            "{'name':'d','type':'bytes'},{'name':'x','type':'int'}",
            "x is missing, and has no default"
        ),
        ("{'name':'e','type':'int','default':1}", "record R has no field d"),
    ]

    @Test("another schema takes a value only if nothing is lost", arguments: otherSchemas)
    func otherSchema(fields: String, expected: String) {
        let own = ConnectSchema(.structure, fields: [.init("d", ConnectSchema(.decimal, scale: 1))])
        let outcome = failure {
            let avro = try record(fields)
            let step = try ConnectToAvro.plan(from: own, to: avro, AvroMapping())
            return try avro.bytes(of: step(.structure([.bytes(Bytes([0xff]))])), SchemaLimits())
        }
        #expect(outcome.contains(expected))
    }

    @Test(
        "an envelope stays compatible if its table gains a column that old rows can do without",
        arguments: [
            (ConnectSchema.optionalString, true), (ConnectSchema(.int16), false),
            (
                ConnectSchema(.decimal, scale: 2).with { $0.defaultValue = .bytes(Bytes([0xff])) },
                true
            ),
            (ConnectSchema(.double, isOptional: true, defaultValue: .double(1)), true),
        ])
    func evolution(column: ConnectSchema, isCompatible: Bool) throws {
        var budget = SchemaBudget()
        let columns: [ConnectSchema.Field] = [
            .init("id", ConnectSchema(.int32)), .init("new", column),
        ]
        let versions = try [1, 2].map { count in
            let row = ConnectSchema(
                .structure, isOptional: true, name: "shop.public.t.Value",
                fields: Array(columns[..<count]))
            let envelope = ConnectSchema(
                .structure, name: "shop.public.t.Envelope", version: 2,
                fields: [.init("before", row), .init("after", row), .init("op", .string)])
            let text = try AvroDefinition.of(envelope, AvroMapping()).text
            return try ParsedSchema(SchemaSource(type: .avro, text: text), budget: &budget)
        }
        #expect(
            try versions[1].problems(reading: versions[0], budget: &budget).isEmpty == isCompatible)
    }

    @Test(
        "null stays null unless a setting replaces it",
        arguments: [
            ("", ConnectValue.null), ("replace.null.with.default=false", .null),
            ("replace.null.with.default=true", .integer(7)),
            ("ignore.default.for.nullables=false", .integer(7)),
        ])
    func nulls(line: String, expected: ConnectValue) throws {
        let reader = SettingsReader(ConnectSettings(lines: line), host: ConnectHost())
        let mapping = AvroConverterSettings(reader).mapping
        let own = ConnectSchema(.int64, isOptional: true, defaultValue: .integer(7))
        let avro = try AvroSchema(text: AvroDefinition.of(own, mapping).text)
        let written = try ConnectToAvro.plan(from: own, to: avro, mapping)(.null)
        #expect(try AvroToConnect.plan(for: avro, mapping).convert(written) == expected)
        #expect(reader.problems.isEmpty)
    }

    @Test("Avro takes no number that it would round, and no time in another unit")
    func inexact() throws {
        let long = try ConnectDatum(json: quoted("{'a':1234567890123456789012}")).value
        #expect(failure { try SchemalessAvro.avro(of: long) }.hasPrefix("a: it is a number"))
        let micros = ConnectSchema(.int64, name: "io.debezium.time.MicroTimestamp")
        let outcomes = ["millis", "micros"].map { unit in
            failure {
                let text = quoted("{'type':'long','logicalType':'timestamp-\(unit)'}")
                return try ConnectToAvro.plan(
                    from: micros, to: AvroSchema(text: text), AvroMapping())(
                        .integer(1))
            }
        }
        #expect(outcomes[0].contains("does not fit") && outcomes[1].hasPrefix("no error"))
    }

    @Test("a value without a schema comes back unchanged")
    func schemaless() throws {
        let value = try ConnectDatum(json: quoted("{'a':[1,2.5,null,true,{}],'b':'x'}")).value
        let avro = try AvroSchema(text: SchemalessAvro.text)
        var budget = SchemaBudget()
        let bytes = try avro.bytes(of: SchemalessAvro.avro(of: value), budget.limits)
        #expect(
            try SchemalessAvro.value(of: avro.value(of: Bytes(bytes), budget: &budget)) == value)
    }

    @Test("recursive, huge and deep schemas, and invalid names, are refused")
    func refusals() {
        let doubling = (1...30).map { level in
            "{'name':'f\(level)','type':{'type':'record','name':'T\(level)','fields':"
                + (level == 1
                    ? "[]}}"
                    : "[{'name':'a','type':'T\(level - 1)'},{'name':'b','type':'T\(level - 1)'}]}}")
        }
        let deep = (0..<60).reduce(ConnectSchema.string) { inner, _ in
            ConnectSchema(.structure, fields: [.init("a", inner)])
        }
        let odd = ConnectSchema(.structure, fields: [.init("1 é$", .string)])
        var scrubbing = AvroMapping()
        scrubbing.scrubsNames = true
        let twins = ConnectSchema(
            .structure, fields: [.init("a-b", .string), .init("a_b", .string)])
        let outcomes: [(String, String)] = [
            (
                failure {
                    try ConnectToAvro.plan(
                        from: twins, to: record("{'name':'a_b','type':'string'}"), scrubbing)
                }, "a-b and a_b get the same name"
            ),
            (
                failure {
                    try AvroToConnect.plan(
                        for: record("{'name':'n','type':['null','R']}"), AvroMapping())
                }, "contains itself"
            ),
            (
                failure {
                    try AvroToConnect.plan(
                        for: record(doubling.joined(separator: ",")), AvroMapping())
                }, "types"
            ),
            (failure { try AvroDefinition.of(deep, AvroMapping()) }, "levels"),
            (failure { try AvroDefinition.of(odd, AvroMapping()) }, "scrub.invalid.names=true"),
            (failure { try AvroDefinition.of(odd, scrubbing).text }, "\"x1__C3_A9_24\""),
        ]
        for (outcome, expected) in outcomes { #expect(outcome.contains(expected)) }
    }

    @Test(
        "the converter's settings are checked without a registry",
        arguments: [
            ("schemas.enable=true", []), ("basic.auth.credentials.source=USER_INFO", []),
            ("schema.registry.basic.auth.user.info=a:b", []),
            ("schema.registry.ssl.truststore.type=JKS", []),
            ("schema.registry.url=", ["schema.registry.url"]),
            ("schema.registry.url=registry", ["schema.registry.url"]),
            ("value.subject.name.strategy=com.example.Own", ["value.subject.name.strategy"]),
            ("basic.auth.credentials.source=SASL_INHERIT", ["basic.auth.credentials.source"]),
            (
                "schema.registry.ssl.truststore.location=ca.pem",
                ["schema.registry.ssl.truststore.location"]
            ),
            ("rule.executors=x", ["rule.executors"]),
        ] as [(String, [String])])
    func settings(line: String, refused: [String]) {
        var host = ConnectHost()
        host.confinement = ConnectHost.Confinement()
        let settings = ConnectSettings(
            lines: """
                name=a
                connector.class=Datagen
                kafka.topic=t
                quickstart=users
                value.converter=io.confluent.connect.avro.AvroConverter
                value.converter.schema.registry.url=http://127.0.0.1:1
                value.converter.\(line)
                """)
        let names = settings.problems(host: host).map { String($0.prefix { $0 != ":" }) }
        #expect(names == refused.map { "value.converter." + $0 })
    }
}
