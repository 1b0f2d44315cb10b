internal import ApusClient
internal import ApusPrimitives
internal import ApusWireProtocol

/// Two topics of a `StandbySeed` that each site makes smaller at its own pace: one by compaction, and one by retention.
enum ShrinkingTopics {
    private static let (compacted, trimmed) = ("prices", "ticks")
    private static let keyCount = 5

    static let creations = [
        CreateTopicsRequest(
            compacted, partitions: 1, replicas: -1,
            configuration: [
                ("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0.01"),
                ("segment.ms", "1000"),
            ]),
        CreateTopicsRequest(
            trimmed, partitions: 1, replicas: -1,
            configuration: [("retention.bytes", "1000"), ("segment.ms", "1000")]),
    ]
    static let settings = [
        "log.cleaner.backoff.ms=500", "log.cleaner.dedupe.buffer.size=2097152",
        "log.retention.check.interval.ms=1000",
    ]

    /// Each value begins with its key, which is one digit. A batch may have a key twice.
    static func write(in process: ClientProcess, with kafka: Kafka) async throws {
        while true {
            for _ in 0..<process.random.pick([1, 1, 4]) {
                let key = "\(process.random.below(keyCount))"
                for name in [compacted, trimmed] {
                    let topic = KafkaTopic<String?, String>(name, key: .utf8, value: .utf8)
                    try await kafka.enqueue("\(key) \(process.random.next())", key: key, to: topic)
                    {
                        _ in
                    }
                }
            }
            try await process.sleep(milliseconds: Int64(process.random.pick([50, 200, 1500])))
        }
    }

    /// After a planned switch.
    static func requireSame(on one: StandbySite, and other: StandbySite, _ judge: Judge) {
        let tables = [one, other].map { site in
            let records = site.log(compacted, 0).committedValues.sorted { $0.offset < $1.offset }
            return Dictionary(records.map { ($0.value.prefix(1), "\($0)") }) { $1 }
        }
        judge.require(tables[0] == tables[1], "the sites differ in \(compacted): \(tables)")
        let tails = [one, other].map { $0.log(trimmed, 0).committedValues.map { "\($0)" } }
        let count = min(tails[0].count, tails[1].count)
        judge.require(
            tails[0].suffix(count) == tails[1].suffix(count) && tails[0].last == tails[1].last,
            "the sites differ in \(trimmed)")
    }
}
