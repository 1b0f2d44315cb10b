internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// A topic of a `WatchedCluster` with one partition, and the records that it has acknowledged.
///
/// A segment holds four records.
final class WatchedTopic {
    static let name = "watched"
    static let id = TopicPartition(topic: name, partition: PartitionIndex(0))
    static let directory = "/data/\(name)-0"
    /// Lets `writeInTransaction` do without a coordinator.
    static let transactionSetting = "transaction.partition.verification.enable=false"

    private let cluster: WatchedCluster
    /// The number of the record at each offset that was acknowledged with acks=all.
    private var acknowledged: [Int64: Int32] = [:]
    private var acknowledgementTimes: [Int64: MonotonicTime] = [:]
    private var aborted: Set<Int64> = []
    private var nextNumber: Int32 = 0

    init(
        in cluster: WatchedCluster, on replicas: [SimulatedNode], minimumInSync: Int = 2,
        settings: [(String, String)] = []
    ) throws(Violation) {
        self.cluster = cluster
        let defaults = [
            ("min.insync.replicas", "\(minimumInSync)"), ("internal.segment.bytes", "1200"),
            ("index.interval.bytes", "200"),
        ].filter { name, _ in !settings.contains { $0.0 == name } }
        var request = CreateTopicsRequest(
            Self.name, partitions: -1, replicas: -1, configuration: defaults + settings)
        request.topics[0].assignments = [.with { $0.brokerIds = replicas.map { Int32($0.id) } }]
        try cluster.until { () throws(Violation) in
            if partition == nil { _ = try cluster.call(cluster.anyBroker, request, version: 5) }
            return partition?.isr.count == replicas.count ? nil : "the topic is not in sync"
        }
    }

    /// By the newest metadata.
    var partition: PartitionImage? { cluster.brokers.image?.partition(Self.id) }

    /// The offset after the last acknowledged record.
    var end: Int64 { (acknowledged.keys.max() ?? -1) + 1 }

    /// When the first of the records from this offset on was acknowledged; nil if there is none.
    func firstAcknowledgement(from offset: Int64) -> MonotonicTime? {
        acknowledgementTimes.filter { $0.key >= offset }.values.min()
    }

    var leader: SimulatedNode? {
        cluster.brokers.first { Int32($0.id) == partition?.leader.rawValue }
    }

    /// Has an in-sync replica lead.
    func elect(_ node: SimulatedNode) throws(Violation) {
        let others = (partition?.replicas ?? []).map(\.rawValue).filter { $0 != Int32(node.id) }
        let order = AlterPartitionReassignmentsRequest(
            Self.name, [0], replicas: [Int32(node.id)] + others)
        let election = ElectLeadersRequest.with { $0.topicPartitions = nil }
        try cluster.until { () throws(Violation) in
            _ = try cluster.call(cluster.anyBroker, order, version: 0)
            _ = try cluster.call(cluster.anyBroker, election, version: 2)
            return leader === node ? nil : "node \(node.id) does not lead"
        }
    }

    // MARK: Writing

    /// Writes one record at a time. Each must be acknowledged within the promised time.
    func write(_ count: Int = 1, bytes: Int = 200) throws(Violation) {
        for _ in 0..<count { try write(by: .none, bytes: bytes) }
    }

    /// Writes a record in a transaction of a new producer, and aborts that.
    func writeInTransaction() throws(Violation) {
        let producer = RecordBatchBuilder.Producer(
            id: ProducerID(Int64(nextNumber)), epoch: ProducerEpoch(0), baseSequence: 0)
        try write(by: producer, bytes: 200)
        aborted.insert(end - 1)
        var marker = WriteTxnMarkersRequest.WritableTxnMarker()
        marker.producerId = producer.id.rawValue
        marker.topics = [.with { ($0.name, $0.partitionIndexes) = (Self.name, [0]) }]
        let request = WriteTxnMarkersRequest.with { $0.markers = [marker] }
        let code = try cluster.call(leader, request, version: 1)?.markers.first?.topics.first?
            .partitions.first?.errorCode
        try require(code == 0, "a marker is refused with \(code ?? -1)")
    }

    /// A request with a new record, and the record's number.
    func nextRequest(
        by producer: RecordBatchBuilder.Producer = .none, bytes: Int = 200
    ) -> (request: ProduceRequest, number: Int32) {
        nextNumber += 1
        var builder = RecordBatchBuilder(producer: producer, isTransactional: producer != .none)
        builder.append(
            timestamp: cluster.scene.agenda.clock.wall(), key: Bytes("\(nextNumber)"),
            value: RecordMark(producer: 0, number: nextNumber).encoded(padding: bytes))
        var request = ProduceRequest((try? builder.build()) ?? .empty, to: Self.name)
        request.timeoutMs = 1000
        if producer != .none { request.transactionalId = Self.name }
        return (request, nextNumber)
    }

    func noteAcknowledged(_ number: Int32, at offset: Int64) {
        let earlier = acknowledged.updateValue(number, forKey: offset)
        acknowledgementTimes[offset] = cluster.scene.agenda.now
        cluster.scene.judge.require(earlier == nil, "offset \(offset) is acknowledged twice")
    }

    private func write(by producer: RecordBatchBuilder.Producer, bytes: Int) throws(Violation) {
        try cluster.until(within: WatchedCluster.promise) { () throws(Violation) in
            let (request, number) = nextRequest(by: producer, bytes: bytes)
            let response = try cluster.call(leader, request, version: 9)?.responses.first?
                .partitionResponses.first
            guard let response, response.errorCode == 0 else {
                return "no write is acknowledged (error \(response?.errorCode ?? -1))"
            }
            noteAcknowledged(number, at: response.baseOffset)
            try cluster.scene.requireLegal()
            return nil
        }
    }

