import ApusConnectData
import ApusJSONText
import ApusPrimitives
import Testing

@testable import ApusConnectPostgres

/// What needs no server. `Tests/Connect/Real/test_tables.py` has the rest.
@Suite struct TableTests {
    /// Takes lines of `name=value`.
    private func reader(_ lines: String) -> SettingsReader {
        var settings = ConnectSettings([("connection.url", "jdbc:postgresql://db/shop")])
        for line in lines.split(separator: " ") {
            let parts = line.split(separator: "=", maxSplits: 1)
            settings[String(parts[0])] = String(parts[1])
        }
        return SettingsReader(settings, host: ConnectHost())
    }

    private func object(_ pairs: KeyValuePairs<String, ConnectValue>) -> ConnectValue {
        .map(pairs.map { ConnectEntry(.string($0), $1) })
    }

    @Test("a JDBC URL gives hosts, a database and a login")
    func urls() throws {
        let cases = [
            ("shop", "localhost:5432/shop  prefer"),
            ("//db/a%20b?user=me&stringtype=unspecified", "db:5432/a b me prefer"),
            ("//[::1]:6000,b/x?ssl=true", "::1,b:6000,5432/x  verify-full"),
            ("//db/x?ssl&sslfactory=org.postgresql.ssl.NonValidatingFactory", "db:5432/x  require"),
            ("//db/x?ssl=true&sslmode=verify-ca", "db:5432/x  verify-ca"),
        ]
        for (url, expected) in cases {
            let login = try JDBCAddress(url: "jdbc:postgresql:" + url).login
            #expect("\(login.address) \(login.user) \(login.sslMode.rawValue)" == expected)
        }
    }

    @Test("a setting that cannot be followed is refused by name, without its secret")
    func refusals() {
        let url = "connection.url=jdbc:postgresql://"
        let cases = [
            (
                "sink", "connection.url=jdbc:mysql://db/x?password=hush", "connection.url",
                "Kafka Connect"
            ),
            ("sink", url + "db/x?password=a&hush", "connection.url", "not supported"),
            ("sink", url + "db/x?sslpassword=a&hush", "connection.url", "not supported"),
            ("sink", url + "db/x&password=hush", "connection.url", "first parameter"),
            ("sink", url + "db/x?user=a?password=hush", "connection.url", "first parameter"),
            ("sink", url + "db/x?sslkey=/keys/a:hush", "connection.url", "colon"),
            ("sink", url + "db/x?passfile=/hush", "connection.url", "not supported"),
            ("sink", url + "me:hush@db/x", "connection.url", "before the host"),
            ("sink", url + "db:99999/x", "connection.url", "port"),
            ("sink", url + "db/x?password=hush%", "connection.url", "%25"),
            ("sink", "insert.mode=upsert", "pk.mode", "needs a primary key"),
            ("sink", "delete.enabled=true pk.mode=record_value", "delete.enabled", "record_key"),
            ("sink", "pk.mode=kafka pk.fields=a", "pk.fields", "three"),
            ("sink", "db.timezone=GMT+8", "db.timezone", "not an offset"),
            ("debezium", "collection.name.format=${x}", "collection.name.format", "${topic}"),
            ("debezium", "pk.mode=record_key", "pk.mode", "does not support"),
            ("source", "topic.prefix=a", "mode", "bulk"),
            ("source", "mode=timestamp", "timestamp.column.name", "required"),
            ("source", "mode=bulk query=q topic.prefix=a table.whitelist=t", "query", "either"),
        ]
        for (plugin, lines, name, advice) in cases {
            let settings = reader(lines)
            switch plugin {
            case "sink": _ = SinkSettings(confluent: settings)
            case "debezium": _ = SinkSettings(debezium: settings)
            default: _ = PollingSettings(settings)
            }
            settings.refuseUnread()
            let text = settings.problems.map(\.text).joined()
            let isRight = text.contains(advice) && !text.contains("hush")
            #expect(settings.problems.map(\.name) == [name] && isRight, "\(lines): \(text)")
        }
    }

    @Test("a URL may name only the files that a gateway allows")
    func files() {
        var host = ConnectHost()
        host.confinement = ConnectHost.Confinement()
        for name in ["sslrootcert", "sslcert", "sslkey"] {
            let url = "jdbc:postgresql://db/x?\(name)=/keys/a"
            let settings = SettingsReader(ConnectSettings([("connection.url", url)]), host: host)
            _ = SinkSettings(confluent: settings)
            #expect(settings.problems.first?.text.contains("connect.file.dirs") == true)
        }
    }

    @Test("null becomes its default only if the sink is asked for that")
    func defaults() throws {
        let field = ConnectSchema.string.with { $0.defaultValue = .string("new") }
        let schema = ConnectSchema(.structure, fields: [.init("a", field)])
        let record = ConnectRecord(topic: "t", value: ConnectDatum(schema, .structure([.null])))
        let values = try ["", "replace.null.with.default=true"].flatMap {
            try SinkChange(record, SinkSettings(confluent: reader($0))).values
        }
        #expect(values == [.null, .string("new")])
    }

