import ApusEventsNode
import ApusEventsSQL
import ApusTestSupport
import Testing

@Suite("Persistent queries on every backend", SharedBackends(), .timeLimit(.minutes(5)))
struct PersistentSQLTests {
    @Test("the catalog is synced on a node that opts out", arguments: [false, true])
    func syncedCatalog(existsAlready: Bool) async throws {
        let node = try await Node.temporary(options: Site.options)
        try await withKafka(KafkaSettings(node.bootstrapServers)) { kafka in
            func isSynced(_ topic: String) async throws -> Bool {
                try await kafka.admin.settings(ofTopic: topic)[KafkaAdmin.syncSetting] == "true"
            }
            if existsAlready { try await kafka.admin.createTopic("_apus-sql-catalog") }
            _ = try await kafka.log.execute(
                sql:
                    "CREATE STREAM o (n INT) WITH (KAFKA_TOPIC = 'o', VALUE_FORMAT = 'JSON', PARTITIONS = 1)"
            )
            try await eventually { try await isSynced("_apus-sql-catalog") }
            #expect(try await !isSynced("o"))
        }
        _ = await node.stop()
    }

    @Test(
        "instances that start together define a query once, skip the backlog, and stop it when it is dropped",
        arguments: Backend.allCases)
    func instances(backend: Backend) async throws {
        let rig = try Rig(backend)
        var options = SQLQueryOptions()
        options.catalog = rig.name("sql")
        @discardableResult func execute(_ text: String) async throws -> [[SQLValue]] {
            try await rig.log.execute(sql: text, options: options).rows.map(\.values)
        }
        try await execute(
            """
            CREATE STREAM o (n INT) WITH (KAFKA_TOPIC = '\(rig.name("o"))', VALUE_FORMAT = 'JSON', PARTITIONS = 3);
            INSERT INTO o VALUES (-1), (-2)
            """)
        let select = "SELECT n % 4 AS r, SUM(n), COUNT(*) FROM o"
        let definition =
            "SET 'auto.offset.reset' = 'latest'; "
            + "CREATE TABLE t WITH (KAFKA_TOPIC = '\(rig.name("t"))') AS \(select) GROUP BY n % 4"
        try await withThrowingTaskGroup(of: Void.self) { group in
            for _ in 0..<2 {
                group.addTask { [options] in
                    try await rig.log.run(sql: definition, options: options)
                }
            }
            try await eventually { try await execute("SHOW QUERIES").count == 1 }
            try await execute(
                "INSERT INTO o VALUES " + (1...20).map { "(\($0))" }.joined(separator: ","))
            let expected = try await execute("\(select) WHERE n > 0 GROUP BY 1 ORDER BY 1")
            #expect(expected.first == [0, 60, 5])
            try await eventually { try await execute("SELECT * FROM t ORDER BY r") == expected }
            #expect(
                try await rig.log.execute(sql: "DROP TABLE t DELETE TOPIC", options: options)
                    .warnings == [])
            #expect(try await execute("SHOW QUERIES; SHOW TABLES") == [])
            group.cancelAll()
        }
    }
}