    // MARK: Reading

    /// Reads every acknowledged record from one replica, as a consumer with `read_uncommitted` does. It may have to
    /// retry, but must not skip any.
    func requireRecords(on replica: SimulatedNode, from start: Int64 = 0) throws(Violation) {
        var position = start
        let end = end
        try cluster.until { () throws(Violation) in
            while position < end, let next = try read(from: position, on: replica) {
                position = next
            }
            return position < end ? "node \(replica.id) does not serve offset \(position)" : nil
        }
    }

    /// Returns the next position; nil if there is nothing to read yet.
    func read(from position: Int64, on replica: SimulatedNode) throws(Violation) -> Int64? {
        guard let data = try fetch(from: position, on: replica) else { return nil }
        try require(
            data.errorCode != ErrorCode.offsetOutOfRange.rawValue
                || partition?.isr.contains(BrokerID(Int32(replica.id))) != true,
            "node \(replica.id) is in sync, and calls offset \(position) out of range")
        guard case .bytes(let bytes)? = data.records else { return nil }
        var (found, next): ([Int64: Int32], Int64) = ([:], position)
        var batches = RecordBatches(bytes)
        while let batch = try? batches.next() {
            next = batch.header.nextOffset.rawValue
            guard var cursor = try? batch.records(decompressionLimit: 1 << 20) else { continue }
            while let record = try? cursor.next() {
                found[record.offset.rawValue] = RecordMark(record.value)?.number
            }
        }
        for offset in acknowledgedOffsets(from: position, upTo: next) {
            try require(
                found[offset] == acknowledged[offset],
                "node \(replica.id) has lost the acknowledged record at offset \(offset)")
        }
        return next > position ? next : nil
    }

    private func acknowledgedOffsets(from start: Int64, upTo end: Int64) -> [Int64] {
        acknowledged.keys.filter { $0 >= start && $0 < end }.sorted()
    }

    /// As `requireRecords`, with `read_committed`.
    func requireCommittedRecords(on replica: SimulatedNode) throws(Violation) {
        var position: Int64 = 0
        let end = end
        try cluster.until { () throws(Violation) in
            while position < end, let data = try fetch(from: position, on: replica, isolation: 1),
                let next = checkCommitted(data, from: position, on: replica)
            {
                position = next
            }
            try cluster.scene.requireLegal()
            return position < end ? "node \(replica.id) does not serve offset \(position)" : nil
        }
    }

    /// Accuses a replica whose response makes a consumer with `read_committed` skip an acknowledged record, or see an
    /// aborted one. Returns the next position; nil if there is nothing to read yet.
    func checkCommitted(
        _ data: FetchResponse.PartitionData, from position: Int64, on replica: SimulatedNode
    ) -> Int64? {
        let judge = cluster.scene.judge
        judge.require(
            data.errorCode != ErrorCode.offsetOutOfRange.rawValue || replica !== leader,
            "node \(replica.id) leads, and calls offset \(position) out of range")
        guard let read = try? CommittedRecords(data, from: position), read.next > position else {
            return nil
        }
        let seen = Set(read.offsets)
        for offset in acknowledgedOffsets(from: position, upTo: read.next) {
            judge.require(
                seen.contains(offset) != aborted.contains(offset),
                "node \(replica.id) \(seen.contains(offset) ? "shows the aborted" : "hides the committed") "
                    + "record at offset \(offset)")
        }
        return read.next
    }

    func fetch(
        from position: Int64, on replica: SimulatedNode, isolation: Int8 = 0
    ) throws(Violation) -> FetchResponse.PartitionData? {
        var request = Self.fetchRequest(from: position, isolation: isolation)
        // A follower serves a consumer that names its rack.
        request.rackId = "any"
        return try cluster.call(replica, request, version: 12)?.responses.first?.partitions.first
    }

    static func fetchRequest(from position: Int64, isolation: Int8) -> FetchRequest {
        var part = FetchRequest.FetchPartition()
        (part.fetchOffset, part.partitionMaxBytes) = (position, 1 << 20)
        var request = FetchRequest()
        (request.maxBytes, request.minBytes, request.maxWaitMs) = (1 << 20, 1, 100)
        (request.isolationLevel, request.sessionEpoch) = (isolation, -1)
        request.topics = [.with { ($0.topic, $0.partitions) = (Self.name, [part]) }]
        return request
    }

    // MARK: On the disks

    /// The acknowledged records that no intact batch in the node's segments covers.
    func offsets(
        missingOn node: SimulatedNode, acknowledgedBefore limit: MonotonicTime? = nil
    ) -> Set<Int64> {
        var missing = Set(acknowledgementTimes.filter { $0.value <= limit ?? $0.value }.keys)
        let disk = node.content
        for path in disk.segments(in: Self.directory) {
            var batches = RecordBatches(Bytes(disk.content(path) ?? []))
            while let batch = try? batches.next(), (try? batch.validate(from: .log)) != nil {
                let offsets = batch.header.baseOffset.rawValue..<batch.header.nextOffset.rawValue
                // An empty batch may span millions of offsets.
                if offsets.count < missing.count {
                    missing.subtract(offsets)
                } else {
                    missing = missing.filter { !offsets.contains($0) }
                }
            }
        }
        return missing
    }
}

extension DiskState {
    /// The paths of a log's segments, the oldest first.
    func segments(in directory: String) -> [String] {
        guard case .directory(let id) = node(directory), let names = directories[id]?.current.keys
        else { return [] }
        return names.filter { $0.hasSuffix(".log") }.sorted().map { "\(directory)/\($0)" }
    }
}
