internal import ApusMetadata
package import ApusPrimitives
internal import ApusRecordFormat
package import ApusWireProtocol

// Fetch and FetchSnapshot of the metadata log. `clusterID` and `listener`: see ElectionMessages.

extension FetchRequest {
    /// - Parameter maxBytes: how much the answer may hold; one batch comes in any case.
    package init(_ request: QuorumRequest.Fetch, clusterID: String, maxBytes: Int32 = 8 << 20) {
        self.init()
        clusterId = clusterID
        replicaId = (request.replica?.id ?? BrokerID.none).rawValue
        replicaState.replicaId = replicaId
        maxWaitMs = request.maxWaitMilliseconds
        self.maxBytes = maxBytes
        var partition = FetchPartition()
        partition.currentLeaderEpoch = request.epoch.rawValue
        partition.fetchOffset = request.offset.rawValue
        partition.lastFetchedEpoch = request.lastEpoch.rawValue
        partition.replicaDirectoryId = request.replica?.directoryID ?? .zero
        partition.highWatermark = request.highWatermark?.rawValue ?? Int64.max
        var topic = FetchTopic()
        topic.topic = TopicName.clusterMetadata
        topic.topicId = .clusterMetadata
        topic.partitions = [partition]
        topics = [topic]
        unknownTaggedFields.metadataHistory = request.history
    }

    package func quorumRequest(clusterID: String) throws(QuorumMessageError) -> QuorumRequest {
        let partitions = topics.count == 1 ? topics[0].partitions : []
        // Before version 13 the topic has its name, from then on its id.
        let isMetadataLog =
            partitions.count == 1 && partitions[0].partition == 0
            && (topics[0].topicId == .clusterMetadata
                || topics[0].topic == TopicName.clusterMetadata)
        try QuorumMessageError.check(
            clusterID: clusterId, own: clusterID, isMetadataLog: isMetadataLog)
        let partition = partitions[0]
        let id = replicaState.replicaId >= 0 ? replicaState.replicaId : replicaId
        return .fetch(
            QuorumRequest.Fetch(
                replica: QuorumReplica(id: id, directoryID: partition.replicaDirectoryId),
                epoch: LeaderEpoch(partition.currentLeaderEpoch),
                offset: Offset(partition.fetchOffset),
                lastEpoch: LeaderEpoch(partition.lastFetchedEpoch),
                maxWaitMilliseconds: maxWaitMs,
                highWatermark: partition.highWatermark == Int64.max
                    ? nil : Offset(partition.highWatermark),
                history: unknownTaggedFields.metadataHistory))
    }
}

extension FetchResponse {
    /// - Parameters:
    ///   - records: what the answer names with `LogPiece.stored`; nothing for other answers.
    ///   - logStart: where this node's log begins.
    package init(
        _ answer: QuorumAnswer, records: Payload = .bytes(.empty), logStart: Offset,
        listener: String
    ) {
        self.init()
        var partition = PartitionData()
        partition.errorCode = answer.error.rawValue
        partition.highWatermark = -1
        partition.logStartOffset = logStart.rawValue
        partition.currentLeader.leaderId = (answer.leader?.id ?? BrokerID.none).rawValue
        partition.currentLeader.leaderEpoch = answer.epoch.rawValue
        partition.records = records
        let committed: Offset?
        switch answer.result {
        case .records(_, let mark): committed = mark
        case .diverges(let end, let mark):
            committed = mark
            partition.divergingEpoch.epoch = end.epoch.rawValue
            partition.divergingEpoch.endOffset = end.offset.rawValue
        case .needsSnapshot(let snapshot, let mark):
            committed = mark
            partition.snapshotId.epoch = snapshot.epoch.rawValue
            partition.snapshotId.endOffset = snapshot.endOffset.rawValue
        default: committed = nil
        }
        if let committed { partition.highWatermark = committed.rawValue }
        var topic = FetchableTopicResponse()
        topic.topic = TopicName.clusterMetadata
        topic.topicId = .clusterMetadata
        topic.partitions = [partition]
        responses = [topic]
        nodeEndpoints = NodeEndpoint(answer.leader, listener: listener).map { [$0] } ?? []
        unknownTaggedFields.metadataHistory = answer.history
    }

    /// Throws for records that are damaged, too.
    package func quorumAnswer(listener: String) throws(QuorumMessageError) -> QuorumAnswer {
        if errorCode != 0 { return QuorumAnswer(withoutEpoch: errorCode) }
        guard let partition = responses.first?.partitions.first else { throw .emptyAnswer }
        let leader = partition.currentLeader
        var answer = QuorumAnswer(
            partition.errorCode, leader: leader.leaderId, of: leader.leaderEpoch,
            among: nodeEndpoints, listener: listener)
        answer.history = unknownTaggedFields.metadataHistory
        if answer.error != .noError { return answer }
        let committed = partition.highWatermark < 0 ? nil : Offset(partition.highWatermark)
        let (diverging, snapshot) = (partition.divergingEpoch, partition.snapshotId)
        if diverging.epoch >= 0, diverging.endOffset >= 0 {
            let end = QuorumEpochEnd(
                epoch: LeaderEpoch(diverging.epoch), offset: Offset(diverging.endOffset))
            answer.result = .diverges(end, highWatermark: committed)
        } else if snapshot.epoch >= 0, snapshot.endOffset >= 0 {
            let id = SnapshotID(
                endOffset: Offset(snapshot.endOffset), epoch: LeaderEpoch(snapshot.epoch))
            answer.result = .needsSnapshot(id, highWatermark: committed)
        } else {
            let batches = try ReceivedBatches(reading: partition.records?.memory ?? .empty)
            answer.result = .records(.received(batches), highWatermark: committed)
        }
        return answer
    }
}

