internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// The producer and the consumer of a story. Each call drives the scene until it is done.
struct StoryClient {
    unowned let seed: ArchiveSeed

    /// The age of the records that it writes, in milliseconds. It is well beyond the default retention.
    private static let age: Int64 = 30 * 86_400_000

    private var scene: ClusterScene { seed.scene }

    private func leader(of log: CopyLedger.Log) -> PartitionImage? {
        scene.nodes.image?.partition(
            TopicPartition(topic: log.topic, partition: PartitionIndex(Int32(log.index))))
    }

    // MARK: Writing

    /// Writes batches of about 700 bytes, and returns them as they are read back.
    func write(_ count: Int, to log: CopyLedger.Log) throws(Violation) -> [StoredLog.Batch] {
        var offsets: [Int64] = []
        for _ in 0..<count {
            let value = Bytes([UInt8](repeating: UInt8(seed.random.below(256)), count: 300))
            let time = Timestamp(scene.agenda.clock.wall().rawValue - Self.age)
            let batch = RecordBatchBuilder.batch([(nil, value), (nil, value)], at: time)
            offsets.append(try produce(batch, to: log))
        }
        var written: [StoredLog.Batch] = []
        while let next = written.last?.end ?? offsets.first, next <= offsets.last ?? 0 {
            written += try read(log, from: next, "acknowledged records are read").map(
                StoredLog.Batch.init)
        }
        return written
    }

    /// Returns the batch's offset.
    @discardableResult
    func produce(_ batch: Bytes, to log: CopyLedger.Log, transactionalID: String? = nil)
        throws(Violation) -> Int64
    {
        let index = Int32(log.index)
        var request = ProduceRequest(batch, to: log.topic, partitions: index..<index + 1)
        (request.transactionalId, request.timeoutMs) = (transactionalID, 2000)
        let response = try seed.insist(on: request, version: 12) {
            leader(of: log)?.leader
        } until: {
            $0.responses.first?.partitionResponses.first?.errorCode == 0
        }
        return response.responses[0].partitionResponses[0].baseOffset
    }

    // MARK: Reading

    /// Asks the leader once. nil if there is no response.
    func fetch(_ log: CopyLedger.Log, from offset: Int64, isCommitted: Bool = false)
        throws(Violation) -> FetchResponse.PartitionData?
    {
        guard let partition = leader(of: log) else { return nil }
        var request = CommittedRecords.request(log.topic, log.index, from: offset)
        request.isolationLevel = isCommitted ? 1 : 0
        request.topics[0].partitions[0].currentLeaderEpoch = partition.leaderEpoch.rawValue
        return try seed.ask(request, version: 12, of: partition.leader)?.partition
    }

    /// Fetches until it gets some batches.
    func read(_ log: CopyLedger.Log, from offset: Int64, _ what: String) throws(Violation)
        -> [RecordBatch]
    {
        var batches: [RecordBatch] = []
        try seed.persist("\(log.name): \(what), from offset \(offset)") { () throws(Violation) in
            guard let data = try fetch(log, from: offset) else { return false }
            try require(
                data.errorCode != ErrorCode.offsetOutOfRange.rawValue,
                "\(log.name): offset \(offset) is out of range, where \(what)")
            guard data.errorCode == 0, case .bytes(let bytes)? = data.records else { return false }
            var rest = RecordBatches(bytes)
            while let batch = try? rest.next() { batches.append(batch) }
            return !batches.isEmpty
        }
        return batches
    }

    /// Reads the log as a consumer does, and requires every batch as it was written. It may be passed over only
    /// if it has no sound copy, and the operator has been told of a loss in its partition.
    func readAll(_ log: CopyLedger.Log, heard: [String]) throws(Violation) {
        var (served, position): (Set<StoredLog.Batch>, Int64) = ([], log.start)
        let known = Set(log.batches)
        while position < log.end {
            for batch in try read(log, from: position, "everything is read") {
                let found = StoredLog.Batch(batch)
                let isForeign = !known.contains(found) && batch.header.recordCount > 0
                try require(
                    !isForeign
                        || !log.batches.contains { $0.start < found.end && found.start < $0.end },
                    "\(log.name): \(found.text) are not what was written")
                try require(found.end > position, "\(log.name): a fetch goes back to \(found.text)")
                served.insert(found)
                position = found.end
            }
        }
        let isReported = heard.contains { $0.contains(log.name) }
        for batch in log.batches where !served.contains(batch) {
            try require(
                log.withoutCopy.contains(batch),
                "\(log.name): \(batch.text) are lost, and had a sound copy")
            try require(isReported, "\(log.name): \(batch.text) are lost without a word")
        }
    }
}
