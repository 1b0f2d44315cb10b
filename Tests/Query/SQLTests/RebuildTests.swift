import ApusEventsSQL
import LogCore
import Testing

@Suite("Tables that are computed again", .timeLimit(.minutes(5))) struct RebuildTests {
    private let store: LogStore
    private let shop: Shop

    init() async throws {
        store = try LogStore.inMemory()
        shop = Shop(log: store.log)
        try await shop.write("c", ["a x,1", "b x,2", "c y,4"])
        try await shop.log.run(
            sql: """
                CREATE TABLE c (k STRING PRIMARY KEY, g STRING, n INT) WITH (KAFKA_TOPIC = 'c', VALUE_FORMAT = 'DELIMITED');
                CREATE TABLE sums AS SELECT g, SUM(n) AS n FROM c GROUP BY g;
                CREATE TABLE large AS SELECT k, n FROM c WHERE n > 1;
                CREATE TABLE total AS SELECT 1 AS id, SUM(n) AS n FROM sums GROUP BY 1
                """, until: .end)
    }

    private func results() async throws -> [String] {
        try await shop.log.run(sql: "", until: .end)
        var rows: [String] = []
        for name in ["sums", "large", "total"] {
            rows += try await shop.ask("SELECT * FROM \(name) ORDER BY 1")
        }
        return rows
    }

    private func jobs() async throws -> SQLValue? {
        try await shop.log.execute(sql: "EXPLAIN CTAS_SUMS_1").rows.first { $0.values[0] == "job" }?
            .values[1]
    }

    @Test(
        "after its source's topic is created again, a table and its readers lose the old rows",
        arguments: [1, 3])
    func createdAgain(partitions: Int) async throws {
        try await store.deleteTopic("c")
        _ = try await store.createTopic("c", partitions: partitions)
        try await shop.append(["b x,8", "z w,16"], to: "c")
        #expect(try await results() == ["w,16", "x,8", "b,8", "z,16", "1,24"])
        try await shop.append(["z -"], to: "c")
        #expect(try await results() == ["x,8", "b,8", "1,8"])
    }

    @Test("a corrected load is not taken for a restore, although it ends with the same record")
    func reloaded() async throws {
        try await store.deleteTopic("c")
        try await shop.write("c", ["z x,16", "b x,8", "c y,4"])
        #expect(try await results() == ["x,24", "y,4", "b,8", "c,4", "z,16", "1,28"])
    }

    @Test(
        "a table that has missed a tombstone is computed again, and one that has missed nothing is not"
    )
    func missedTombstone() async throws {
        let topic = try await store.topic("c")
        var settings = TopicSettings.compacted
        (settings.compaction.deletedKeyRetention, settings.compaction.dirtyRatio) = (.zero, 0)
        settings.segmentAge = .milliseconds(1)
        let first = try await jobs()
        try await shop.append(["d x,0"], to: "c")
        #expect(try await results() == ["x,3", "y,4", "b,2", "c,4", "1,7"])
        #expect(try await jobs() == first && first != nil)
        try await topic.update(settings)
        try await shop.append(["c -"], to: "c")
        while try await shop.records("c").contains(where: { $0.value == nil }) {
            try await topic.partition(0).append("x,0", key: "d")
            try await store.runHousekeeping()
        }
        #expect(try await results() == ["x,3", "b,2", "1,3"])
    }
}
