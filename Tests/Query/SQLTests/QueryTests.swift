import ApusEventsSQL
import Testing

@Suite("SQL on a topic that declares nothing") struct QueryTests {
    @Test("members are typed one by one, and names match without case only if that is unambiguous")
    func members() async throws {
        let shop = try Shop()
        try await shop.write(
            "t", [#"k { "ID" : 1 }"#, #"- {"Id":"x","\u0069d":2.5,"ID":0}"#, #"- {"ID":1,"Id":2}"#])
        let lines = try await shop.ask(
            "SELECT id, `ID` AS exact, ROWKEY, ROWOFFSET, ROWTIME FROM t")
        #expect(lines.prefix(3) == ["1,1,k,0,0", "2.5,0,null,1,1000", "null,1,null,2,2000"])
        #expect(
            lines.count == 4
                && lines[3].hasPrefix("id is null in 1 record of t with several members"))
        #expect(
            try await shop.ask("SELECT ID FROM t WHERE ROWOFFSET < 2 ORDER BY id").prefix(2) == [
                "1", "0",
            ])
        let rows = try await shop.log.query("SELECT * FROM t LIMIT 1").rows
        #expect(rows.map(\.description) == [#"{"ROWKEY":"k","ID":1}"#])
    }

    @Test("whatever a query passes over is counted")
    func warnings() async throws {
        let shop = try Shop()
        try await shop.write(
            "t", [#"a {"name":"x","at":{"city":"Oslo"}}"#, "b -", #"c {"name":"#, "d text"])
        let lines = try await shop.ask(
            Shop.ksqlDB + "SELECT name, MAX(nmae), MAX(at->ctiy) FROM t GROUP BY name")
        let expected = [
            "x,null,null", "leaves out 1 record without a value",
            "2 records of t could not be decoded. The first is at offset 2",
            "2 rows with a null in GROUP BY", "has nmae; did you mean name?",
            "has ctiy; did you mean city?",
        ]
        #expect(lines.elementsEqual(expected) { $0.contains($1) }, "\(lines)")
        #expect(
            try await shop.ask("SELECT ROWKEY FROM t WHERE ROWVALUE IS NULL OR ROWVALUE = 'text'")
                == ["b", "d"])
    }

    @Test("strings that are not UTF-8 are not merged into one")
    func latin1() async throws {
        let log = try Shop().log
        let topic = EventTopic<RecordBytes?, RecordBytes?>(
            "t", key: .recordBytes, value: .recordBytes)
        try await log.ensure(topic, keeping: .forever)
        for letter in [0xf6, 0xfc] as [UInt8] {
            try await log.append(
                RecordBytes(Array(#"{"n":""#.utf8) + [letter, 0x22, 0x7d]), to: topic)
        }
        let result = try await log.query("SELECT n FROM t")
        #expect(result.rows.map { $0["n"] } == [.null, .null])
        #expect(
            result.warnings.count == 1
                && result.warnings[0].hasPrefix("2 records of t could not be decoded"))
    }

    @Test("a join tells its sides apart, and says when types keep it from matching")
    func joins() async throws {
        let shop = try Shop()
        try await shop.write("a", (1...3).map { #"- {"id":\#($0),"v":"a"}"# })
        try await shop.write(
            "b", [#"1 {"id":1,"v":"old"}"#, #"2 {"id":2}"#, #"1 {"id":1,"v":"b"}"#, "2 -"])
        let from = "FROM a LEFT JOIN TABLE(b) ON a.id = b.id"
        #expect(try await shop.ask("SELECT COUNT(id), COUNT(b.id), MAX(b.v) \(from)") == ["3,1,b"])
        #expect(
            await shop.refusal("SELECT v \(from)").contains(
                "several sources have v; write a.v or b.v"))
        #expect(
            try await shop.ask("SELECT a.id \(from) GROUP BY a.id ORDER BY id DESC LIMIT 1") == [
                "3"
            ])
        let mixed = "SELECT 1 FROM a JOIN TABLE(b) ON a.id = b.ROWKEY"
        #expect(await shop.refusal(mixed).contains("use CAST"))
        let lines = try await shop.ask(Shop.ksqlDB + mixed)
        #expect(lines.count == 1 && lines[0].contains("3 rows could join nothing"))
    }

    @Test("collections keep their order, and a sum outgrows BIGINT")
    func aggregates() async throws {
        let shop = try Shop()
        try await shop.write("t", ["2", "9223372036854775807", "2"].map { #"- {"n":\#($0)}"# })
        #expect(
            try await shop.ask(
                "SELECT SUM(n), COLLECT_LIST(n % 5), COLLECT_SET(n % 2), HISTOGRAM(n > 2) FROM t")
                == [#"9223372036854775811,[2,2,2],[0,1],{"false":2,"true":1}"#])
        #expect(
            try await shop.ask("SELECT COUNT(*), COALESCE(SUM(n), 0), AVG(n) FROM t WHERE n < 0")
                == ["0,0,null"]
        )
    }

    @Test("a parameter is never read as SQL")
    func parameters() async throws {
        let shop = try Shop()
        try await shop.write("t", [#"- {"s":"b"}"#, #"- {"s":"' OR ''='"}"#])
        #expect(
            try await shop.ask("SELECT ROWOFFSET FROM t WHERE s = ? LIMIT ?", ["' OR ''='", 5]) == [
                "1"
            ])
        #expect(try await shop.ask("SELECT s FROM t ORDER BY ?", [1]) == ["b", "' OR ''='"])
    }

    @Test("what a query holds is bounded, and the error names the setting")
    func memory() async throws {
        let shop = try Shop()
        try await shop.write("t", (0..<600).map { #"\#($0) {"n":\#($0)}"# })
        var options = SQLQueryOptions()
        options.memoryLimit = 20_000
        for text in [
            "SELECT n, COUNT(*) FROM t GROUP BY n LIMIT 1", "SELECT COUNT_DISTINCT(n) FROM t",
            "SELECT n FROM t ORDER BY n", "SELECT COUNT(*) FROM TABLE(t)", "SELECT n FROM t",
            "SELECT COUNT(*) FROM t a JOIN t b ON a.n = b.n",
        ] {
            #expect(await shop.refusal(text, options: options).contains("memoryLimit"), "\(text)")
        }
        let top = try await shop.log.query(
            "SELECT n FROM t ORDER BY n DESC LIMIT 1", options: options)
        #expect(top.rows.map { $0["n"] } == [599])
    }

    @Test("EMIT CHANGES gives each change, also of records that come later")
    func following() async throws {
        let shop = try Shop()
        try await shop.write("t", ["a {}"])
        var lines: [String] = []
        let text =
            "SET 'auto.offset.reset' = 'earliest'; SELECT ROWKEY, COUNT(*) AS n FROM t GROUP BY 1 EMIT CHANGES LIMIT 3"
        func unexpected(_ warning: String) { Issue.record("\(warning)") }
        try await shop.log.query(text, onWarning: unexpected) { row in
            lines.append("\(row["rowkey"]) \(row["n"])")
            if lines.count == 1 { try await shop.write("t", ["b {}", "a {}"]) }
        }
        #expect(lines == ["a 1", "b 1", "a 2"])
    }
}
