import ApusEventsSQL
import Testing

@Suite("The planner", .timeLimit(.minutes(5))) struct PlannerTests {
    private let shop: Shop

    /// Sale n is of part n % 50, to buyer n % 20, who lives in town n % 4.
    init() async throws {
        shop = try Shop()
        let note = String(repeating: "x", count: 200)
        try await shop.write(
            "sales",
            (0..<600).map {
                #"- {"sale":\#($0),"sold_to":\#($0 % 20),"sold":\#($0 % 50),"note":"\#(note)"}"#
            })
        try await shop.write("parts", (0..<50).map { #"- {"part":\#($0),"cents":\#($0 * 10)}"# })
        try await shop.write(
            "buyers", (0..<25).map { #"- {"buyer":\#($0),"lives_in":\#($0 % 4)}"# })
        try await shop.write("towns", (0..<4).map { #"- {"town":\#($0),"name":"t\#($0)"}"# })
    }

    @Test(
        "columns need no qualifier",
        arguments: [
            (
                "COUNT(*) FROM towns, parts, buyers, sales WHERE sold_to = buyer AND sold = part AND lives_in = town AND name = 't1'",
                "150"
            ),
            ("COUNT(*) FROM sales JOIN buyers ON sold_to = buyer", "600"),
            (
                "t.name, COUNT(*) FROM towns t JOIN buyers ON town = lives_in GROUP BY name ORDER BY 2 DESC LIMIT 1",
                "t0,7"
            ),
            (
                "COUNT(*) FROM towns WHERE EXISTS (SELECT 1 FROM buyers WHERE lives_in = town HAVING COUNT(*) > town + 4)",
                "2"
            ),
            (
                "COUNT(*) FROM buyers WHERE NOT EXISTS (SELECT * FROM sales WHERE sold_to = buyer)",
                "5"
            ),
            (
                "COUNT(*), COUNT(sale) FROM buyers LEFT JOIN sales ON sold_to = buyer AND sale < 3",
                "25,3"
            ),
            ("COUNT(*) FROM buyers LEFT JOIN sales ON sold_to = buyer WHERE sale IS NULL", "5"),
            (
                "COUNT(*) FROM sales, parts WHERE (sold = part AND cents = 10) OR (sold = part AND sale = 7)",
                "13"
            ),
            (
                "SUM(sale) FROM sales, parts WHERE sold = part AND sale = (SELECT MIN(sale) FROM sales WHERE sold = part)",
                "1225"
            ),
            (
                "MAX(n) FROM (SELECT town AS t, COUNT(*) AS n FROM towns, buyers WHERE town = lives_in GROUP BY town) c, towns WHERE t = town",
                "7"
            ),
        ])
    func unqualified(text: String, row: String) async throws {
        #expect(try await shop.ask("SELECT " + text) == [row])
    }

    @Test(
        "a subquery's join keeps the names of its columns, unless it has one twice",
        arguments: ["'", ""])
    func stars(quote: String) async throws {
        try await shop.log.execute(
            sql: """
                CREATE STREAM towns (town INT, name STRING) WITH (KAFKA_TOPIC = 'towns', VALUE_FORMAT = 'JSON');
                CREATE STREAM buyers (buyer INT, lives_in INT) WITH (KAFKA_TOPIC = 'buyers', VALUE_FORMAT = 'JSON')
                """)
        let (towns, buyers) = ("\(quote)towns\(quote)", "\(quote)buyers\(quote)")
        let joined = "FROM \(towns) t JOIN \(buyers) b ON town = lives_in WHERE buyer < 2"
        for (text, rows) in [
            (
                "WITH j AS (SELECT t.* \(joined)) SELECT name FROM \(towns) WHERE town NOT IN (SELECT town FROM j)",
                ["t2", "t3"]
            ),
            ("SELECT name, buyer FROM (SELECT * \(joined)) j", ["t0,0", "t1,1"]),
            (
                "SELECT MAX(town), MIN(b_name) FROM (SELECT * FROM \(towns) a JOIN \(towns) b USING (town)) j",
                ["3,t0"]
            ),
            ("SELECT MAX(town) FROM (SELECT a.town FROM \(towns) a, \(towns) b) j", ["3"]),
        ] {
            #expect(try await shop.ask(text) == rows, "\(text)")
        }
        let twice = await shop.refusal("SELECT name FROM (SELECT * FROM \(towns) a, \(towns) b) j")
        #expect(twice.lowercased().contains("a_name"))
    }

    @Test("an alias does not hide a column in silence")
    func alias() async {
        let text = "SELECT buyer AS lives_in, COUNT(*) FROM buyers GROUP BY lives_in"
        #expect(await shop.refusal(text).contains("choose another alias"))
    }

    @Test("a name that two sources have is refused")
    func ambiguous() async {
        #expect(await shop.refusal("SELECT sale FROM sales a, sales b").contains("a.sale"))
    }

    @Test("the smaller side is held, and only its rows that the filter leaves")
    func memory() async {
        var options = SQLQueryOptions()
        options.memoryLimit = 60_000
        for text in [
            "SELECT MAX(LEN(note)) FROM buyers JOIN sales ON sold_to = buyer",
            "SELECT MAX(LEN(b.note)) FROM sales a JOIN sales b ON a.sale = b.sale WHERE b.sale = 17",
        ] {
            #expect(await shop.refusal(text, options: options).hasPrefix("accepted"), "\(text)")
        }
        let whole = "SELECT MAX(a.note || b.note) FROM sales a JOIN sales b ON a.sale = b.sale"
        #expect(await shop.refusal(whole, options: options).contains("needs more than"))
    }

    @Test("EXPLAIN shows the stages, and what runs in columns")
    func explain() async throws {
        let lines = try await shop.ask(
            "EXPLAIN SELECT lives_in, COUNT(*) FROM buyers, sales WHERE sold_to = buyer AND sale < 9 "
                + "AND REVERSE(note) <> 'x' GROUP BY lives_in ORDER BY 1 LIMIT 2")
        #expect(
            lines == [
                "read sales (about 600 rows), in columns", "  filter sale < 9, in columns",
                "  filter REVERSE(note) <> 'x', row by row",
                "join buyers (about 25 rows), in columns",
                "  held in memory by buyer = sold_to", "group by lives_in for COUNT(), row by row",
                "sort by lives_in", "keep 2 rows",
            ])
    }
}
