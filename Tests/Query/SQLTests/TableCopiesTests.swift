import ApusCatalogs
import ApusEventsSQL
import Testing

@Suite struct TableCopiesTests {
    /// Counts the records that queries get.
    private final class Pulls: SQLTopics {
        let copies: TableCopies
        var delivered = 0

        init(_ copies: TableCopies) { self.copies = copies }

        func names() -> [String]? { nil }

        nonisolated(nonsending) func read(_ scan: SQLScan, _ take: Take) async throws {
            try await copies.read(scan) { records in
                delivered += records.count
                return try await take(records)
            }
        }
    }

    private let store: LogStore

    init() async throws {
        store = try LogStore.inMemory()
        for name in ["t", "u"] {
            try create(name)
            try write(["a 1", "b 2", "a 3", "c 4", "c -"], to: name)
            try await store.log.execute(
                sql: "CREATE TABLE \(name) (k STRING PRIMARY KEY, n INT, h BYTES HEADER('h')) "
                    + "WITH (KAFKA_TOPIC = '\(name)', VALUE_FORMAT = 'DELIMITED', SKIP_SCHEMA_ERRORS = TRUE)"
            )
        }
    }

    private func create(_ name: String) throws { _ = try store.createTopic(name) }

    /// Each line is a key, a space and a value, where `-` is null.
    private func write(_ lines: [String], to name: String = "t", partition: Int = 0) throws {
        for line in lines {
            let parts = line.split(separator: " ").map { $0 == "-" ? nil : RecordBytes(String($0)) }
            try store.topic(name).partition(partition).append(
                parts[1], key: parts[0], headers: [LogHeader("h", parts[1])])
        }
    }

    private func compactTombstonesAway() throws {
        let topic = try store.topic("t")
        var settings = TopicSettings.compacted
        (settings.compaction.deletedKeyRetention, settings.compaction.dirtyRatio) = (.zero, 0)
        settings.segmentAge = .milliseconds(1)
        try topic.update(settings)
        for _ in 0..<1000 {
            if try topic.partition(0).read(from: .earliest).allSatisfy({ $0.value != nil }) {
                return
            }
            try write(["f 9"])
            try store.runHousekeeping()
        }
        Issue.record("compaction has kept a tombstone")
    }

    /// Expects the rows that the topic gives. Returns how many records the query has read.
    @discardableResult
    private func pull(_ source: String, _ copies: TableCopies) async throws -> Int {
        let text =
            "SELECT k, n, h, ROWTIME AS a, ROWPARTITION AS b, ROWOFFSET AS c FROM \(source) ORDER BY k"
        let pulls = Pulls(copies)
        var connection = SQLConnection(
            try CatalogLog(.log(store.log), SQLQueryOptions()), topics: pulls)
        var rows: [SQLRow] = []
        try await connection.run(SQLStatement.parse(text)[0]) {
            if case .rows(let more) = $0 { rows += more }
        }
        let expected = try await store.log.query(text).rows
        #expect(rows.map(\.values) == expected.map(\.values), "\(source)")
        return pulls.delivered
    }

    @Test("whole keys are looked up, and anything else scans")
    func lookups() async throws {
        let copies = TableCopies(store.log, limit: (1 << 20, "limit"))
        for (filter, count) in [
            ("k = 'a'", 1), ("'a' = k AND n = 1", 1), ("k IN ('a', 'c', 'a', 'z')", 2),
            ("k = 'a' OR k = 'b'", 2),
            ("k = 'a' OR n = 2", 5), ("k NOT IN ('a')", 5), ("k > 'a'", 5),
            ("k IN ('a', LCASE('B'))", 5),
        ] {
            #expect(try await pull("t WHERE \(filter)", copies) == count, "\(filter)")
        }
        await copies.close()
    }

    @Test("concurrent pulls give the topic's rows, whatever has happened to it")
    func changes() async throws {
        let copies = TableCopies(store.log, limit: (1 << 20, "limit"), trustedLag: 0)
        func check() async throws {
            let cancelled = Task { try await pull("t", copies) }
            async let scanned = pull("t", copies)
            cancelled.cancel()
            #expect(try await pull("t WHERE k IN ('a', 'b')", copies) < scanned)
            _ = await cancelled.result
        }
        try await check()
        try write(["a unreadable", "- 5", "d 6"])
        try await check()
        try await store.log.backend.trim(before: [Place("t", 0): 2])
        try await check()
        try await store.log.backend.grow("t", to: 2)
        try write(["a -", "b 7"], partition: 1)
        try await check()
        try await store.log.backend.delete("t")
        try create("t")
        try write((0..<10).map { "a \($0)" } + ["e 8"])
        try await check()
        try write(["a -", "f 9"])
        try compactTombstonesAway()
        try await check()
        await copies.close()
    }

    @Test("copies stay within their limit, and a table without room is read from its topic")
    func limits() async throws {
        let copies = TableCopies(store.log, limit: (500, "limit"))
        for name in ["t", "u", "t"] {
            #expect(try await pull("\(name) WHERE k = 'a'", copies) == 1)
            #expect((251...500).contains(copies.bytes))
        }
        try write((0..<20).map { "\($0) 1" })
        #expect(try await pull("t WHERE k = 'a'", copies) == 25)
        #expect(copies.bytes == 0)
        await copies.close()

        let small = TableCopies(store.log, limit: (100, "limit"))
        #expect(try await pull("u WHERE k = 'a'", small) == 5)
        await small.close()

        var log = store.log
        log.stateDirectory = "/dev/null/state"
        #expect(try await pull("u WHERE k = 'a'", TableCopies(log, limit: (500, "limit"))) == 5)
    }
}
