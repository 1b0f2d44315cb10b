import ApusEventsSQL
import Testing

/// A store in memory whose topics are written from text.
struct Shop {
    /// Put before a statement.
    static let ksqlDB = "SET 'sql.dialect' = 'ksqldb'; "
    static let latest = "SET 'auto.offset.reset' = 'latest'; "

    let log: EventLog

    init() throws { log = try LogStore.inMemory().log }
    init(log: EventLog) { self.log = log }

    /// Each line is a key, a space and a value, where `-` is null. Its timestamp is 1000 times its number.
    func write(_ name: String, _ lines: [String]) async throws {
        try await log.ensure(topic(name), keeping: .forever)
        try await append(lines, to: name)
    }

    private func topic(_ name: String) -> EventTopic<String?, String?> {
        EventTopic(name, key: .optional(.utf8), value: .optional(.utf8))
    }

    /// As `write`, to a topic that exists.
    func append(_ lines: [String], to name: String) async throws {
        let topic = topic(name)
        try await log.append { output in
            for (number, line) in lines.enumerated() {
                let parts = line.split(separator: " ", maxSplits: 1).map {
                    $0 == "-" ? nil : String($0)
                }
                try output.append(
                    parts[1], key: parts[0], to: topic, timestamp: Int64(number) * 1000)
            }
        }
    }

    /// The rows' values with commas between them, and then the warnings.
    func ask(_ text: String, _ parameters: [SQLValue] = []) async throws -> [String] {
        let result = try await log.query(text, parameters)
        return result.rows.map { $0.values.map(\.description).joined(separator: ",") }
            + result.warnings
    }

    func refusal(_ text: String, options: SQLQueryOptions = SQLQueryOptions()) async -> String {
        do { return "accepted: \(try await log.query(text, options: options).rows)" } catch {
            return "\(error)"
        }
    }
}

extension Shop {
    /// Has the streams `o` and `p` and the table `c`, each of a key `k` and the values `g` and `n`.
    static func declared() async throws -> Shop {
        let shop = try Shop()
        for (kind, name, key) in [
            ("STREAM", "o", "KEY"), ("STREAM", "p", "KEY"), ("TABLE", "c", "PRIMARY KEY"),
        ] {
            try await shop.log.execute(
                sql: "CREATE \(kind) \(name) (k STRING \(key), g STRING, n INT) "
                    + "WITH (KAFKA_TOPIC = '\(name)', VALUE_FORMAT = 'DELIMITED', PARTITIONS = 1)")
        }
        return shop
    }

    /// Appends records such as `o 5 key value`, with their topics and times, and runs all queries after each.
    func feed(_ records: String...) async throws {
        for parts in records.map({ $0.split(separator: " ").map { $0 == "-" ? nil : String($0) } })
        {
            let topic = EventTopic<String?, String?>(parts[0]!, key: .utf8, value: .utf8)
            try await log.append(parts[3], key: parts[2], to: topic, timestamp: Int64(parts[1]!))
            try await log.run(sql: "", until: .end)
        }
    }

    func records(_ name: String) async throws -> [LogRecord] {
        let topic = EventTopic<RecordBytes?, RecordBytes?>(
            name, key: .recordBytes, value: .recordBytes)
        return try await log.read(topic, until: .end) {
            try await $0.reduce(into: []) { $0.append($1.raw) }
        }
    }

    /// Each record of a stream or a table, as a row.
    func changes(_ name: String) async throws -> [String] {
        var rows: [String] = []
        let text =
            "SET 'auto.offset.reset' = 'earliest'; SELECT * FROM \(name) EMIT CHANGES LIMIT \(try await records(name).count)"
        try await log.query(text, onWarning: ignore) {
            rows.append($0.values.map(\.description).joined(separator: ","))
        }
        return rows
    }

    /// The statements' messages and warnings, or their error.
    @discardableResult func execute(_ text: String) async -> String {
        do {
            let result = try await log.execute(sql: text)
            return (result.messages + result.warnings).joined(separator: "\n")
        } catch { return "\(error)" }
    }
}

func ignore(_ warning: String) {}
