import ApusEventsSQL

let log = try LogStore.inMemory().log
let sales = EventTopic<String, String>("sales", key: .utf8, value: .utf8)
try await log.ensure(sales, partitions: 2, keeping: .forever)
try await log.append(#"{"customer": "ann", "cents": 1250}"#, key: "o1", to: sales)
try await log.append(#"{"customer": "bob", "cents": 300}"#, key: "o2", to: sales)
try await log.append(#"{"customer": "ann", "cents": 4000}"#, key: "o3", to: sales)

let least: Int64 = 100
let result = try await log.query(
    "SELECT customer, SUM(cents) AS total FROM sales WHERE cents >= ? GROUP BY 1 ORDER BY 1",
    [.integer(least)])
for row in result.rows { print(row["customer"], row["total"].integer ?? 0) }
for warning in result.warnings { print(warning) }

try await log.run(
    sql: """
        CREATE STREAM sales (customer STRING, cents BIGINT)
          WITH (KAFKA_TOPIC = 'sales', VALUE_FORMAT = 'JSON');
        CREATE TABLE totals AS SELECT customer, SUM(cents) AS total FROM sales GROUP BY customer;
        """, until: .end)
print(try await log.query("SELECT total FROM totals WHERE customer = ?", ["ann"]).rows)
