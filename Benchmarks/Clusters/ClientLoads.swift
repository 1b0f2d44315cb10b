internal import ApusPrimitives

/// What librdkafka does with some nodes, with `acks=all`. Each load creates its topic, which it names with `suffix`.
struct ClientLoads {
    /// The time of a load, and the processor time of all nodes, each in seconds.
    typealias Spent = (elapsed: Double, processor: Double)

    static let small = Bytes([UInt8](repeating: 7, count: 100))
    /// A record is sent at once, where the library would wait 5 ms for others.
    static let prompt = ["linger.ms": "0"]
    static let (writers, transactionRecords, transactionPartitions) = (64, 100, 10)
    private static let bulkPartitions = 6

    let cluster: ThreeNodes
    let bench: Workbench
    var suffix = ""

    var ports: [UInt16] { cluster.nodes.map(\.port) }

    func spent(on work: () throws(BenchmarkFailed) -> Void) throws(BenchmarkFailed) -> Spent {
        let (start, before) = (monotonicSeconds(), cluster.processorSeconds)
        try work()
        return (monotonicSeconds() - start, cluster.processorSeconds - before)
    }

    /// Lends a producer of a new topic, which is deleted afterwards.
    func withProducer<Result>(
        of name: String, partitions: Int, _ settings: [String: String] = prompt,
        _ body: (RdKafka, _ topic: String) throws(BenchmarkFailed) -> Result
    ) throws(BenchmarkFailed) -> Result {
        let topic = name + suffix
        try cluster.createTopic(topic, partitions: partitions)
        let result = try body(
            .producer(ports, topic: topic, partitions: partitions, settings), topic)
        try cluster.deleteTopic(topic)
        return result
    }

    /// One record of 100 bytes after another.
    func sequential(count: Int) throws(BenchmarkFailed) -> ReplicatedWork.Cost {
        try withProducer(of: "single", partitions: 1) { (producer, _) throws(BenchmarkFailed) in
            var cost = ReplicatedWork.Cost()
            try cost.improve(on: cluster.nodes, count: count) { () throws(BenchmarkFailed) in
                try producer.send(Self.small, to: 0)
                try producer.flush()
            }
            return cost
        }
    }

    /// Records a second of writers that each wait for their record, and go on to the next partition.
    func writers(seconds: Double) throws(BenchmarkFailed) -> Double {
        try withProducer(of: "writers", partitions: Self.writers) {
            (producer, _) throws(BenchmarkFailed) in
            let (start, before) = (monotonicSeconds(), producer.sentCount)
            while monotonicSeconds() < start + seconds {
                try producer.send(Self.small, to: producer.sentCount % Self.writers)
                try producer.awaitReports(atMost: Self.writers - 1)
            }
            try producer.flush()
            return Double(producer.sentCount - before) / (monotonicSeconds() - start)
        }
    }

    /// Transactions a second.
    func transactions(count: Int) throws(BenchmarkFailed) -> Double {
        try withProducer(
            of: "transactions", partitions: Self.transactionPartitions,
            ["transactional.id": "t" + suffix]
        ) { (producer, _) throws(BenchmarkFailed) in
            let time = try spent { () throws(BenchmarkFailed) in
                for _ in 0..<count {
                    try producer.transact { () throws(BenchmarkFailed) in
                        for number in 0..<Self.transactionRecords {
                            try producer.send(Self.small, to: number % Self.transactionPartitions)
                        }
                    }
                }
            }
            return Double(count) / time.elapsed
        }
    }

    /// Records of 1 KiB with the library's defaults, written and then read. The times are those for a GB.
    func bulk(megabytes: Int) throws(BenchmarkFailed) -> (writing: Spent, reading: Spent) {
        try withProducer(of: "bulk", partitions: Self.bulkPartitions, [:]) {
            (producer, topic) throws(BenchmarkFailed) in
            let (value, count) = (Bytes([UInt8](repeating: 7, count: 1024)), 1000 * megabytes)
            let writing = try spent { () throws(BenchmarkFailed) in
                for _ in 0..<count { try producer.send(value, to: nil) }
                try producer.flush()
            }
            let consumer = try RdKafka.consumer(
                ports, topic: topic, from: Array(repeating: 0, count: Self.bulkPartitions))
            // Its start is not timed.
            try consumer.receive()
            let reading = try spent { () throws(BenchmarkFailed) in
                for _ in 1..<producer.sentCount { try consumer.receive() }
            }
            func forGB(_ spent: Spent) -> Spent {
                (
                    perGB(spent.elapsed, count * value.count),
                    perGB(spent.processor, count * value.count)
                )
            }
            return (forGB(writing), forGB(reading))
        }
    }

    /// The milliseconds from producer to consumer of each record, at a fixed rate, in ascending order.
    ///
    /// A record's time runs from when it was due, so a broker that stalls cannot hide that by holding the producer up.
    func delivery(rate: Int, count: Int, _ settings: [String: String]) throws(BenchmarkFailed)
        -> [Double]
    {
        let (topic, ports) = ("delivery-\(rate)" + suffix, ports)
        try cluster.createTopic(topic, partitions: 1)
        // Both have connected by then.
        let start = monotonicSeconds() + 0.7
        let due = { @Sendable (record: Int) in start + Double(record) / Double(rate) }
        let times = try results(ofThreads: 2) { (role) throws(BenchmarkFailed) -> [Double] in
            if role == 0 {
                let consumer = try RdKafka.consumer(ports, topic: topic, from: [0])
                try consumer.receive()
                return try (0..<count).map { (record) throws(BenchmarkFailed) in
                    try consumer.receive()
                    return (monotonicSeconds() - due(record)) * 1000
                }
            }
            let producer = try RdKafka.producer(ports, topic: topic, partitions: 1, settings)
            for record in 0..<count {
                if case let wait = due(record) - monotonicSeconds(), wait > 0 {
                    pause(seconds: wait)
                }
                try producer.send(Self.small, to: 0)
            }
            try producer.flush()
            return []
        }
        try cluster.deleteTopic(topic)
        return times[0].sorted()
    }
}

/// A consumer of many partitions, of which ten get a record now and then. librdkafka has no fetch sessions, so each of its
/// requests names them all.
struct QuietConsumer {
    private static let busyPartitions = 10

    private let nodes: [Served]
    private let topic: String
    private let producer: RdKafka
    private var offsets: [Int]

    /// - Precondition: the topic is empty.
    init(of topic: String, partitions: Int, on nodes: [Served]) throws(BenchmarkFailed) {
        self.nodes = nodes
        self.topic = topic
        producer = try .producer(
            nodes.map(\.port), topic: topic, partitions: Self.busyPartitions, ClientLoads.prompt)
        offsets = (0..<partitions).map { $0 < Self.busyPartitions ? 1 : 0 }
    }

    /// What a record costs the nodes, and its time from producer to consumer, at 30 records a second.
    mutating func cost(count: Int) throws(BenchmarkFailed) -> ReplicatedWork.Cost {
        let consumer = try RdKafka.consumer(nodes.map(\.port), topic: topic, from: offsets)
        var cost = ReplicatedWork.Cost()
        try cost.improve(on: nodes, count: count, pausing: 1.0 / 30) { () throws(BenchmarkFailed) in
            let partition = producer.sentCount % Self.busyPartitions
            offsets[partition] += 1
            try producer.send(ClientLoads.small, to: partition)
            try consumer.receive()
        }
        try producer.flush()
        return cost
    }
}
