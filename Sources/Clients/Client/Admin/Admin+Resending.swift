package import ApusPrimitives
package import ApusWireProtocol

/// The records of a share partition that wait or are kept. Only Apus has any.
package struct ShareBacklog: Sendable, Equatable {
    /// Those that wait for a due time or for another delivery.
    package var waitingCount: Int64 = 0
    /// When the first of them may be delivered.
    package var nextTime: Timestamp?
    package var keptCount: Int64 = 0
    /// Those of the first kept records.
    package var keptOffsets: [ClosedRange<Int64>] = []

    package var isEmpty: Bool { waitingCount == 0 && keptCount == 0 }
}

extension ShareBacklog {
    init(_ part: DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponsePartition) {
        self.init()
        // Sums over many partitions must not overflow.
        waitingCount = min(max(part.waitingCount, 0), 1 << 40)
        keptCount = min(max(part.keptCount, 0), 1 << 40)
        nextTime = part.nextTime < 0 ? nil : Timestamp(part.nextTime)
        let ends = part.keptOffsets
        keptOffsets = stride(from: 1, to: ends.count, by: 2).compactMap {
            ends[$0 - 1] <= ends[$0] ? ends[$0 - 1]...ends[$0] : nil
        }
    }
}

extension Admin {
    /// Sends one ResendShareRecords to a partition's leader.
    ///
    /// - Parameters:
    ///   - last: nil for no bound.
    ///   - targets: the topics whose dead letters are sent again.
    package func resend(
        _ action: ResendAction, of group: String, in partition: TopicPartition,
        from first: Int64 = 0, through last: Int64? = nil, to targets: [String] = []
    ) async throws -> ResendShareRecordsResponse {
        var request = ResendShareRecordsRequest()
        (request.groupId, request.action) = (group, action.rawValue)
        (request.topic, request.partition) = (partition.topic, partition.partition.rawValue)
        (request.firstOffset, request.lastOffset) = (first, last ?? -1)
        request.targets = targets
        let deadline = deadline
        let answers: [TopicPartition: Outcome<ResendShareRecordsResponse>] =
            try await cluster.askLeaders(of: [partition], by: deadline) { [request] share in
                let response = try await share.connection.call(request, by: deadline)
                try ClientError.check(
                    response.errorCode, "group \"\(group)\" in partition \(partition)",
                    reason: response.errorMessage)
                return [partition: .success(response)]
            }
        guard let answer = answers[partition] else {
            throw ClientError.omitted("partition \(partition)")
        }
        return try answer.get()
    }
}
