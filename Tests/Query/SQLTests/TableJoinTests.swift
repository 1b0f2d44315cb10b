import ApusEventsSQL
import ApusPrimitives
import Testing

@testable import ApusSQL

@Suite("Joins of tables", .timeLimit(.minutes(5))) struct TableJoinTests {
    private let shop: Shop

    /// Beside `c`, there are the tables `d` and `e` of the same columns, with several partitions.
    init() async throws {
        shop = try await Shop.declared()
        for (name, partitions) in [("d", 3), ("e", 2)] {
            try await shop.log.execute(
                sql: "CREATE TABLE \(name) (k STRING PRIMARY KEY, g STRING, n INT) "
                    + "WITH (KAFKA_TOPIC = '\(name)', VALUE_FORMAT = 'DELIMITED', PARTITIONS = \(partitions))"
            )
        }
    }

    private func define(_ text: String) async throws { try await shop.log.execute(sql: text) }

    @Test("a change on either side changes the result, and only a row that was shown is deleted")
    func changes() async throws {
        try await define(
            """
            CREATE TABLE own AS SELECT d.k, c.n, d.n FROM c JOIN d ON c.k = d.k;
            CREATE TABLE named AS SELECT c.k, c.n, d.n FROM c JOIN d ON c.g = d.k;
            CREATE TABLE every AS SELECT c.k, c.n, d.n FROM c LEFT JOIN d ON c.g = d.k
            """)
        try await shop.feed(
            "c 1 a x,1", "d 2 x ,10", "d 3 a ,20", "d 4 x ,11", "c 5 a a,2", "d 6 x ,12", "d 7 a -",
            "c 8 a ,3", "c 9 a -")
        #expect(try await shop.changes("OWN") == ["a,1,20", "a,2,20", "a,null,null"])
        #expect(try await shop.changes("NAMED") == ["a,1,10", "a,1,11", "a,2,20", "a,null,null"])
        #expect(
            try await shop.changes("EVERY") == [
                "a,1,null", "a,1,10", "a,1,11", "a,2,20", "a,2,null", "a,3,null", "a,null,null",
            ])
    }

    @Test(
        "after any changes, the result is that of a query that ends",
        arguments: 1...3 as ClosedRange<UInt64>)
    func model(seed: UInt64) async throws {
        let selects = [
            "SELECT d.k AS k, d.n AS a, e.n AS b, c.n AS c FROM d JOIN e ON d.g = e.k LEFT JOIN c ON e.g = c.k WHERE d.n > 1",
            "SELECT y.g AS k, COUNT(*) AS a, SUM(x.n) AS b FROM d x JOIN d y ON x.g = y.k WHERE y.g > '' GROUP BY y.g",
        ]
        for (number, select) in selects.enumerated() {
            try await define("CREATE TABLE t\(number) AS \(select)")
        }
        var (dice, rowCount) = (Dice(seed: seed), 0)
        for _ in 0..<4 {
            for name in ["c", "d", "e"] {
                let lines = (0..<40).map { _ in
                    let link = dice.below(8) == 0 ? "" : "k\(dice.below(8))"
                    return "k\(dice.below(10)) "
                        + (dice.below(5) == 0 ? "-" : "\(link),\(dice.below(9))")
                }
                try await shop.append(lines, to: name)
            }
            try await shop.log.run(sql: "", until: .end)
            for (number, select) in selects.enumerated() {
                let expected = try await shop.ask(select + " ORDER BY 1")
                #expect(try await shop.ask("SELECT * FROM t\(number) ORDER BY 1") == expected)
                rowCount += expected.count
            }
        }
        #expect(rowCount > 10)
    }

    @Test("a row reaches more partners than one transaction has room for")
    func manyPartners() async throws {
        try await define("CREATE TABLE t AS SELECT c.k, LEN(d.g) AS n FROM c JOIN d ON c.g = d.k")
        try await shop.append((0..<300).map { "k\($0) x,1" }, to: "c")
        try await shop.log.run(sql: "", until: .end)
        try await shop.feed("d 1 x \(String(repeating: "y", count: 70_000)),1")
        #expect(try await shop.ask("SELECT COUNT(*), MIN(n) FROM t") == ["300,70000"])
    }

    @Test(
        "in whatever order a row's messages meet, they end in its last pair and leave nothing behind"
    )
    func interleavings() throws {
        let row = { (probe: Bytes, text: Bytes) in TableJoinMessage.row(probe: probe, packed: text)
        }
        let partner = { (probe: Bytes, text: Bytes?) in
            TableJoinMessage.partner(probe: probe, packed: text)
        }
        let (x, y) = (Bytes("x"), Bytes("y"))
        var dice = Dice(seed: 1)
        for isDeleted in (0..<400).map({ $0 % 2 == 0 }) {
            var queues = [
                [row(x, Bytes("1")), row(y, Bytes("2")), row(x, Bytes("3"))]
                    + (isDeleted ? [.deletion] : []),
                [
                    partner(x, Bytes("old")), .release(probe: x), partner(x, nil),
                    partner(x, Bytes("new")),
                ]
                    + (isDeleted ? [.release(probe: x)] : []),
                [partner(y, Bytes("other")), .release(probe: y)],
            ]
            var (stored, shown): (Bytes?, [Bytes?]?) = (nil, nil)
            while !queues.isEmpty {
                var state = try TableJoinState(stored: stored)
                let message = queues[dice.below(queues.count)].removeFirst()
                if let change = state.apply(message, isLeftJoin: false) {
                    shown = change.isDeletion ? nil : [change.left, change.right]
                }
                stored = state.stored
                queues.removeAll(where: \.isEmpty)
            }
            #expect(shown == (isDeleted ? nil : [Bytes("3"), Bytes("new")]))
            #expect((stored == nil) == isDeleted)
        }
    }

    @Test("what cannot be kept up to date is refused with its remedy")
    func refusals() async {
        for (text, words) in [
            ("c.k, o.n FROM c JOIN o ON c.k = o.k", "put the stream first"),
            ("c.k, d.n FROM c JOIN d ON c.k = d.g", "PRIMARY KEY"),
            ("d.k, c.n FROM c JOIN d ON c.g = d.k", "SELECT must have K"),
        ] {
            #expect(
                await shop.execute("CREATE TABLE t AS SELECT " + text).contains(words), "\(text)")
        }
    }
}
