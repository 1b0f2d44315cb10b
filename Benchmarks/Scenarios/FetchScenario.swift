internal import ApusPrimitives

/// One partition read from its start by one consumer, a request after the other's answer.
struct FetchScenario: Scenario {
    let name = "fetch"
    let summary = "broker CPU a GB fetched, beside bare sendfile"

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        let total = bench.scaled(1 << 30)
        return try bench.withDirectory { (directory) throws(BenchmarkFailed) in
            let broker = try bench.startBroker(in: directory)
            let topic = try FetchedTopic(on: broker, bytes: total)
            var onRequest = Double.infinity
            let (ours, limit) = try bench.compare { () throws(BenchmarkFailed) in
                onRequest = min(onRequest, try bareSendFileOnRequest(bench, total: total))
                return try topic.secondsPerGB(over: try broker.connect())
            } limit: { () throws(BenchmarkFailed) in
                try bareSendFile(bench, total: total)
            }
            try broker.stop()
            return [
                Figure(
                    what: "1 MiB a request", unit: "CPU s/GB", ours: ours, limit: limit,
                    budget: .ratioAtMost(1.2)),
                Figure(
                    what: "the same, beside a loop that waits for requests", unit: "CPU s/GB",
                    ours: ours, limit: onRequest),
            ]
        }
    }
}

/// A topic of one partition that lies in the page cache.
struct FetchedTopic {
    static let name = "fetched"
    private let broker: Served
    private let endOffset: Int64

    /// - Parameter isReplicated: the topic exists with several replicas, and this broker leads it.
    init(on broker: Served, bytes: Int, isReplicated: Bool = false) throws(BenchmarkFailed) {
        let loader = try TopicLoader(
            broker, topic: Self.name, partition: isReplicated ? 0 : nil, batchBytes: 64 << 10,
            acks: isReplicated ? -1 : 1)
        try loader.load(batches: max(1, bytes / loader.batch.count))
        self.broker = broker
        endOffset = loader.endOffset
    }

    /// Reads all of it, 1 MiB a request. Returns the broker's processor time.
    func secondsPerGB(over socket: BlockingSocket) throws(BenchmarkFailed) -> Double {
        var reader = PartitionReader(
            socket: socket, topic: Self.name, partition: 0, fetchBytes: 1 << 20)
        var bytes = 0
        let seconds = try broker.processorSeconds { () throws(BenchmarkFailed) in
            while reader.offset < endOffset { bytes += try reader.next() }
        }
        return perGB(seconds, bytes)
    }
}
