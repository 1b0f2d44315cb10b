internal import ApusPrimitives

/// One record of 100 bytes after another, with three replicas and acks=all, beside three `ReplicaLoop`s.
struct SequentialReplicationScenario: Scenario {
    let name = "replication-sequential"
    let summary = "three replicas: one record after another, beside three bare loops"

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        let work = try work(bench)
        let (ours, limit) = try costs(bench)
        let calls = zip(
            [
                ("system calls", Budget.atMost(22)), ("those that send", Budget.threshold(5.2)),
                ("those that read a file", Budget.threshold(0.2)),
            ],
            try work.systemCalls(count: bench.scaled(500)))
        return [
            Figure(
                what: "one record after another, median", unit: "µs",
                ours: ours.medianSeconds * 1e6, limit: limit.medianSeconds * 1e6,
                budget: .ratioAtMost(1.3)),
            Figure(
                what: "all three nodes, for a record", unit: "CPU µs",
                ours: ours.processorSeconds * 1e6, limit: limit.processorSeconds * 1e6,
                budget: .ratioAtMost(1.3)),
            Figure(what: "wake-ups", unit: "a record", ours: ours.wakeUps, limit: limit.wakeUps),
            Figure(
                what: "fetch rounds of both followers", unit: "a record",
                ours: try work.requests(["Fetch"], count: bench.scaled(2000))[0],
                budget: .threshold(2.1)),
        ] + calls.map { Figure(what: $0.0, unit: "a record", ours: $1, budget: $0.1) }
    }

    /// What a record costs the nodes, and what it costs the bare loops.
    func costs(_ bench: Workbench) throws(BenchmarkFailed)
        -> (ours: ReplicatedWork.Cost, limit: ReplicatedWork.Cost)
    {
        let count = bench.scaled(8000)
        var ours = ReplicatedWork.Cost()
        var limit = ReplicatedWork.Cost()
        for _ in 0..<bench.rounds {
            try bare(bench, count: count, into: &limit)
            try work(bench).measure(count: count, into: &ours)
        }
        return (ours, limit)
    }

    private func request() throws(BenchmarkFailed) -> Bytes {
        KafkaClient.produceFrame(topic: "t", acks: -1, try KafkaClient.batch(bytes: 0, value: 100))
    }

    private func work(_ bench: Workbench) throws(BenchmarkFailed) -> ReplicatedWork {
        let frame = try request()
        return ReplicatedWork(bench: bench) { (cluster) throws(BenchmarkFailed) in
            let leader = try cluster.createTopic("t", partitions: 1)[0]
            let client = KafkaClient(socket: try cluster.nodes[leader].connect())
            return { () throws(BenchmarkFailed) in _ = try client.produceFirst(frame) }
        }
    }

    func bare(
        _ bench: Workbench, count: Int, isSynced: Bool = false, into cost: inout ReplicatedWork.Cost
    ) throws(BenchmarkFailed) {
        let frame = try request()
        try bench.withDirectory { (directory) throws(BenchmarkFailed) in
            func start(_ name: String, _ followers: [Served] = []) throws(BenchmarkFailed) -> Served
            {
                let numbers = ["\(frame.count)"] + followers.map { "\($0.port)" }
                return try bench.startLimit(
                    [isSynced ? "synced-replica" : "replica", "\(directory)/\(name)"] + numbers,
                    in: directory)
            }
            let followers = [try start("first"), try start("second")]
            let leader = try start("leader", followers)
            let socket = try leader.connect()
            try cost.improve(on: followers + [leader], count: count) {
                () throws(BenchmarkFailed) in
                try socket.send(frame)
                // In two parts, as a Kafka client receives a length and a frame.
                _ = try socket.receive(exactly: 4)
                _ = try socket.receive(exactly: ReplicaLoop.replyBytes - 4)
            }
        }
    }
}
