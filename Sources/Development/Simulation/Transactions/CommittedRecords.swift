internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// What one fetch of committed records brought of a partition.
struct CommittedRecords {
    private(set) var records: [TransactionLedger.Found] = []
    /// Of all records, also those without a `TransactionMark`.
    private(set) var offsets: [Int64] = []
    /// Where the next fetch goes on.
    private(set) var next: Int64

    static func request(_ topic: String, _ partition: Int, from offset: Int64) -> FetchRequest {
        var part = FetchRequest.FetchPartition()
        part.partition = Int32(partition)
        part.fetchOffset = offset
        part.partitionMaxBytes = 5000
        var entry = FetchRequest.FetchTopic()
        (entry.topic, entry.partitions) = (topic, [part])
        var request = FetchRequest()
        (request.maxWaitMs, request.minBytes, request.maxBytes) = (300, 1, 1 << 20)
        (request.isolationLevel, request.sessionEpoch) = (1, -1)
        request.topics = [entry]
        return request
    }

    init(_ data: FetchResponse.PartitionData, from position: Int64) throws(BatchError) {
        next = position
        guard case .bytes(let bytes)? = data.records else { return }
        var coming = (data.abortedTransactions ?? []).sorted { $0.firstOffset < $1.firstOffset }[
            ...]
        /// Producers whose transaction was aborted, up to its marker.
        var aborted: Set<Int64> = []
        var batches = RecordBatches(bytes)
        while let batch = try batches.next() {
            try batch.validate(from: .log)
            let (header, producer) = (batch.header, batch.header.producerID.rawValue)
            next = max(next, header.nextOffset.rawValue)
            while let first = coming.first, first.firstOffset <= header.lastOffset.rawValue {
                aborted.insert(first.producerId)
                coming.removeFirst()
            }
            if header.attributes.isControl {
                aborted.remove(producer)
            } else if !aborted.contains(producer) {
                try add(batch, from: position)
            }
        }
    }

    private mutating func add(_ batch: RecordBatch, from position: Int64) throws(BatchError) {
        var cursor = try batch.records(decompressionLimit: 1 << 20)
        while let record = try cursor.next() {
            let offset = record.offset.rawValue
            if offset < position { continue }
            offsets.append(offset)
            if let mark = TransactionMark(record.value) {
                records.append(.init(offset: offset, mark: mark))
            }
        }
    }
}
