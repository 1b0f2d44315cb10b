internal import ApusPrimitives

/// What one partition carries over a long link. The limit is streaming through the same relay without delay.
struct ZoneRateScenario: Scenario {
    let name = "zones-rate"
    let summary = "three zones: one partition's rate and a new replica's, beside no delay"

    private static let links = [
        ZoneLink(milliseconds: 0), ZoneLink(milliseconds: 1), ZoneLink(milliseconds: 10),
        ZoneLink(milliseconds: 30), ZoneLink(milliseconds: 10, streams: false),
        ZoneLink(milliseconds: 30, streams: false), ZoneLink(milliseconds: 0, usesTLS: true),
        ZoneLink(milliseconds: 10, usesTLS: true),
    ]
    private static let batchBytes = 1 << 20
    /// The producer's requests in flight.
    private static let window = 64

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        // The first write to a virtual machine's memory is slow, which would lower the limit.
        _ = try measure(Self.links[0], bench)
        var (produced, copied) = ([ZoneLink: Double](), [ZoneLink: Double]())
        let links = Self.links + ZoneLink.ofKafka(bench, milliseconds: [10])
        for link in repeatElement(links, count: bench.rounds).joined() {
            let rates = try measure(link, bench)
            produced[link] = max(produced[link] ?? 0, rates.produced)
            copied[link] = max(copied[link] ?? 0, rates.copied)
        }
        let longest = ZoneLink(milliseconds: 30)
        let relay = Figure(
            what: "\(longest): the relay alone", unit: "MB/s", ours: try longest.measureRate(bench))
        return figures("acks=all", links, produced) + figures("a new replica", links, copied)
            + [relay]
    }

    private func figures(_ what: String, _ links: [ZoneLink], _ rates: [ZoneLink: Double])
        -> [Figure]
    {
        links.filter { $0.milliseconds > 0 }.map { link in
            Figure(
                what: "\(link): \(what), beside Apus with no delay", unit: "MB/s",
                ours: rates[link] ?? 0,
                limit: rates[ZoneLink(milliseconds: 0, usesTLS: link.usesTLS)],
                budget: link.streams ? .ratioAtLeast(0.8) : nil)
        }
    }

    /// MB/s on new nodes.
    private func measure(_ link: ZoneLink, _ bench: Workbench) throws(BenchmarkFailed) -> (
        copied: Double, produced: Double
    ) {
        // A fetch carries one batch in each round trip, so without streaming this takes a second.
        let batches = bench.scaled(link.streams ? 384 : 1000 / link.milliseconds)
        return try link.withNodes(bench) { (cluster) throws(BenchmarkFailed) in
            // The JVM compiles what it runs often.
            if link.kafka != nil { _ = try produce(to: "warm", on: cluster, batches: 4 * batches) }
            let copied = try catchUp(on: cluster, batches: batches)
            return (copied, try produce(to: "live", on: cluster, batches: batches))
        }
    }

    /// Counts the time from the accepted reassignment until the replica is in the ISR.
    private func catchUp(on cluster: ThreeNodes, batches: Int) throws(BenchmarkFailed) -> Double {
        var topic = try PlacedTopic("backlog", on: cluster, replicas: 1)
        let bytes = try topic.fill(bytes: batches * Self.batchBytes, batchBytes: Self.batchBytes)
        try topic.addReplica()
        let start = monotonicSeconds()
        try topic.waitUntilInSync()
        return Double(bytes) / 1e6 / (monotonicSeconds() - start)
    }

    private func produce(to name: String, on cluster: ThreeNodes, batches: Int)
        throws(BenchmarkFailed) -> Double
    {
        let topic = try PlacedTopic(name, on: cluster, replicas: 3)
        let loader = try TopicLoader(
            topic.leader, topic: topic.name, partition: 0, batchBytes: Self.batchBytes, acks: -1,
            window: Self.window)
        try loader.load(batches: batches / 8 + 1)
        let start = monotonicSeconds()
        try loader.load(batches: batches)
        let seconds = monotonicSeconds() - start
        try topic.checkInSync()
        return Double(batches * loader.batch.count) / 1e6 / seconds
    }
}
