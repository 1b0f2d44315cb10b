internal import ApusClient
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Finds the empty batches with which a leader skips offsets after a power cut, for commands that take offsets for records.
///
/// A partition that the user may not read counts as having no gaps.
struct OffsetGaps {
    /// A partition that ends below this offset has none, so nothing is fetched.
    private static let smallest: Int64 = 1_000_000
    private static let mostInARow = 1000

    let partition: TopicPartition
    let offsets: (start: Offset, end: Offset)
    let cluster: Cluster

    /// The offset that is so many before the end, without those of gaps.
    func offset(beforeEnd count: Int64) async -> Offset {
        var offset = offsets.end.advanced(by: -count)
        for _ in 0..<Self.mostInARow {
            guard offset > offsets.start, let gap = await gap(at: offset) else { break }
            offset = gap.lowerBound.advanced(by: offset.distance(from: gap.upperBound))
        }
        return max(offset, offsets.start)
    }

    func hasRecords() async -> Bool {
        var offset = offsets.start
        for _ in 0..<Self.mostInARow {
            guard let gap = await gap(at: offset) else { break }
            offset = gap.upperBound
        }
        return offset < offsets.end
    }

    private func gap(at offset: Offset) async -> Range<Offset>? {
        guard offset < offsets.end, offsets.end.rawValue >= Self.smallest else { return nil }
        var part = FetchRequest.FetchPartition()
        part.partition = partition.partition.rawValue
        (part.fetchOffset, part.partitionMaxBytes) = (offset.rawValue, 1)
        var topic = FetchRequest.FetchTopic()
        (topic.topic, topic.partitions) = (partition.topic, [part])
        var request = FetchRequest()
        (request.topics, request.maxBytes) = ([topic], 1)
        let response = try? await cluster.callLeader(of: partition, request, atMost: 12)
        guard case .bytes(let bytes)? = response?.responses.first?.partitions.first?.records,
            let header = try? RecordBatchHeader(reading: bytes), header.recordCount == 0,
            !header.hasProducerID, header.baseOffset <= offset, offset < header.nextOffset
        else { return nil }
        return header.baseOffset..<header.nextOffset
    }
}
