import ApusEventsSQL
import Testing

/// A store in memory whose topics are written from text.
struct Shop {
    let log: EventLog

    init() throws { log = try LogStore.inMemory().log }

    /// Each line is a key, a space and a value, where `-` is null. Its timestamp is 1000 times its number.
    func write(_ name: String, _ lines: [String]) async throws {
        let topic = EventTopic<String?, String?>(
            name, key: .optional(.utf8), value: .optional(.utf8))
        try await log.ensure(topic, keeping: .forever)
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
