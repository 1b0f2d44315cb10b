import ApusCatalogs
import ApusEventsSQL
import Testing

@Suite("Queries for a client", .timeLimit(.minutes(5))) struct ConnectionTests {
    private let shop: Shop

    init() async throws { shop = try await Shop.declared() }

    private func connection(memoryLimit: Int = 1 << 20, isStopped: @escaping () -> Bool = { false })
        throws -> SQLConnection
    {
        var options = SQLQueryOptions()
        options.memoryLimit = memoryLimit
        return SQLConnection(
            try CatalogLog(.log(shop.log), options), topics: LogTopics(shop.log),
            isStopped: isStopped)
    }

    @Test("a query asks before each row whether it is still wanted")
    func stopping() async throws {
        try await shop.write("o", (0..<100).map { "k x,\($0)" })
        var questions = 0
        var connection = try connection {
            questions += 1
            return false
        }
        try await connection.run(SQLStatement.parse("SELECT MASK(g) FROM o")[0]) { _ in }
        #expect(questions >= 100)
        var counts: [Int] = []
        for call in ["COUNT", "ARRAY_AGG"] {
            questions = 0
            let text = "SELECT \(call)(g) OVER (ROWS UNBOUNDED PRECEDING) FROM o"
            try await connection.run(SQLStatement.parse(text)[0]) { _ in }
            counts.append(questions)
        }
        #expect(counts[1] >= counts[0] + 80, "a result that reads its whole frame asks too")
    }

    @Test(
        "a push query that cannot remember its rows marks those too that it has never shown",
        arguments: [(1 << 20, ["0"]), (40_000, ["other", "0"])])
    func forgetting(memoryLimit: Int, deleted: [String]) async throws {
        try await shop.write("c", (0..<100).map { "\($0) x,1" } + ["other x,0", "0 x,0"])
        var connection = try connection(memoryLimit: memoryLimit)
        connection.marksDeletions = true
        connection.session.settings.startsAtEarliest = true
        let text = "SELECT k FROM c WHERE n > 0 EMIT CHANGES LIMIT \(100 + deleted.count)"
        var found: [String] = []
        try await connection.run(SQLStatement.parse(text)[0]) { output in
            guard case .rows(let rows) = output else { return }
            found += rows.filter(\.isDeletion).map(\.values[0].description)
        }
        #expect(found == deleted)
    }
}
