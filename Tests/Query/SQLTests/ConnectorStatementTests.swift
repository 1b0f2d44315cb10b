import ApusCatalogs
import ApusEventsSQL
import ApusJSONText
import Testing

@Suite("Statements about connectors", .timeLimit(.minutes(5))) struct ConnectorStatementTests {
    /// Kafka Connect with the sink `out`, whose task has failed. It refuses changes as it does during a rebalance.
    private struct Rebalancing: SQLConnectors {
        let status: JSONValue = [
            "type": "sink", "connector": ["state": "RUNNING"],
            "tasks": [["state": "FAILED", "trace": "no disk\n\tat Somewhere.java"]],
        ]

        func names() -> [String] { ["out"] }
        func delete(_ name: String) -> [String] { ["its slot stays"] }
        func connectors() -> [SQLConnector] { [connector("out")] }
        func topics(of name: String) throws -> [String] { throw SQLConnectorProblem("it is off") }
        func plugins() -> [JSONValue] { [["class": "a.B", "type": "sink"]] }

        func connector(_ name: String) -> SQLConnector {
            SQLConnector(name: name, className: "a.B", status: status)
        }

        func create(_ name: String, _ settings: ConnectorCommand.Settings) throws -> JSONValue {
            let pairs = settings.pairs.map { "\($0.name)=\($0.value)" }
            throw SQLConnectorProblem("\(name): \(pairs.joined(separator: " "))", status: 409)
        }
    }

    /// The statement's rows and sentences, or its error.
    private func outcome(of text: String) async throws -> String {
        let log = try Shop().log
        var connection = SQLConnection(
            try CatalogLog(.log(log), SQLQueryOptions()), topics: LogTopics(log))
        connection.connectors = Rebalancing()
        var lines: [String] = []
        do {
            try await connection.run(SQLStatement.parse(text)[0]) { output in
                switch output {
                case .columns: break
                case .rows(let rows): lines += rows.flatMap(\.values).map(\.description)
                case .message(let sentence), .warning(let sentence): lines.append(sentence)
                }
            }
        } catch {
            return "\((error as? SQLError)?.message ?? "\(error)")"
        }
        return lines.joined(separator: "|")
    }

    private static let outcomes: [(String, String)] = [
        (
            #"create source connector a with ('a.b'='it''s', "c"=-1.50, `d`=TRUE, e=7)"#,
            "A: a.b=it's c=-1.50 d=true E=7"
        ),
        ("CREATE SINK CONNECTOR IF NOT EXISTS `out` WITH (a=1)", "Connector out already exists"),
        ("CREATE SINK CONNECTOR IF NOT EXISTS \"new\" WITH (a=1)", "new: A=1"),
        (
            "CREATE SOURCE CONNECTOR j WITH ('connector.class'='io.confluent.connect.jdbc.JdbcSourceConnector', 'key'='id', 'transforms'='t')",
            "transforms=t,ksqlCreateKey,ksqlExtractString"
        ),
        ("DROP CONNECTOR `out`", "dropped the connector out|its slot stays"),
        ("DROP CONNECTOR out", "there is no connector OUT; a bare name is in upper case"),
        ("DROP CONNECTOR IF EXISTS other", "Connector 'OTHER' does not exist."),
        ("LIST SINK CONNECTORS", "out|sink|a.B|WARNING (0/1 tasks RUNNING)|no disk"),
        ("DESCRIBE CONNECTOR `out`", "|its topics are not known: it is off"),
        ("SHOW CONNECTOR PLUGINS", "a.B|sink|"),
        ("CREATE CONNECTOR a WITH (a=1)", "write CREATE SOURCE CONNECTOR or CREATE SINK"),
        ("CREATE SINK CONNECTOR a WITH ('a'=1, \"a\"=2)", "given twice"),
        ("CREATE SINK CONNECTOR a WITH (tasks.max=1)", "put the name of a setting in quotes"),
        ("DROP CONNECTOR my-sink", "put a name with - in backticks"),
        ("DESCRIBE CONNECTOR 'out'", "bare or in backticks"),
        ("DROP CONNECTOR ``", "the name of a connector"),
    ]

    @Test("names and settings follow ksqlDB's rules, and a 409 alone does not mean a taken name")
    func statements() async throws {
        for (text, expected) in Self.outcomes {
            let found = try await outcome(of: text)
            #expect(found.contains(expected), "\(text)")
        }
        #expect(try await outcome(of: "SHOW SOURCE CONNECTORS") == "")
    }

    @Test(
        "no value is repeated, however its quotes are misplaced",
        arguments: [
            "'p'='Zq$'", "'p'='Zq' -- 'old'='Zq'\n", "'p'=Zq", "'p'=\"Zq\"", "'p' 'Zq'",
            "'p'='a'Zq'b'", "'p'='a'$'b'", "'p'='a')Zq('b'", "'p'='Zq", "'p'='a''Zq', 'p'='Zq'",
        ])
    func secrets(settings: String) {
        let text = "SHOW TOPICS; CREATE SINK CONNECTOR a WITH (\(settings));"
        var shown = SQLStatement.quotablePart(of: text)
        do { shown += "\(try SQLStatement.parse(text))" } catch { shown += error.message }
        #expect(!shown.contains("Zq") && !shown.contains("$"), "\(shown)")
    }

    @Test("a quote that an earlier statement leaves open does not bring a password into the error")
    func openQuote() {
        let text = #"SET 'a; CREATE SINK CONNECTOR a WITH ("password"='Zq', "b"='c);"#
        let error = #expect(throws: SQLError.self) { try SQLStatement.parse(text) }
        #expect(error?.message.hasSuffix("check that the quote on line 1 is closed") == true)
    }

    @Test("an error still quotes a query of Debezium's records")
    func quotedQuery() {
        let text = "SELECT source->connector, source, connector, class FROM changes WHERE"
        #expect(SQLStatement.quotablePart(of: text) == text)
        #expect(SQLStatement.mayHoldSecrets("create Sink\r\n\tCONNECTOR a"))
    }

    @Test("streams and tables can still be called connector and connectors")
    func oldNames() async throws {
        let shop = try Shop()
        for name in ["connector", "connectors"] {
            let result = try await shop.log.execute(
                sql: """
                    CREATE STREAM \(name) (n INT) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON', PARTITIONS=1);
                    DESCRIBE \(name); DESCRIBE \(name) EXTENDED; DESCRIBE EXTENDED \(name);
                    SELECT * FROM \(name); DROP STREAM \(name)
                    """)
            #expect(result.rows.map { $0["column"].description } == ["N", "N", "N"])
        }
    }

    @Test("a program has no connectors, and no instance starts with a statement about them")
    func refusals() async throws {
        let shop = try Shop()
        #expect(await shop.refusal("SHOW CONNECTORS").contains("or use apus sql"))
        let error = await #expect(throws: SQLError.self) {
            try await shop.log.run(sql: "CREATE SINK CONNECTOR a WITH (a=1)", until: .end)
        }
        #expect(error?.message.contains("run it separately") == true)
    }
}
