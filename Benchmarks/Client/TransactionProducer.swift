internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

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
