internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Transactions of 100 records of 1 KB each, over so many partitions, by a client of the first
/// generation: partitions are added, one produce request, the end. Beside it the same produce requests of an
/// idempotent producer without transactions.
struct TransactionsScenario: Scenario {
    let name = "transactions"
    let summary = "broker CPU a transaction, beside the same records of an idempotent producer"

    private static let records = 100

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        let count = bench.scaled(2000)
        let empty = try bench.best { () throws(BenchmarkFailed) in
            try Self.measure(bench, count, partitions: 1, records: 0, .firstGeneration)
                .processor
        }
        var figures = [Figure(what: "without records, 1 partition", unit: "CPU ms", ours: empty)]
        for partitions in [1, 10, 100] {
            var clock = Double.infinity
            let (ours, limit) = try bench.compare { () throws(BenchmarkFailed) in
                let cost = try Self.measure(
                    bench, count, partitions: partitions, records: Self.records,
                    .firstGeneration)
                clock = min(clock, cost.clock)
                return cost.processor
            } limit: { () throws(BenchmarkFailed) in
                try Self.measure(
                    bench, count, partitions: partitions, records: Self.records,
                    .idempotent
                ).processor
            }
            figures.append(
                Figure(
                    what:
                        "\(Self.records) records over \(partitions) partition\(partitions == 1 ? "" : "s")",
                    unit: "CPU ms",
                    ours: ours, limit: limit,
                    budget: partitions == 10 ? .ratioAtMost(1.5) : nil))
            figures.append(
                Figure(
                    what: "the same, elapsed time, sequential", unit: "ms", ours: clock))
        }
        let others: [(String, TransactionProducer.Kind)] = [
            ("over 10 partitions, by a client with KIP-890", .secondGeneration),
            ("no transaction, but as many requests and writes by Produce", .lookalike),
        ]
        for (what, kind) in others {
            let (ours, plain) = try bench.compare { () throws(BenchmarkFailed) in
                try Self.measure(bench, count, partitions: 10, records: Self.records, kind)
                    .processor
            } limit: { () throws(BenchmarkFailed) in
                try Self.measure(bench, count, partitions: 10, records: Self.records, .idempotent)
                    .processor
            }
            figures.append(Figure(what: what, unit: "CPU ms", ours: ours, limit: plain))
        }
        // The coordinator's first record; the data; ten markers and the coordinator's other two. With KIP-890
        // the first two come in one request.
        let loops: [(String, [(writes: UInt8, hundredsOfBytes: UInt8)])] = [
            (
                "a bare loop over 10 partitions: only the requests and writes, no sync",
                [(1, 1), (10, 100), (12, 1)]
            ),
            ("the same, with the two requests of KIP-890", [(11, 91), (12, 1)]),
        ]
        for (what, requests) in loops {
            let (with, without) = try bench.compare { () throws(BenchmarkFailed) in
                try Self.bare(bench, count, requests: requests)
            } limit: { () throws(BenchmarkFailed) in
                try Self.bare(bench, count, requests: [(10, 100)])
            }
            figures.append(Figure(what: what, unit: "CPU ms", ours: with, limit: without))
        }
        return figures
    }

    /// Milliseconds of a limit loop's processor for one round of requests.
    private static func bare(
        _ bench: Workbench, _ count: Int, requests: [(writes: UInt8, hundredsOfBytes: UInt8)]
    ) throws(BenchmarkFailed) -> Double {
        try bench.withDirectory { (directory) throws(BenchmarkFailed) in
            let served = try bench.startLimit(["spread", directory + "/log", "12"], in: directory)
            let socket = try served.connect()
            let messages = requests.map { writes, size in
                let content = [UInt8](repeating: 7, count: 100 * Int(writes) * Int(size))
                return Bytes([writes, size] + content)
            }
            let seconds = try served.processorSeconds { () throws(BenchmarkFailed) in
                for message in repeatElement(messages, count: count).joined() {
                    try socket.send(message)
                    _ = try socket.receive(exactly: 1)
                }
            }
            socket.endSending()
            return seconds * 1000 / Double(count)
        }
    }

    /// Milliseconds of the broker's processor, and of the clock, for one transaction.
    private static func measure(
        _ bench: Workbench, _ count: Int, partitions: Int, records: Int,
        _ kind: TransactionProducer.Kind
    ) throws(BenchmarkFailed) -> (processor: Double, clock: Double) {
        try bench.withDirectory { (directory) throws(BenchmarkFailed) in
            let broker = try bench.startBroker(
                in: directory, ["transaction.state.log.num.partitions=1"])
            let client = KafkaClient(socket: try broker.connect())
            try client.createTopic("t", partitions: partitions)
            var producer = try TransactionProducer(
                client, partitions: partitions, kind)
            for _ in 0..<10 { try producer.send(records) }
            let start = monotonicSeconds()
            let seconds = try broker.processorSeconds { () throws(BenchmarkFailed) in
                for _ in 0..<count { try producer.send(records) }
            }
            let elapsed = monotonicSeconds() - start
            try broker.stop()
            return (seconds * 1000 / Double(count), elapsed * 1000 / Double(count))
        }
    }
}

