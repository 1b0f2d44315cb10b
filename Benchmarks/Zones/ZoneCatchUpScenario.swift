/// A live topic on a slow link, while its follower copies twelve partitions of another topic from the same leader.
struct ZoneCatchUpScenario: Scenario {
    let name = "zones-catch-up"
    let summary = "20 Mbit/s between zones: acks=all while a new replica catches up"

    private static let recordsPerSecond = 50.0

    /// The best of each figure over the rounds. Times are in seconds.
    private struct Best {
        var medianBefore = Double.infinity
        var median = Double.infinity
        var longest = Double.infinity
        var bytesPerSecond = 0.0
    }

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        var figures: [Figure] = []
        for streams in [true, false] {
            let link = ZoneLink(milliseconds: 10, megabits: 20, streams: streams)
            var best = Best()
            for _ in 0..<bench.rounds {
                try link.withNodes(bench) { (cluster) throws(BenchmarkFailed) in
                    try measure(on: cluster, bench, into: &best)
                }
            }
            figures += [
                Figure(
                    what: "\(link): median acks=all, beside that before the catch-up", unit: "ms",
                    ours: best.median * 1000, limit: best.medianBefore * 1000),
                Figure(what: "\(link): longest acks=all", unit: "ms", ours: best.longest * 1000),
                Figure(
                    what: "\(link): the new replica, beside the link", unit: "MB/s",
                    ours: best.bytesPerSecond / 1e6, limit: Double(link.bytesPerSecond) / 1e6,
                    budget: streams ? .ratioAtLeast(0.8) : nil),
            ]
        }
        return figures
    }

    private func measure(on cluster: ThreeNodes, _ bench: Workbench, into best: inout Best)
        throws(BenchmarkFailed)
    {
        var backlog = try PlacedTopic("backlog", on: cluster, partitions: 12, replicas: 1)
        let bytes = try backlog.fill(bytes: bench.scaled(24 << 20), batchBytes: 16 << 10)
        let producers = try RandomProducers(to: PlacedTopic("live", on: cluster, replicas: 2))
        let before = try producers.median(perSecond: Self.recordsPerSecond, seconds: 1)
        try backlog.addReplica()
        let start = monotonicSeconds()
        var seconds = 0.0
        let times = try producers.run(perSecond: Self.recordsPerSecond) {
            () throws(BenchmarkFailed) in
            seconds = monotonicSeconds() - start
            guard seconds < 120 * max(bench.scale, 1) else {
                throw BenchmarkFailed("the new replica did not catch up")
            }
            return try backlog.isInSync()
        }
        best.medianBefore = min(best.medianBefore, before)
        best.median = min(best.median, times[times.count / 2])
        best.longest = min(best.longest, times[times.count - 1])
        best.bytesPerSecond = max(best.bytesPerSecond, Double(bytes) / seconds)
    }
}
