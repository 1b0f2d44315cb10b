internal import ApusPrimitives
internal import ApusWireProtocol

/// A consumer's fetch session with one broker (KIP-227). It names a partition only when its offset has moved.
///
/// Partitions must have so few new records that one response holds them all.
struct SessionReader {
    /// The offsets of some partitions of a topic.
    typealias Offsets = (topic: String, offsets: [(partition: Int32, offset: Int64)])

    private let client: KafkaClient
    private var request = FetchRequest()

    /// Opens the session at the ends of the partitions.
    init(_ broker: Served, at ends: [Offsets]) throws(BenchmarkFailed) {
        client = KafkaClient(socket: try broker.connect())
        (request.minBytes, request.sessionEpoch) = (1, 0)
        request.topics = ends.map { FetchRequest.FetchTopic($0) }
        _ = try fetch()
        guard request.sessionId != 0 else { throw BenchmarkFailed("no fetch session was opened") }
        request.maxWaitMs = 500
    }

    /// Fetches until so many partitions have had records.
    mutating func read(partitions count: Int) throws(BenchmarkFailed) {
        var missing = count
        while missing > 0 {
            let found = try fetch()
            if found == 0 { throw BenchmarkFailed("\(missing) partitions had no records") }
            missing -= found
        }
    }

    private mutating func fetch() throws(BenchmarkFailed) -> Int {
        let response = try client.call(request, version: KafkaClient.fetchVersion)
        let codes = response.responses.flatMap { $0.partitions.map(\.errorCode) }
        if let code = (codes + [response.errorCode]).first(where: { $0 != 0 }) {
            throw BenchmarkFailed("fetch: error \(code)")
        }
        request.sessionId = response.sessionId
        request.sessionEpoch += 1
        request.topics = response.responses.map { topic in
            let moved = topic.partitions.filter { $0.records?.count ?? 0 > 0 }
            return FetchRequest.FetchTopic(
                (topic.topic, moved.map { ($0.partitionIndex, $0.highWatermark) }))
        }
        return request.topics.reduce(0) { $0 + $1.partitions.count }
    }
}

extension FetchRequest.FetchTopic {
    init(_ asked: SessionReader.Offsets) {
        self.init()
        topic = asked.topic
        partitions = asked.offsets.map { index, offset in
            var partition = FetchRequest.FetchPartition()
            (partition.partition, partition.fetchOffset) = (index, offset)
            partition.partitionMaxBytes = 1 << 20
            return partition
        }
    }
}

extension KafkaClient {
    /// A produce request with the same batch for several partitions.
    static func produceFrame(topic: String, partitions: [Int32], _ batch: Bytes) -> Bytes {
        var data = ProduceRequest.TopicProduceData()
        data.name = topic
        data.partitionData = partitions.map { index in
            var partition = ProduceRequest.PartitionProduceData()
            (partition.index, partition.records) = (index, .bytes(batch))
            return partition
        }
        var request = ProduceRequest()
        (request.acks, request.timeoutMs, request.topicData) = (-1, 30_000, [data])
        return frame(request, version: produceVersion)
    }

    /// Receives the response to such a request, and expects no error in it.
    func expectProduced() throws(BenchmarkFailed) {
        let response = try receive(ProduceRequest.self, version: Self.produceVersion)
        for partition in response.responses.flatMap(\.partitionResponses)
        where partition.errorCode != 0 {
            throw BenchmarkFailed("produce: error \(partition.errorCode)")
        }
    }
}