/// An idempotent producer to all partitions of the topic `t`, with transactions or without.
struct TransactionProducer {
    enum Kind {
        case idempotent, firstGeneration, secondGeneration
        /// Idempotent. Where the first generation causes a marker or a record of the coordinator, it produces
        /// a small record to the topic `u`.
        case lookalike
    }

    static let id = "benchmark"

    private let kind: Kind
    private let client: KafkaClient
    private let leaders: [KafkaClient]
    private let partitions: Int32
    private let transactionalID: String?
    private var producer = RecordBatchBuilder.Producer.none
    private let value = Bytes([UInt8](repeating: 7, count: 1000))

    /// - Parameters:
    ///   - client: of the coordinator.
    ///   - leaders: of each partition, which then gets a request of its own, as from librdkafka.
    init(
        _ client: KafkaClient, partitions: Int, _ kind: Kind, leaders: [KafkaClient] = []
    ) throws(BenchmarkFailed) {
        self.client = client
        self.leaders = leaders
        self.partitions = Int32(partitions)
        self.kind = kind
        transactionalID = kind == .idempotent || kind == .lookalike ? nil : Self.id
        if kind == .lookalike { try client.createTopic("u", partitions: partitions + 2) }
        if transactionalID != nil { _ = try Self.coordinator(asking: client) }
        var begin = InitProducerIdRequest()
        (begin.transactionalId, begin.transactionTimeoutMs) = (transactionalID, 60_000)
        let request = begin
        var answer = InitProducerIdResponse()
        try Self.retry { () throws(BenchmarkFailed) in
            answer = try client.call(request, version: 3)
            return answer.errorCode
        }
        producer = .init(
            id: ProducerID(answer.producerId), epoch: ProducerEpoch(answer.producerEpoch),
            baseSequence: 0)
    }

    /// The node id of the coordinator, once there is one.
    static func coordinator(asking client: KafkaClient) throws(BenchmarkFailed) -> Int {
        var request = FindCoordinatorRequest()
        (request.key, request.keyType) = (id, 1)
        var answer = FindCoordinatorResponse()
        try retry { [request] () throws(BenchmarkFailed) in
            answer = try client.call(request, version: 2)
            return answer.errorCode
        }
        return Int(answer.nodeId)
    }

    /// Asks again after errors that pass.
    private static func retry(
        _ ask: () throws(BenchmarkFailed) -> Int16
    ) throws(BenchmarkFailed) {
        // UNKNOWN_TOPIC_OR_PARTITION, LEADER_NOT_AVAILABLE, NOT_LEADER_OR_FOLLOWER,
        // COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE, NOT_COORDINATOR,
        // CONCURRENT_TRANSACTIONS
        let passing: [Int16] = [3, 5, 6, 14, 15, 16, 51]
        while true {
            let code = try ask()
            if code == 0 { return }
            guard passing.contains(code) else { throw BenchmarkFailed("error \(code)") }
            // As clients do.
            pause(milliseconds: 20)
        }
    }

