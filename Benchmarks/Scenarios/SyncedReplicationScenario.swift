/// Three nodes with the default, which waits for the disk, and librdkafka as their client.
struct SyncedReplicationScenario: Scenario {
    let name = "replication-synced"
    let summary =
        "three replicas and librdkafka: the default, beside bare loops and beside no syncs"

    /// The loads on one cluster, each turned so that less is better.
    private struct Costs {
        var (writers, transactions) = (Double.infinity, Double.infinity)
        var bulk: ClientLoads.Spent = (.infinity, .infinity)

        mutating func improveBulk(_ loads: ClientLoads) throws(BenchmarkFailed) {
            let new = try loads.bulk(megabytes: loads.bench.scaled(500)).writing
            bulk = (min(bulk.elapsed, new.elapsed), min(bulk.processor, new.processor))
        }

        mutating func improve(_ loads: ClientLoads) throws(BenchmarkFailed) {
            writers = min(writers, try 1 / loads.writers(seconds: 3 * loads.bench.scale))
            transactions = min(
                transactions, try 1 / loads.transactions(count: loads.bench.scaled(400)))
            try improveBulk(loads)
        }
    }

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        var (synced, unsynced, unmanaged) = (Costs(), Costs(), Costs())
        var (single, bare) = (ReplicatedWork.Cost(), ReplicatedWork.Cost())
        var diskBytes = Double.infinity
        for _ in 0..<bench.rounds {
            let count = bench.scaled(4000)
            try SequentialReplicationScenario().bare(
                bench, count: count, isSynced: true, into: &bare)
            try with([], bench) { (loads) throws(BenchmarkFailed) in try unsynced.improve(loads) }
            try with([Workbench.synced] + Workbench.pageCacheSettings(false), bench) {
                (loads) throws(BenchmarkFailed) in try unmanaged.improveBulk(loads)
            }
            try with([Workbench.synced], bench) { (loads) throws(BenchmarkFailed) in
                let cost = try loads.sequential(count: count)
                if cost.medianSeconds < single.medianSeconds { single = cost }
                diskBytes = min(try bytesOnDisk(loads), diskBytes)
                try synced.improve(loads)
            }
        }
        func rate(
            _ what: String, _ unit: String, _ ours: Double, _ limit: Double, _ budget: Budget? = nil
        ) -> Figure {
            Figure(what: what, unit: unit, ours: 1 / ours, limit: 1 / limit, budget: budget)
        }
        let (one, bulk) = (
            "one record after another, beside three bare loops that sync",
            "records of 1 KiB, beside"
        )
        let off = "page cache management off"
        return [
            Figure(
                what: one, unit: "µs", ours: single.medianSeconds * 1e6,
                limit: bare.medianSeconds * 1e6),
            Figure(
                what: one, unit: "CPU µs", ours: single.processorSeconds * 1e6,
                limit: bare.processorSeconds * 1e6),
            rate(
                "\(ClientLoads.writers) writers, beside no syncs", "records/s", synced.writers,
                unsynced.writers, .ratioAtLeast(0.8)),
            rate(
                "transactions, beside no syncs", "1/s", synced.transactions, unsynced.transactions),
            rate(
                "\(bulk) no syncs", "MB/s", synced.bulk.elapsed / 1000, unsynced.bulk.elapsed / 1000
            ),
            Figure(
                what: "\(bulk) no syncs", unit: "CPU s/GB", ours: synced.bulk.processor,
                limit: unsynced.bulk.processor),
            rate(
                "\(bulk) \(off)", "MB/s", synced.bulk.elapsed / 1000, unmanaged.bulk.elapsed / 1000),
            Figure(
                what: "\(bulk) \(off)", unit: "CPU s/GB", ours: synced.bulk.processor,
                limit: unmanaged.bulk.processor),
            Figure(
                what: "written to a replica's disk for a record of 100 bytes, at 2,000 a second",
                unit: "bytes", ours: diskBytes),
        ]
    }

    private func with(
        _ settings: [String], _ bench: Workbench,
        _ body: (ClientLoads) throws(BenchmarkFailed) -> Void
    ) throws(BenchmarkFailed) {
        let all = { (_: Int) in settings + ["transaction.state.log.num.partitions=1"] }
        try bench.withThreeNodes(settings: all) { (cluster) throws(BenchmarkFailed) in
            try body(ClientLoads(cluster: cluster, bench: bench))
        }
    }

    private func bytesOnDisk(_ loads: ClientLoads) throws(BenchmarkFailed) -> Double {
        let (directory, count) = (loads.bench.directory, loads.bench.scaled(6000))
        try synchronizeFileSystem(of: directory)
        let before = bytesWritten(toDiskOf: directory)
        _ = try loads.delivery(rate: 2000, count: count, ClientLoads.prompt)
        try synchronizeFileSystem(of: directory)
        return (bytesWritten(toDiskOf: directory) - before) / Double(3 * count)
    }
}
