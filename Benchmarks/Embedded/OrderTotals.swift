internal import ApusEventsClient
internal import ApusJSONText
internal import ApusPrimitives

/// Each customer's number and sum of larger orders, as a persistent query and as a job written by hand.
///
/// Both read JSON, and write JSON for every change, exactly once. The job filters before it re-keys,
/// moves only the amount, and keeps binary state.
enum OrderTotals {
    static let leastCents = 2000

    static func sql(from input: String, to output: String) -> String {
        """
        SET 'auto.offset.reset' = 'earliest';
        CREATE STREAM orders (customer STRING, cents BIGINT)
            WITH (KAFKA_TOPIC = '\(input)', VALUE_FORMAT = 'JSON');
        CREATE TABLE totals WITH (KAFKA_TOPIC = '\(output)') AS
            SELECT customer, COUNT(*) AS n, SUM(cents) AS total FROM orders
            WHERE cents >= \(leastCents) GROUP BY customer EMIT CHANGES;
        """
    }

    static func declare(
        from input: EventTopic<String, String>, to output: EventTopic<String, String>,
        in job: inout StreamJob
    ) {
        let amounts = job.rekey("by-customer", key: .utf8, value: RecordCodec<Int64>.integer) {
            (step, amounts: EventTopic<String, Int64>) in
            step.on(input) { _, text, context in
                let order = try JSONValue(parsing: text)
                guard let cents = order["cents"]?.int64, cents >= leastCents,
                    let customer = order["customer"]?.text
                else { return }
                try context.append(cents, key: customer, to: amounts)
            }
        }
        // The count is in the upper half and the sum in the lower, so a record changes one value.
        let totals: JobState<String, Int128> = job.state("totals", key: .utf8, value: .integer)
        job.on(amounts) { customer, cents, context in
            let both = (try context.get(customer, from: totals) ?? 0) + 1 << 64 + Int128(cents)
            try context.set(both, for: customer, in: totals)
            let (count, total) = (Int64(both >> 64), Int64(truncatingIfNeeded: both))
            try context.append(#"{"N":\#(count),"TOTAL":\#(total)}"#, key: customer, to: output)
        }
    }
}