    /// One transaction, or the same records without.
    mutating func send(_ records: Int) throws(BenchmarkFailed) {
        if let transactionalID, kind == .firstGeneration { try addPartitions(transactionalID) }
        if kind == .lookalike { try produceSmall(to: 1) }
        if records > 0 { try produce(records / Int(partitions)) }
        if kind == .lookalike { try produceSmall(to: partitions + 2) }
        guard let transactionalID else { return }
        var end = EndTxnRequest()
        (end.transactionalId, end.committed) = (transactionalID, true)
        (end.producerId, end.producerEpoch) = (producer.id.rawValue, producer.epoch.rawValue)
        var answer = EndTxnResponse()
        try Self.retry { [client, kind] () throws(BenchmarkFailed) in
            answer = try client.call(end, version: kind == .secondGeneration ? 5 : 3)
            return answer.errorCode
        }
        if kind == .firstGeneration { return }
        producer = .init(
            id: ProducerID(answer.producerId), epoch: ProducerEpoch(answer.producerEpoch),
            baseSequence: 0)
    }

    private func addPartitions(_ transactionalID: String) throws(BenchmarkFailed) {
        var topic = AddPartitionsToTxnRequest.AddPartitionsToTxnTopic()
        (topic.name, topic.partitions) = ("t", Array(0..<partitions))
        var request = AddPartitionsToTxnRequest()
        request.v3AndBelowTransactionalId = transactionalID
        request.v3AndBelowProducerId = producer.id.rawValue
        request.v3AndBelowProducerEpoch = producer.epoch.rawValue
        request.v3AndBelowTopics = [topic]
        let addition = request
        try Self.retry { () throws(BenchmarkFailed) in
            let answer = try client.call(addition, version: 3)
            return answer.resultsByTopicV3AndBelow.first?.resultsByPartition.first?
                .partitionErrorCode ?? -1
        }
    }

    private mutating func produce(_ recordsEach: Int) throws(BenchmarkFailed) {
        let batch = try batch(recordsEach, of: value, by: producer)
        if leaders.isEmpty { try produce(batch, to: "t", partitions) } else { try scatter(batch) }
        producer.baseSequence += Int32(recordsEach)
    }

    private func produceSmall(to count: Int32) throws(BenchmarkFailed) {
        try produce(try batch(1, of: value.slice(0..<10), by: .none), to: "u", count)
    }

    /// Sends a request for each partition, and then awaits the responses.
    private func scatter(_ batch: Bytes) throws(BenchmarkFailed) {
        for (index, leader) in zip(0..<partitions, leaders) {
            try leader.send(
                request(batch, to: "t", index..<index + 1), version: KafkaClient.produceVersion)
        }
        for leader in leaders {
            let code = try KafkaClient.produced(try leader.socket.receiveFrame()).errorCode
            guard code == 0 else { throw BenchmarkFailed("produce: error \(code)") }
        }
    }

    private func request(_ batch: Bytes, to topic: String, _ indexes: Range<Int32>)
        -> ProduceRequest
    {
        var data = ProduceRequest.TopicProduceData()
        data.name = topic
        data.partitionData = indexes.map { index in
            var partition = ProduceRequest.PartitionProduceData()
            (partition.index, partition.records) = (index, .bytes(batch))
            return partition
        }
        var produce = ProduceRequest()
        (produce.acks, produce.timeoutMs, produce.topicData) = (-1, 30_000, [data])
        produce.transactionalId = transactionalID
        return produce
    }

    /// One request, with the batch for each of the first `count` partitions.
    private func produce(_ batch: Bytes, to topic: String, _ count: Int32) throws(BenchmarkFailed) {
        let (request, client) = (request(batch, to: topic, 0..<count), client)
        let version = kind == .secondGeneration ? 12 : KafkaClient.produceVersion
        try Self.retry { () throws(BenchmarkFailed) in
            let answer = try client.call(request, version: version)
            return answer.responses.first?.partitionResponses.map(\.errorCode).max() ?? -1
        }
    }

    private func batch(
        _ count: Int, of value: Bytes, by producer: RecordBatchBuilder.Producer
    ) throws(BenchmarkFailed) -> Bytes {
        var builder = RecordBatchBuilder(
            producer: producer, isTransactional: transactionalID != nil,
            capacity: count * (value.count + 20) + 100)
        let now = PosixClock().wall()
        for _ in 0..<count { builder.append(timestamp: now, key: nil, value: value) }
        do throws(CompressionError) { return try builder.build() } catch {
            throw BenchmarkFailed("\(error)")
        }
    }
}