    @Test("a record's table, key and fields follow the settings")
    func changes() throws {
        let row = object(["id": .integer(1), "a": .null, "b": .null])
        let source = object(["connector": .string("postgresql"), "table": .string("Or.ders")])
        let update = object(["op": .string("u"), "after": row, "source": source])
        let deletion = object(["op": .string("d"), "before": row, "source": source])
        let byValue = "primary.key.mode=record_value primary.key.fields=id"
        let cases: [(String, ConnectValue, String)] = [
            ("", row, "write s_t 0 id,a,b"),
            ("quote.identifiers=true field.exclude.list=a", row, "write S_t 0 id,b"),
            ("field.include.list=S.t:b,other:a " + byValue, row, "write s_t 1 id,b"),
            ("field.include.list=other:a", row, "write s_t 0 id,a,b"),
            ("primary.key.mode=record_key primary.key.fields=k", update, "write s_t 1 k,id,a,b"),
            ("collection.name.format=x.${source.table}", update, "write x.or_ders 0 id,a,b"),
            ("delete.enabled=true " + byValue, deletion, "delete s_t 1 id"),
        ]
        for (lines, value, expected) in cases {
            let settings = SinkSettings(debezium: reader(lines))
            let record = ConnectRecord(
                topic: "S.t", key: ConnectDatum(nil, .string("k")), value: ConnectDatum(nil, value))
            let change = try SinkChange(record, settings)
            let table = try change.table(for: record.topic, settings)
            let fields = change.shape.fields.map(\.name).joined(separator: ",")
            #expect(
                "\(change.shape.action) \(table) \(change.shape.keyCount) \(fields)" == expected)
        }
    }

    @Test("the placeholder is recognised in each type's form, and nothing else is")
    func placeholders() {
        let text = UnavailableValue.usual
        let forms: [ConnectValue] = [
            .string(text), .bytes(Bytes(text)), .string(Base64.encode(Array(text.utf8))),
            .array(text.utf8.map { .float(Float($0)) }), .array([.bytes(Bytes(text))]),
            .array([.string("b68a35a7-17ad-35b3-af2a-ae46edb4545a")]),
            .map([ConnectEntry(.string(text), .string(text))]),
            .string(#"{"\#(text)":"\#(text)"}"#),
        ]
        let others: [ConnectValue] = [
            .string(text + "s"), .array([]), .array([.string(text), .null]), .null,
        ]
        let found = (forms + others).filter {
            UnavailableValue(text).matches(ConnectDatum(nil, $0))
        }
        #expect(found == forms)
    }

    @Test(
        "a column takes only text that it keeps",
        arguments: [
            ("numeric", 8 << 16 + 6, "1.500", "1.505"), ("float4", -1, "0.1", "1234567.89"),
            ("float8", -1, "9007199254740992", "9007199254740993"),
            ("date", -1, "2026-03-01T00:00:00.000", "2026-03-01 00:00:01"),
            ("timestamp", 3, "2026-03-01T10:00:00.123000Z", "2026-03-01T10:00:00.1234Z"),
            ("timestamp", -1, "2026-03-01 10:00:00-00:00", "2026-03-01 10:00:00 -03:30"),
            ("timestamptz", -1, "2026-03-01 10:00:00+02", "2026-03-01 10:00:00.0000001+02"),
            ("time", -1, "10:00", "2026-03-01 10:00"), ("interval", 0x7fff_0000, "PT1S", "PT1.5S"),
            ("varchar", 6, "éé", "éé "), ("bpchar", 6, "ab ", "abc"), ("char", -1, "a", "ab"),
            ("bit", 3, "001", "01"), ("money", 2, "0.01", "0.001"),
        ])
    func limits(type: String, modifier: Int, kept: String, changed: String) throws {
        var column = SinkColumn(type: type)
        column.modifier = modifier
        let value = SinkValue(nil, into: column)
        #expect(try value.text(of: .string(kept)) == kept)
        #expect(throws: SinkValue.Misfit.self) { try value.text(of: .string(changed)) }
    }

    @Test("names that PostgreSQL would cut into one are refused")
    func longNames() {
        let long = String(repeating: "é", count: 32)
        let table = SinkTable(
            TableName(schema: nil, table: "t"), facts: [], SinkSettings(confluent: reader("")))
        let fields = ["1", "2"].map { SinkChange.Field(name: long + $0, schema: .string) }
        #expect(TableName.clipped(long).utf8.count == 62)
        #expect(throws: ConnectError.self) {
            try table.statement(for: SinkChange.Shape(fields: fields))
        }
        #expect(throws: ConnectError.self) { try TableName(parsing: long, database: "") }
    }

    @Test("a polled position survives its offset, at the ends of PostgreSQL's times too")
    func positions() throws {
        let cases = [
            ("1969-12-31 23:59:59.000001+00", "1969-12-31 23:59:59.000001000+00"),
            ("2020-01-01 00:00:00.5-03:30", "2020-01-01 03:30:00.500000000+00"),
            ("4713-01-01 00:09:21+00:09:21 BC", "4713-01-01 00:00:00.000000000+00 BC"),
            ("294276-12-31 23:59:59.999999+00", "294276-12-31 23:59:59.999999000+00"),
        ]
        for (text, expected) in cases {
            let time = try #require(TableTime.read(text))
            let position = PollingPosition(
                milliseconds: time.milliseconds, microseconds: time.microseconds)
            #expect(try PollingPosition(json: position.json).timeText == expected)
        }
        #expect(throws: ConnectError.self) {
            try PollingPosition(json: ["timestamp": .integer(Int64.max)])
        }
    }

    @Test("numeric.mapping chooses by precision and scale")
    func numerics() {
        let modifiers: [Int32] = [2 << 16 + 4, 18 << 16 + 4, 10 << 16 + 6, 30 << 16 + 6, -1]
        let kinds = PollingSettings.NumericMapping.allCases.map { mapping in
            modifiers.map {
                let column = PostgresResult.Column(name: "n", type: 1700, modifier: $0)
                return PollingColumn(column, isOptional: true, mapping).schema.kind.rawValue
            }.joined(separator: " ")
        }
        let expected = [
            "bytes bytes bytes bytes bytes", "int8 int64 bytes bytes bytes",
            "int8 int64 double bytes bytes", "int8 int64 double double double",
        ]
        #expect(kinds == expected)
    }
}
