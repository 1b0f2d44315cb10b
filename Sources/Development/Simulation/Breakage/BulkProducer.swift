internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Writes many bytes with acks=all to a topic of its own, which has the replicas and the leader of the watched topic.
///
/// One batch is under way at a time. Records that come meanwhile wait, and then form batches of up to 1 MB. The oracles
/// read the watched topic again and again, which would take too long with these records in it.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class BulkProducer: WatchedProducer, @unchecked Sendable {
    static let topic = TopicPartition(topic: "load", partition: PartitionIndex(0))

    let timings = ClientTimings.bulk
    private let scene: ClusterScene
    private let connections: BrokerConnections
    /// The records that are not acknowledged yet, the oldest first.
    private var records: [(byteCount: Int, since: MonotonicTime)] = []
    /// Milliseconds.
    private var longestFinishedWait: Int64 = 0

    private static let (batchBytes, recordBytes) = (1_000_000, 32_000_000)

    /// Creates the topic.
    init(beside watched: WatchedTopic, in cluster: WatchedCluster) throws(Violation) {
        scene = cluster.scene
        connections = BrokerConnections(timings, topic: Self.topic.topic, in: cluster)
        let replicas = watched.partition?.replicas.map(\.rawValue) ?? []
        let settings = [("min.insync.replicas", "2"), ("max.message.bytes", "\(Self.recordBytes)")]
        var request = CreateTopicsRequest(
            Self.topic.topic, partitions: -1, replicas: -1, configuration: settings)
        request.topics[0].assignments = [.with { $0.brokerIds = replicas }]
        try cluster.until { () throws(Violation) in
            if cluster.brokers.image?.partition(Self.topic) != nil { return nil }
            _ = try cluster.call(cluster.anyBroker, request, version: 5)
            return "the bulk producer has no topic"
        }
    }

    var waitingSince: MonotonicTime? { records.first?.since }

    var longestWait: Int64 {
        max(longestFinishedWait, waitingSince.map(scene.agenda.now.milliseconds(since:)) ?? 0)
    }

    /// Adds one record to those that wait.
    func write(byteCount: Int) {
        records.append((byteCount, scene.agenda.now))
        if records.count == 1 { scene.onLoop { [weak self] in self?.sendNextBatch() } }
    }

    private func sendNextBatch() {
        if records.isEmpty { return }
        var builder = RecordBatchBuilder(producer: .none, isTransactional: false)
        var count = 0
        var byteCount = 0
        for record in records {
            byteCount += record.byteCount
            if count > 0, byteCount > Self.batchBytes { break }
            let value = Bytes([UInt8](repeating: 1, count: record.byteCount))
            builder.append(timestamp: scene.agenda.clock.wall(), key: nil, value: value)
            count += 1
        }
        connections.resetBackoff()
        send((try? builder.build()) ?? .empty, recordCount: count)
    }

    private func send(_ batch: Bytes, recordCount: Int) {
        let again: @Sendable () -> Void = { [weak self] in
            self?.send(batch, recordCount: recordCount)
        }
        guard let leader = connections.leader else { return connections.retry(again) }
        var request = ProduceRequest(batch, to: Self.topic.topic)
        request.timeoutMs = timings.produce
        connections.ask(leader, request, version: 9) { [weak self] response in
            guard let self else { return }
            guard response?.responses.first?.partitionResponses.first?.errorCode == 0 else {
                return connections.retry(again)
            }
            leader.noteSuccess()
            longestFinishedWait = longestWait
            records.removeFirst(recordCount)
            sendNextBatch()
        }
    }
}
