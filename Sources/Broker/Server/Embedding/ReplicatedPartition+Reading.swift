internal import ApusLogEngine
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol
public import LogCore

extension ReplicatedPartition {
    /// The most bytes of one read, unless a single batch is larger.
    static let chunkBytes = 256 << 10

    /// The offset of a position in this node's replica. For `latest` it is the offset after the last record
    /// that this node knows to be committed: a follower may be behind its leader.
    ///
    /// - Throws: `noReplica`, `unknownPartition`, `storage`.
    public func offset(of position: ReadPosition) async throws -> Int64 {
        switch position {
        case .offset(let offset): return offset
        case .earliest: return try await startOffset()
        case .latest: return try await endOffset()
        case .time(let time):
            // The end comes first, so that a record that is appended meanwhile is not skipped.
            let end = try await endOffset()
            let found = try await retrying { _ in try await listOffset(at: max(time, 0)) }
            return found < 0 ? end : found
        }
    }

    /// Waits for committed batches from `offset` on. The result is empty if none came for a while.
    func read(from offset: Int64) async throws -> FetchedBatches {
        try await retrying { replica in
            let data = try await fetch(from: offset, replica, waitMilliseconds: 60_000)
            if data.errorCode == ErrorCode.offsetOutOfRange.rawValue {
                // A follower may not have got this far yet.
                let start = try await startOffset()
                if offset >= start, !leads(replica) { return nil }
                let problem = offset < start ? "starts at offset \(start)" : "ends earlier"
                throw NodeError(
                    .offsetOutOfRange, "cannot read from offset \(offset): \(name) \(problem)")
            }
            guard try Self.succeeded(data.errorCode) else { return nil }
            guard case .bytes(let bytes) = data.records else { return FetchedBatches() }
            let aborted = (data.abortedTransactions ?? []).map {
                (ProducerID($0.producerId), Offset($0.firstOffset))
            }
            return FetchedBatches(bytes, aborted: AbortedTransactions(aborted))
        }
    }

    private func leads(_ replica: PartitionImage) -> Bool {
        Int(replica.leader.rawValue) == node.id
    }

    private func startOffset() async throws -> Int64 {
        try await retrying { _ in try await listOffset(at: -2) }
    }

    private func endOffset() async throws -> Int64 {
        try await retrying { replica in
            // A new leader withholds the end until it knows what was committed.
            if leads(replica) { return try await listOffset(at: -1, ofLeader: true) }
            // At the first offset on the disk, so that the bucket is not needed.
            guard let start = try await listOffset(at: -4) else { return nil }
            let data = try await fetch(from: start, replica, waitMilliseconds: 0)
            if data.errorCode == ErrorCode.offsetOutOfRange.rawValue { return nil }
            guard try Self.succeeded(data.errorCode) else { return nil }
            return max(data.lastStableOffset, data.logStartOffset)
        }
    }

    /// Repeats `attempt` until it returns a value, each time with the newest metadata.
    private func retrying<Value>(
        _ attempt: (PartitionImage) async throws -> Value?
    ) async throws -> Value {
        while true {
            let replica = try image
            guard replica.replicas.contains(where: { Int($0.rawValue) == node.id }) else {
                throw NodeError(.noReplica, "node \(node.id) has no replica of \(name)")
            }
            if let value = try await attempt(replica) { return value }
            try await BrokerCalls.pause()
        }
    }

    /// Returns false for an error that ends when the metadata and the replica agree again.
    private static func succeeded(_ code: Int16) throws(NodeError) -> Bool {
        switch ErrorCode(rawValue: code) {
        case .noError: return true
        case .fencedLeaderEpoch, .unknownLeaderEpoch, .notLeaderOrFollower, .leaderNotAvailable,
            .offsetNotAvailable, .unknownTopicId, .unknownTopicOrPartition:
            return false
        default: throw NodeError(response: code)
        }
    }

    /// ListOffsets. Returns nil if it has to be tried again.
    private func listOffset(at time: Int64, ofLeader: Bool = false) async throws -> Int64? {
        var wanted = ListOffsetsRequest.ListOffsetsPartition()
        (wanted.partitionIndex, wanted.timestamp) = (Int32(index), time)
        var named = ListOffsetsRequest.ListOffsetsTopic()
        (named.name, named.partitions) = (topic, [wanted])
        var request = ListOffsetsRequest()
        (request.isolationLevel, request.topics) = (1, [named])
        request.replicaId = ofLeader ? -1 : ListOffsetsRequest.debuggingReplicaID
        let found = try Self.only(try await send(request, version: 8).topics.first?.partitions)
        return try Self.succeeded(found.errorCode) ? found.offset : nil
    }

    private func fetch(
        from offset: Int64, _ replica: PartitionImage, waitMilliseconds: Int32
    ) async throws -> FetchResponse.PartitionData {
        var wanted = FetchRequest.FetchPartition()
        (wanted.partition, wanted.fetchOffset) = (Int32(index), offset)
        wanted.partitionMaxBytes = waitMilliseconds == 0 ? 0 : Int32(Self.chunkBytes)
        // A follower serves only consumers that name the leader epoch.
        wanted.currentLeaderEpoch = replica.leaderEpoch.rawValue
        var named = FetchRequest.FetchTopic()
        (named.topicId, named.partitions) = (topicID, [wanted])
        var request = FetchRequest()
        (request.isolationLevel, request.topics) = (1, [named])
        (request.minBytes, request.maxWaitMs) = (1, waitMilliseconds)
        return try Self.only(try await send(request, version: 13).responses.first?.partitions)
    }
}
