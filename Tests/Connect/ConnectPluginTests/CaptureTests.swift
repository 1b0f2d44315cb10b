import ApusConnectData
import ApusConnectHarness
import ApusJSONText
import ApusPrimitives
import Testing

@testable import ApusConnectPostgres

@Suite struct CaptureTests {
    private static let usual = """
        name=shop
        connector.class=io.debezium.connector.postgresql.PostgresConnector
        database.hostname=127.0.0.1
        database.user=postgres
        database.dbname=shop
        database.server.name=shop

        """

    private func settings(_ lines: String = "") -> CaptureSettings {
        CaptureSettings(
            SettingsReader(ConnectSettings(lines: Self.usual + lines), host: ConnectHost()))
    }

    @Test("old names and leftovers are accepted, and what would change records is refused by name")
    func refusals() {
        let leftovers =
            "table.whitelist=a\nplugin.name=wal2json\ndatabase.history.kafka.topic=a\nmax.batch.size=9"
        #expect(ConnectSettings(lines: Self.usual + leftovers).problems() == [])
        for line in [
            "slot.name=A", "skipped.operations=x", "message.key.columns=a", "snapshot.mode=custom",
            "table.include.list=(", "column.exlude.list=a", "topic.prefix=a b",
            "column.mask.with.3.chars=a",
        ] {
            let problems = ConnectSettings(lines: Self.usual + line).problems()
            #expect(problems.map { $0.prefix { $0 != ":" } } == [line.prefix { $0 != "=" }])
        }
    }

    @Test("patterns match whole names in any case, and keep the commas in their brackets")
    func patterns() {
        let settings = settings("table.include.list=public.a{1,2}, PUBLIC.b")
        let chosen = ["aa", "aaa", "B", "bb"].filter {
            settings.chooses(CapturedName(schema: "public", table: $0))
        }
        #expect(chosen == ["aa", "B"])
    }

    @Test("each mode reads its type's extremes, and no part of such a text traps")
    func values() throws {
        let cases: [(setting: String, type: String, text: String, expected: ConnectValue)] = [
            ("", "date", "infinity", .integer(2_147_483_647)),
            (
                "", "timestamptz", "0044-03-15 12:00:00+00 BC",
                .string("-0043-03-15T12:00:00.000000Z")
            ),
            ("", "timetz", "01:00:00+05", .string("01:00:00+05:00")),
            ("stand.ins.enabled=true", "timetz", "01:00:00+05:30", .string("19:30:00Z")),
            ("interval.handling.mode=numeric", "interval", "P-178000000Y", .integer(.min)),
            ("", "numeric", "NaN", .null),
            ("", "money", "($1.28)", .bytes(Bytes([0x80]))),
            ("", "hstore", #""a\""=>NULL, "b"=>"1""#, .string(#"{"a\"":null,"b":"1"}"#)),
            (
                "interval.handling.mode=string", "interval", "P-1MT-0.5S",
                .string("P0Y-1M0DT0H0M-0.5S")
            ),
            ("time.precision.mode=connect", "timestamp", "1969-12-31 23:59:59.9995", .integer(-1)),
            ("time.precision.mode=nanoseconds", "timestamp", "1500-03-01 01:02:03", .null),
            ("decimal.handling.mode=string", "numeric", "-Infinity", .string("NEGATIVE_INFINITY")),
            ("binary.handling.mode=base64-url-safe", "bytea", #"\x00fffe3e"#, .string("AP_-Pg==")),
        ]
        for (setting, type, text, expected) in cases {
            let codec = try #require(
                CaptureCodec(CapturedType(name: type), settings(setting).format, moneyDigits: 2))
            var loss: CaptureCodec.Loss?
            let value = try codec.read(Bytes(text), &loss)
            #expect(value == expected && (loss == .value) == expected.isNull, "\(type) \(text)")
            for end in 0..<text.utf8.count {
                _ = try? codec.read(Bytes(text).slice(0..<end), &loss)
            }
        }
    }

    @Test("a reader reports what its field cannot hold")
    func losses() throws {
        let cases: [(CapturedType, String, CaptureCodec.Loss?)] = [
            (CapturedType(name: "timestamp"), "294276-12-31 23:59:59", .value),
            (CapturedType(name: "timestamp"), "infinity", nil),
            (CapturedType(name: "interval"), "P1M", .months),
            (CapturedType(name: "interval"), "P40DT1M", nil),
            (CapturedType(name: "varbit"), "01", .length),
            (CapturedType(name: "varbit"), "10", nil),
            (CapturedType(name: "int4", isArray: true), "[2:3]={1,2}", .bounds),
            (CapturedType(name: "int4", isArray: true), "{{1},{2}}", .dimensions),
        ]
        for (type, text, expected) in cases {
            let codec = try #require(CaptureCodec(type, settings().format, moneyDigits: 2))
            var loss: CaptureCodec.Loss?
            _ = try codec.read(Bytes(text), &loss)
            #expect(loss == expected, "\(text)")
        }
    }

    @Test("a setting that Debezium ignores is a warning")
    func foreignSettings() {
        let lines = "database.server.timezone=UTC\nsignal.enabled.channels=source\ncolour=red"
        #expect(ConnectSettings(lines: Self.usual + lines).problems() == [])
        let warnings = settings(lines).warnings
        #expect(warnings.count == 1 && warnings.allSatisfy { $0.contains("colour") })
    }

    @Test("a position survives its offsets, and a damaged one is refused")
    func position() throws {
        var position = CapturePosition(lsn: 1 << 40)
        position.partial = (commit: 1 << 41, changes: 3)
        position.tables = CopiedTables([16400: 0, 16390: .max, .max: 7])
        position.snapshots.queue = [
            .init(store: 7, filter: "a", key: ["b"], after: ["1"], end: ["9"])
        ]
        var offsets = position.offsets(prefix: "shop")
        let read = try #require(try CapturePosition(offsets, prefix: "shop"))
        #expect(
            read.offsets(prefix: "shop") == offsets
                && read.tables?.entries == position.tables?.entries)
        for offset: JSONValue in [
            [:], ["lsn": "0/1"], ["lsn": 1, "changes": 2], ["lsn": 1, "tables": "x"],
        ] {
            offsets[CapturePosition.partition("shop")] = offset
            #expect(throws: ConnectError.self) { try CapturePosition(offsets, prefix: "shop") }
        }
    }

    @Test("a message that is cut short is an error")
    func shortMessages() throws {
        let header = "w" + String(repeating: "\0", count: 24)
        let update = Bytes(header + "U\0\0\0\u{7}K\0\u{1}nN\0\u{2}ut\0\0\0\u{1}x")
        var rows = ReplicationMessage.Rows()
        _ = try ReplicationMessage(update, rows: &rows)
        #expect(rows.old.count == 1 && rows.new.count == 2)
        for end in 0..<update.count {
            #expect(throws: ConnectError.self) {
                try ReplicationMessage(update.slice(0..<end), rows: &rows)
            }
        }
    }
}
