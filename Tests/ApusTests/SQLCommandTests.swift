internal import ApusBrokerHarness
internal import ApusPrimitives
internal import LogCore
internal import Testing

@testable internal import apus

@Suite("apus sql") struct SQLCommandTests {
    @Test("results are a table, JSON or CSV, and users' text stays text")
    func forms() async throws {
        let desk = try Desk()
        await desk(
            "produce Shop-eu",
            input: #"{"s":"=1+\u001b1","n":-2}"# + "\n" + #"{"s":"a,\"b\"","more":[1]}"#)
        let query = "\u{feff}-- saved by an editor\r\nSELECT * FROM shop-eu;\r\n"
        #expect(
            await desk("sql", input: query) == [
                "s n more", #"=1+\u{1b}1 -2 null"#, #"a,"b" null [1]"#,
            ])
        #expect(await desk("sql --json", input: query).first == #"{"s":"=1+\u001b1","n":-2}"#)
        #expect(
            await desk("sql --csv", input: query) == [
                "s,n,more", "\"'=1+\u{1b}1\",-2,", #""a,""b""",,[1]"#,
            ])
        #expect(await desk("sql", input: "SHOW TOPICS") == ["topic", "Shop-eu"])
        #expect(await desk("sql", input: "DESCRIBE `Shop-eu`").contains("n BIGINT 1 -2"))
    }

    @Test("a mistake is pointed at, and nothing of its script runs")
    func mistakes() async throws {
        let desk = try Desk()
        await desk("topic create orders")
        let wrong = await desk.run("sql", input: "SELECT 1;\nSELECT a FORM orders")
        #expect(wrong.code == .usage && wrong.output.isEmpty)
        #expect(
            wrong.errors.hasSuffix("did you mean FROM?\n  SELECT a FORM orders\n           ^\n"))
        let missing = await desk.run("sql", input: "SELECT * FROM odrers")
        #expect(missing.code == .failed && missing.errors.contains("did you mean orders?"))
        let declared = await desk.run(
            "sql", input: "CREATE STREAM s (n INT) WITH (KAFKA_TOPIC = 'order', FORMAT = 'JSON')")
        #expect(declared.errors.contains("did you mean orders?"))
        await desk("produce orders", input: "\0\0\0\0\0\0\0\u{7}")
        let number = await desk.run(
            "sql --csv", input: "SELECT CAST(ROWVALUE AS BIGINT) FROM orders")
        #expect(number.output.contains("7") && number.errors.isEmpty)
    }

    @Test("bounds narrow a read of a cluster and of an open store without losing a record")
    func bounds() async throws {
        let desk = try Desk()
        let store = try await LogStore.open(desk.place.path + "/store")
        let topic = try await store.openTopic("t", partitions: 2)
        await desk("topic create t --partitions 2 --config retention.ms=-1")
        let times: [Int64] = [10, 30, 20, 40]
        for partition in 0..<2 {
            for time in times { try await topic.partition(partition).append("{}", timestamp: time) }
            await desk(
                "produce t --from-json -p \(partition)",
                input: times.map { #"{"value":"{}","timestamp":\#($0)}"# }.joined(separator: "\n"))
        }
        let counts: KeyValuePairs = [
            "ROWTIME >= 25": 4, "ROWTIME < 25": 4,
            "ROWOFFSET BETWEEN 1 AND 2 AND 1 = ROWPARTITION": 2,
            "ROWOFFSET > 2 AND ROWTIME > 15": 2, "ROWOFFSET > 99": 0, "ROWPARTITION > 1": 0,
            "ROWOFFSET = 0 OR ROWPARTITION = 1": 5,
        ]
        for command in ["sql --csv", "sql --csv --store \(desk.place.path)/store"] {
            let script = counts.map { "SELECT COUNT(*) AS n FROM t WHERE \($0.key);" }.joined()
            #expect(
                await desk(command, input: script).compactMap { Int($0) } == counts.map(\.value))
            let followed = await desk(
                "\(command) --from-beginning", input: "SELECT COUNT(*) FROM t EMIT CHANGES LIMIT 8")
            #expect(followed.last == "8")
        }
        try await store.close()
    }

    @Test("a prompt goes on after an error, and takes a statement of several lines")
    func prompt() async throws {
        var lines = ["SELEC;", "SELECT ';", "' = '' AS same", ";", "quit", "SELECT 5;"][...]
        let outcome = try await Desk().run("sql") { $0.ask = { _, _ in lines.popFirst() } }
        #expect(outcome.code == .success && outcome.output == "same\nfalse\n(1 row)\n")
        #expect(outcome.errors.contains("did you mean SELECT?"))
    }
}
