internal import ApusPrimitives
internal import ApusWireProtocol
internal import Synchronization

/// Records that are acknowledged once they are on three disks, beside those that are acknowledged once they are
/// written. 64 writers each send a record, wait for its response, and go on to the next partition.
struct DurableReplicationScenario: Scenario {
    let name = "replication-durable"
    let summary = "three replicas: acknowledge.after.flush=true beside false, 64 writers"

    private static let topic = "durable"
    private static let writers = 64

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        try [64, 1000].map { (partitions) throws(BenchmarkFailed) in
            let (synced, written) = try bench.compare { () throws(BenchmarkFailed) in
                try 1 / Self.rate(bench, partitions: partitions, isSynced: true)
            } limit: { () throws(BenchmarkFailed) in
                try 1 / Self.rate(bench, partitions: partitions, isSynced: false)
            }
            return Figure(
                what:
                    "on three disks beside written, \(Self.writers) writers, \(partitions) partitions",
                unit: "records/s", ours: 1 / synced, limit: 1 / written, budget: .ratioAtLeast(0.8))
        }
    }

    /// Records a second, on nodes that are started for this.
    private static func rate(
        _ bench: Workbench, partitions: Int, isSynced: Bool
    ) throws(BenchmarkFailed) -> Double {
        let batch = try KafkaClient.batch(bytes: 0, value: 100)
        func settings(of _: Int) -> [String] { ["log.acknowledge.after.flush=\(isSynced)"] }
        return try bench.withThreeNodes(settings: settings) {
            (cluster) throws(BenchmarkFailed) in
            let leaders = try cluster.createTopic(topic, partitions: partitions)
            let ports = cluster.nodes.map(\.port)
            let frames = ports.indices.map { node in
                leaders.indices.filter { leaders[$0] == node }.map {
                    KafkaClient.produceFrame(
                        topic: topic, partition: Int32($0), acks: -1, batch)
                }
            }
            // A log's first sync also creates its indexes and its leader epoch checkpoint.
            _ = try write(frames, to: ports, seconds: 0.5)
            return try write(frames, to: ports, seconds: 3 * bench.scale)
        }
    }

    /// The writers of one leader share a connection, as in a client. Every partition gets a record.
    private static func write(
        _ frames: [[Bytes]], to ports: [UInt16], seconds: Double
    ) throws(BenchmarkFailed) -> Double {
        let results = Mutex<[Result<Int, BenchmarkFailed>]>([])
        let start = monotonicSeconds()
        onThreads(ports.count) { node in
            let result = Result { () throws(BenchmarkFailed) in
                try write(
                    frames[node], to: try BlockingSocket(port: ports[node]),
                    writers: (writers + node) / ports.count, until: start + seconds)
            }
            results.withLock { $0.append(result) }
        }
        var count = 0
        for result in results.withLock({ $0 }) { count += try result.get() }
        return Double(count) / (monotonicSeconds() - start)
    }

    private static func write(
        _ frames: [Bytes], to socket: BlockingSocket, writers: Int, until end: Double
    ) throws(BenchmarkFailed) -> Int {
        var (sent, received) = (0, 0)
        while !frames.isEmpty {
            while sent - received < writers, sent < frames.count || monotonicSeconds() < end {
                try socket.send(frames[sent % frames.count])
                sent += 1
            }
            if received == sent { break }
            let code = try KafkaClient.produced(try socket.receiveFrame()).errorCode
            guard code == 0 else { throw BenchmarkFailed("produce: error \(code)") }
            received += 1
        }
        return received
    }
}
