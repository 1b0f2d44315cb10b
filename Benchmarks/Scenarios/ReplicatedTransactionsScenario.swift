/// Transactions of 100 records of 1 KB over 10 partitions with three replicas, sent as librdkafka does:
/// AddPartitionsToTxn, one Produce request for each partition, EndTxn. Beside it the same Produce
/// requests of an idempotent producer.
struct ReplicatedTransactionsScenario: Scenario {
    let name = "replication-transactions"
    let summary = "three replicas: a transaction as librdkafka sends it, CPU and fetch rounds"

    private static let (records, partitions) = (100, 10)

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        let (work, plain) = (work(bench, .firstGeneration), work(bench, .idempotent))
        let count = bench.scaled(400)
        var (ours, limit) = (ReplicatedWork.Cost(), ReplicatedWork.Cost())
        for _ in 0..<bench.rounds {
            try plain.measure(count: count, into: &limit)
            try work.measure(count: count, into: &ours)
        }
        let requests = try work.requests(["Fetch", "AddPartitionsToTxn"], count: count / 2 + 1)
        let calls = zip(
            ["system calls, slowed by strace", "those that send"],
            try work.systemCalls(count: bench.scaled(50)))
        let unit = "a transaction"
        return [
            Figure(
                what: "100 records over 10 partitions, all three nodes", unit: "CPU ms",
                ours: ours.processorSeconds * 1000, limit: limit.processorSeconds * 1000),
            Figure(
                what: "the same, elapsed time, median", unit: "ms",
                ours: ours.medianSeconds * 1000, limit: limit.medianSeconds * 1000),
            Figure(what: "wake-ups", unit: unit, ours: ours.wakeUps, limit: limit.wakeUps),
            Figure(what: "fetch rounds of all followers", unit: unit, ours: requests[0]),
            // Without the client's own request.
            Figure(what: "verifications by other brokers", unit: unit, ours: requests[1] - 1),
        ] + calls.map { Figure(what: $0, unit: unit, ours: $1) }
    }

    private func work(_ bench: Workbench, _ kind: TransactionProducer.Kind) -> ReplicatedWork {
        ReplicatedWork(bench: bench) { (cluster) throws(BenchmarkFailed) in
            var producer = try cluster.transactionProducer(partitions: Self.partitions, kind)
            return { () throws(BenchmarkFailed) in try producer.send(Self.records) }
        }
    }
}