extension Payload {
    /// What came over the wire lies in memory.
    fileprivate var memory: Bytes? { if case .bytes(let bytes) = self { bytes } else { nil } }
}

extension ReceivedBatches {
    /// Reads batches one after another and checks them. A last one that is cut off is left out.
    package init(reading bytes: Bytes) throws(QuorumMessageError) {
        var batches = RecordBatches(bytes)
        var outlines: [Outline] = []
        do {
            while let batch = try batches.next() {
                try batch.validate(from: .log)
                outlines.append(
                    Outline(
                        baseOffset: batch.header.baseOffset, end: batch.header.nextOffset,
                        epoch: batch.header.partitionLeaderEpoch,
                        controls: try batch.controlRecords(), timestamp: batch.header.maxTimestamp
                    ))
            }
        } catch {
            throw QuorumMessageError(
                code: .corruptMessage,
                description: "expected batches of the metadata log, found at byte "
                    + "\(batches.position): \(error)")
        }
        self.init(outlines: outlines, bytes: bytes.slice(0..<batches.position))
    }
}

// MARK: FetchSnapshot

extension FetchSnapshotRequest {
    package init(_ request: QuorumRequest.FetchSnapshot, clusterID: String) {
        self.init()
        clusterId = clusterID
        replicaId = (request.replica?.id ?? BrokerID.none).rawValue
        maxBytes = request.maxBytes
        var partition = PartitionSnapshot()
        partition.currentLeaderEpoch = request.epoch.rawValue
        partition.snapshotId.endOffset = request.snapshot.endOffset.rawValue
        partition.snapshotId.epoch = request.snapshot.epoch.rawValue
        partition.position = request.position
        partition.replicaDirectoryId = request.replica?.directoryID ?? .zero
        var topic = TopicSnapshot()
        topic.name = TopicName.clusterMetadata
        topic.partitions = [partition]
        topics = [topic]
    }

    package func quorumRequest(clusterID: String) throws(QuorumMessageError) -> QuorumRequest {
        let partitions = topics.count == 1 ? topics[0].partitions : []
        let isMetadataLog =
            partitions.count == 1 && partitions[0].partition == 0
            && topics[0].name == TopicName.clusterMetadata
        try QuorumMessageError.check(
            clusterID: clusterId, own: clusterID, isMetadataLog: isMetadataLog)
        let partition = partitions[0]
        return .fetchSnapshot(
            QuorumRequest.FetchSnapshot(
                replica: QuorumReplica(id: replicaId, directoryID: partition.replicaDirectoryId),
                epoch: LeaderEpoch(partition.currentLeaderEpoch),
                snapshot: SnapshotID(
                    endOffset: Offset(partition.snapshotId.endOffset),
                    epoch: LeaderEpoch(partition.snapshotId.epoch)),
                position: partition.position, maxBytes: maxBytes))
    }
}

extension FetchSnapshotResponse {
    /// - Parameter content: the bytes that the answer names with `SnapshotPiece.Content.stored`.
    package init(
        _ answer: QuorumAnswer, content: Payload = .bytes(.empty), listener: String
    ) {
        self.init()
        var partition = PartitionSnapshot()
        partition.errorCode = answer.error.rawValue
        partition.currentLeader.leaderId = (answer.leader?.id ?? BrokerID.none).rawValue
        partition.currentLeader.leaderEpoch = answer.epoch.rawValue
        if case .snapshot(let piece) = answer.result {
            partition.snapshotId.endOffset = piece.id.endOffset.rawValue
            partition.snapshotId.epoch = piece.id.epoch.rawValue
            partition.size = piece.size
            partition.position = piece.position
        }
        partition.unalignedRecords = content
        var topic = TopicSnapshot()
        topic.name = TopicName.clusterMetadata
        topic.partitions = [partition]
        topics = [topic]
        nodeEndpoints = NodeEndpoint(answer.leader, listener: listener).map { [$0] } ?? []
    }

    package func quorumAnswer(listener: String) throws(QuorumMessageError) -> QuorumAnswer {
        if errorCode != 0 { return QuorumAnswer(withoutEpoch: errorCode) }
        guard let partition = topics.first?.partitions.first else { throw .emptyAnswer }
        let leader = partition.currentLeader
        var answer = QuorumAnswer(
            partition.errorCode, leader: leader.leaderId, of: leader.leaderEpoch,
            among: nodeEndpoints, listener: listener)
        if answer.error == .noError {
            answer.result = .snapshot(
                SnapshotPiece(
                    id: SnapshotID(
                        endOffset: Offset(partition.snapshotId.endOffset),
                        epoch: LeaderEpoch(partition.snapshotId.epoch)),
                    size: partition.size, position: partition.position,
                    content: .received(partition.unalignedRecords?.memory ?? .empty)))
        }
        return answer
    }
}
