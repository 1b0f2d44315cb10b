internal import ApusPrimitives

/// Batches of 1 MiB to one partition with three replicas and `acks=all`.
///
/// Each measurement starts with nothing to write back, and ends when all is on the disk. Otherwise work
/// that is put off or left to the kernel would look like work that is saved.
struct BulkReplicationScenario: Scenario {
    let name = "replication-throughput"
    let summary = "three replicas: CPU a GB of leader and follower, beside bare loops"

    private static let topic = "replicated"
    private static let batchBytes = 1 << 20

    /// Seconds for a GB, each the least of its rounds.
    private struct Cost {
        var elapsed = Double.infinity
        var leader = Double.infinity
        var follower = Double.infinity
        /// The three nodes and the kernel's threads.
        var total = Double.infinity
    }

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        let size = try KafkaClient.batch(bytes: Self.batchBytes).count
        let count = bench.scaled(512)
        func bare(_ caching: BareCaching, followers: Int = 0) throws(BenchmarkFailed) -> Double {
            try bench.best { () throws(BenchmarkFailed) in
                try bareReceiving(bench, size: size, count: count, followers: followers, caching)
            }
        }
        var (managed, unmanaged) = (Cost(), Cost())
        // Once for nothing, because memory that a virtual machine uses for the first time is costly.
        try measure(bench, isManaged: false, count: count, into: &managed)
        managed = Cost()
        for _ in 0..<bench.rounds {
            try measure(bench, isManaged: false, count: count, into: &unmanaged)
            try measure(bench, isManaged: true, count: count, into: &managed)
        }
        let (leading, receiving) = (try bare(.unmanaged, followers: 2), try bare(.unmanaged))
        let sending = try bench.best { () throws(BenchmarkFailed) in
            try bareSendFile(bench, total: count << 20)
        }
        func cost(_ what: String, _ ours: Double, _ limit: Double, _ bound: Double?) -> Figure {
            Figure(
                what: what, unit: "CPU s/GB", ours: ours, limit: limit,
                budget: bound.map(Budget.ratioAtMost))
        }
        let off = "beside page cache management off"
        return [
            Figure(
                what: "acks=all, batches of 1 MiB, \(off)", unit: "MB/s",
                ours: 1000 / managed.elapsed, limit: 1000 / unmanaged.elapsed,
                budget: .ratioAtLeast(0.95)),
            cost(
                "the leader, beside receive, CRC, write and two sendfile, each measured alone",
                managed.leader, receiving + 2 * sending, 1.3),
            cost(
                "the leader, beside one bare loop that does all that for two followers",
                managed.leader, leading, 1.2),
            cost(
                "the leader, beside that loop with write-behind", managed.leader,
                try bare(.writtenBehind, followers: 2), nil),
            cost("a follower, beside receive, CRC and write", managed.follower, receiving, 1),
            cost(
                "a follower, beside that loop with write-behind and freed pages", managed.follower,
                try bare(.freed), nil),
            cost(
                "all nodes and the kernel's threads, until synced, \(off)", managed.total,
                unmanaged.total, 1),
        ]
    }

    private func measure(_ bench: Workbench, isManaged: Bool, count: Int, into cost: inout Cost)
        throws(BenchmarkFailed)
    {
        try bench.withReplicatedTopic(Self.topic, Workbench.pageCacheSettings(isManaged)) {
            (nodes) throws(BenchmarkFailed) in
            let loader = try TopicLoader(
                nodes[0], topic: Self.topic, partition: 0, batchBytes: Self.batchBytes, acks: -1)
            try loader.load(batches: 16)
            try synchronizeFileSystem(of: bench.directory)
            let bytes = loader.batch.count * count
            let (kernel, before) = (KernelWork(), nodes.map(\.process.processorSeconds))
            let start = monotonicSeconds()
            try loader.load(batches: count)
            cost.elapsed = min(cost.elapsed, perGB(monotonicSeconds() - start, bytes))
            let others = perGB(try kernel.secondsUntilSynced(bench.directory), bytes)
            let used = zip(nodes, before).map { perGB($0.process.processorSeconds - $1, bytes) }
            cost.leader = min(cost.leader, used[0])
            cost.follower = min(cost.follower, (used[1] + used[2]) / 2)
            cost.total = min(cost.total, used.reduce(others, +))
        }
    }
}
