internal import ApusPrimitives
internal import ApusWireProtocol
internal import Glibc

/// One of three nodes, with a replica of every partition, is killed and started again, beside a start
/// after a clean stop. Its files stay in the page cache, as after the crash of a process.
struct CrashStartScenario: Scenario {
    let name = "replication-crash-start"
    let summary = "three replicas: start after a crash, beside a start after a clean stop"

    private typealias Partition = MetadataResponse.MetadataResponsePartition

    private static let topic = "replicated"
    /// The node that is restarted.
    private static let victim = 2

    /// Seconds from the start of the process.
    private struct Start {
        var ready = Double.infinity
        var inSync = Double.infinity
        /// Processor time of the node until it is in sync.
        var processor = Double.infinity

        mutating func keepBest(_ other: Start) {
            ready = min(ready, other.ready)
            inSync = min(inSync, other.inSync)
            processor = min(processor, other.processor)
        }
    }

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        let (count, few) = (bench.scaled(5000), bench.scaled(50))
        var (new, clean, some, all) = (Start(), Start(), Start(), Start())
        try bench.withDirectory { (directory) throws(BenchmarkFailed) in
            defer { Self.removePartitions(count, in: directory) }
            var nodes = try Nodes(bench, in: directory, partitions: count)
            try nodes.write(toPartitions: count)
            new = try nodes.restart(by: SIGKILL)
            for _ in 0..<bench.rounds {
                clean.keepBest(try nodes.restart(by: SIGTERM))
                try nodes.write(toPartitions: few)
                some.keepBest(try nodes.restart(by: SIGKILL))
                try nodes.write(toPartitions: count)
                all.keepBest(try nodes.restart(by: SIGKILL))
            }
            nodes.end()
        }
        func figures(_ state: String, _ start: Start, _ budget: Budget? = nil) -> [Figure] {
            let what = "\(count) partitions, \(state), beside a clean stop"
            return [
                Figure(
                    what: "\(what): until ready", unit: "s", ours: start.ready, limit: clean.ready),
                Figure(
                    what: "\(what): until all are in sync", unit: "s", ours: start.inSync,
                    limit: clean.inSync, budget: budget),
                Figure(
                    what: "\(what): CPU until then", unit: "s", ours: start.processor,
                    limit: clean.processor),
            ]
        }
        return figures("\(few) unflushed", some, .ratioAtMost(1.5)) + figures("all unflushed", all)
            + figures("all new and never flushed", new)
    }

    /// On many threads, because freeing a file's blocks may wait for the disk.
    private static func removePartitions(_ count: Int, in directory: String) {
        let threads = 32
        onThreads(threads) { first in
            for number in stride(from: first, to: 3 * count, by: threads) {
                PosixFileSystem().removeTree(
                    "\(directory)/\(number % 3)/data/\(topic)-\(number / 3)")
            }
        }
    }

    /// The cluster, with its one topic.
    private struct Nodes {
        private let spawn: (Int) throws(BenchmarkFailed) -> ChildProcess
        private let count: Int
        private var nodes: [Served]

        init(_ bench: Workbench, in directory: String, partitions: Int) throws(BenchmarkFailed) {
            let ports = try LimitServer.freePorts(3)
            let voters = ports.indices.map { "\($0)@127.0.0.1:\(ports[$0])" }.joined(separator: ",")
            let spawn = { (id: Int) throws(BenchmarkFailed) -> ChildProcess in
                let listeners = "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:\(ports[id])"
                return try bench.spawnBroker(
                    in: "\(directory)/\(id)",
                    [
                        "node.id=\(id)", "controller.quorum.voters=\(voters)",
                        "listeners=\(listeners)", "controller.listener.names=CONTROLLER",
                        // Leaders move only when the scenario stops a node.
                        "broker.session.timeout.ms=9000",
                    ])
            }
            self.spawn = spawn
            count = partitions
            nodes = try ports.indices.map(spawn).map { (process) throws(BenchmarkFailed) in
                try Served(process)
            }
            try KafkaClient(socket: try nodes[0].connect()).createTopic(
                topic, partitions: partitions, replicas: 3)
            for node in nodes { try wait(on: node) { $0.isrNodes.count == 3 } }
        }

        /// Kills all nodes.
        mutating func end() { nodes = [] }

        /// Ends the node with a signal, and starts it once the others have missed it.
        mutating func restart(by signal: CInt) throws(BenchmarkFailed) -> Start {
            kill(nodes[victim].process.pid, signal)
            let status = nodes[victim].process.wait()
            if signal == SIGTERM, status != 0 { throw BenchmarkFailed("it did not stop cleanly") }
            try wait(on: nodes[0]) { !$0.isrNodes.contains(Int32(victim)) }
            let node = try Served(spawn(victim))
            nodes[victim] = node
            let ready = monotonicSeconds() - node.process.startedAt
            try wait(on: nodes[0]) { $0.isrNodes.count == 3 }
            return Start(
                ready: ready, inSync: monotonicSeconds() - node.process.startedAt,
                processor: node.process.processorSeconds)
        }

        /// Returns when all replicas of the first so many partitions have one more record.
        func write(toPartitions limit: Int) throws(BenchmarkFailed) {
            let batch = try KafkaClient.batch(bytes: 0)
            var left = Set(0..<Int32(limit))
            let deadline = monotonicSeconds() + 120
            while !left.isEmpty {
                if monotonicSeconds() > deadline { throw BenchmarkFailed("produce keeps failing") }
                let partitions = try wait(on: nodes[0]) { $0.isrNodes.count == 3 }
                for (id, node) in nodes.enumerated() {
                    let led = partitions.filter { $0.leaderId == id }.map(\.partitionIndex)
                    left.subtract(try produce(batch, to: led.filter(left.contains), on: node))
                }
            }
        }

        /// Returns the partitions that acknowledged the batch.
        private func produce(
            _ batch: Bytes, to partitions: [Int32], on node: Served
        ) throws(BenchmarkFailed) -> [Int32] {
            if partitions.isEmpty { return [] }
            var data = ProduceRequest.TopicProduceData()
            data.name = topic
            data.partitionData = partitions.map { index in
                var partition = ProduceRequest.PartitionProduceData()
                partition.index = index
                partition.records = .bytes(batch)
                return partition
            }
            var request = ProduceRequest()
            (request.acks, request.timeoutMs, request.topicData) = (-1, 30_000, [data])
            let response = try KafkaClient(socket: try node.connect()).call(
                request, version: KafkaClient.produceVersion)
            return response.responses.flatMap(\.partitionResponses).filter { $0.errorCode == 0 }
                .map(\.index)
        }

        /// Returns the partitions as a node describes them, once all satisfy `isReady`.
        @discardableResult
        private func wait(
            on node: Served, until isReady: (Partition) -> Bool
        ) throws(BenchmarkFailed) -> [Partition] {
            let client = KafkaClient(socket: try node.connect())
            var request = MetadataRequest()
            request.topics = nil
            let deadline = monotonicSeconds() + 120
            while monotonicSeconds() < deadline {
                let topics = try client.call(request, version: 9).topics
                let found = topics.first { $0.name == topic }?.partitions ?? []
                if found.count == count, found.allSatisfy(isReady) { return found }
                pause(milliseconds: 20)
            }
            throw BenchmarkFailed("the in-sync replicas of \(topic) do not change as expected")
        }
    }
}
