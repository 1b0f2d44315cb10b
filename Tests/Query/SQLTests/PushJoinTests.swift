import ApusEventsSQL
import Testing

@Suite("Push queries with joins", .timeLimit(.minutes(5))) struct PushJoinTests {
    private let shop: Shop
    private let select = "SET 'auto.offset.reset' = 'earliest'; SELECT"

    init() async throws { shop = try await Shop.declared() }

    @Test("a record from the future makes no other late")
    func future() async throws {
        try await shop.feed("o 99999999999999 z x,0", "p 5 a x,2", "o 6 a x,1")
        try await shop.log.query(
            "\(select) o.n, p.n FROM o LEFT JOIN p WITHIN 1 SECOND GRACE PERIOD 0 SECONDS ON o.k = p.k EMIT CHANGES LIMIT 1",
            onWarning: ignore
        ) { #expect($0.values == [1, 2]) }
    }

    @Test("a row meets the table's earlier rows that arrive with it, however many they are")
    func together() async throws {
        try await shop.feed("o 0 a x,0")
        let filler = RecordBytes(String(repeating: "x", count: 20_000) + ",0")
        var found: [SQLValue] = []
        try await shop.log.query(
            "\(select) c.n FROM o LEFT JOIN c ON o.k = c.k EMIT CHANGES LIMIT 2", onWarning: ignore
        ) { row in
            found += row.values
            guard found.count == 1 else { return }
            try await shop.log.transaction { output in
                for value in Array(repeating: filler, count: 100) + ["x,7"] {
                    output.append(NewRecord(value, key: "a", timestamp: 1), to: "c", partition: 0)
                }
                output.append(NewRecord("x,1", key: "a", timestamp: 2), to: "o", partition: 0)
            }
        }
        #expect(found == [.null, 7])
    }

    @Test("the key indexes of its state count towards its memory")
    func indexes() async throws {
        try await shop.log.backend.grow("o", to: 8)
        try await shop.feed("o 0 a x,0")
        var options = SQLQueryOptions()
        options.memoryLimit = 200_000
        let error = await #expect(throws: SQLError.self) {
            try await shop.log.query(
                "\(select) c.n FROM o LEFT JOIN c ON o.k = c.k EMIT CHANGES LIMIT 1",
                options: options, onWarning: ignore
            ) { _ in }
        }
        #expect(error?.kind == .memoryLimit)
    }
}
