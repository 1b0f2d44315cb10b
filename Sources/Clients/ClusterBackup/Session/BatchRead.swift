package import ApusClient
package import ApusPrimitives
package import ApusRecordFormat
internal import ApusWireProtocol

/// Reads the whole batches that hold some offsets of one partition, one fetch in memory at a time.
package struct BatchRead {
    private let partition: TopicPartition
    private let readsCommitted: Bool
    private let cluster: Cluster
    private let end: Offset
    private var position: Offset
    private var fetched: ArraySlice<RecordBatch> = []

    /// - Parameter readsCommitted: whether to leave out markers and aborted transactions.
    package init(
        _ partition: TopicPartition, from start: Offset, to end: Offset, readsCommitted: Bool,
        _ cluster: Cluster
    ) {
        self.partition = partition
        self.readsCommitted = readsCommitted
        self.cluster = cluster
        self.end = end
        position = start
    }

    /// nil at the end. Throws if the records are gone, or do not arrive within the cluster's timeout.
    package nonisolated(nonsending) mutating func next() async throws -> RecordBatch? {
        var deadline: MonotonicTime?
        while fetched.isEmpty, position < end {
            let before = position
            try take(try await fetch())
            deadline = position > before ? nil : deadline ?? cluster.deadline
            guard let deadline else { continue }
            guard cluster.clock.monotonic() < deadline else {
                throw ClientError.invalid("the leader of \(partition) sends no records")
            }
            await cluster.pause(milliseconds: 20)
        }
        return fetched.popFirst()
    }

    private nonisolated(nonsending) func fetch() async throws -> FetchResponse.PartitionData {
        let asked = Cluster.FetchPosition(partition: partition, topicID: .zero, offset: position)
        return try await cluster.untilSettled { [cluster, readsCommitted] in
            let all = try await cluster.fetch([asked], readsCommitted: readsCommitted)
            let data = all[asked.partition] ?? FetchResponse.PartitionData()
            if let error = ClientError.refusal(data.errorCode, of: "partition \(asked.partition)") {
                throw error
            }
            return data
        }
    }

    private mutating func take(_ data: FetchResponse.PartitionData) throws {
        var (batches, aborted, kept) = (data.batches, data.aborted, [RecordBatch]())
        while position < end, let batch = try batches.next() {
            try batch.validate(from: .log)
            let isWanted = try aborted.admits(batch) || !readsCommitted
            if batch.header.nextOffset <= position { continue }
            position = batch.header.nextOffset
            if isWanted, batch.header.baseOffset < end { kept.append(batch) }
        }
        fetched = kept[...]
    }
}
