/// The time until acks=all on a busy partition with three replicas. The limit is one round trip of the relay.
struct ZoneLatencyScenario: Scenario {
    let name = "zones-latency"
    let summary = "three zones: acks=all with many producers, beside one round trip"

    private static let links = [
        ZoneLink(milliseconds: 1), ZoneLink(milliseconds: 1, streams: false),
        ZoneLink(milliseconds: 10), ZoneLink(milliseconds: 10, streams: false),
        ZoneLink(milliseconds: 10, usesTLS: true),
    ]

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        let links = Self.links + ZoneLink.ofKafka(bench, milliseconds: [1, 10])
        return try links.map { (link) throws(BenchmarkFailed) in
            // Five records in a round trip, as far as two cores allow.
            let rate = min(5000 / Double(link.milliseconds), 1500)
            let (ours, limit) = try link.withNodes(bench) { (cluster) throws(BenchmarkFailed) in
                let producers = try RandomProducers(
                    to: PlacedTopic("live", on: cluster, replicas: 3))
                // The JVM compiles what it runs often.
                for _ in 0..<bench.scaled(60) where link.kafka != nil {
                    _ = try producers.median(perSecond: 1500, seconds: 1)
                }
                return try bench.compare { () throws(BenchmarkFailed) in
                    try producers.median(perSecond: rate, seconds: 4 * bench.scale)
                } limit: { () throws(BenchmarkFailed) in
                    try link.measureRoundTrip(bench)
                }
            }
            return Figure(
                what:
                    "\(link): median acks=all at \(short(rate)) records a second, beside a round trip",
                unit: "ms", ours: ours * 1000, limit: limit * 1000,
                budget: link.streams ? .ratioAtMost(1.1) : nil)
        }
    }
}
