import ApusMetadata
import ApusPrimitives
import ApusWireProtocol

@testable import ApusSimulation

extension RaceScript {
    fileprivate static let (group, member) = ("group", "member")

    /// Sends heartbeats until the member is assigned the topic, and returns the topic's id.
    func joinShareGroup() throws -> UUID128 {
        var lookup = FindCoordinatorRequest()
        lookup.key = Self.group
        var heartbeat = ShareGroupHeartbeatRequest()
        (heartbeat.groupId, heartbeat.memberId) = (Self.group, Self.member)
        heartbeat.subscribedTopicNames = [Self.topic]
        for _ in 0..<50 {
            try scene.pass(milliseconds: 200)
            let found = try call(lookup, version: 3, over: field.caller(1))
            guard found.errorCode == 0 else { continue }
            let response = try call(heartbeat, version: 1, over: field.caller(Int(found.nodeId)))
            if response.errorCode == 0 { heartbeat.memberEpoch = response.memberEpoch }
            if let topic = response.assignment?.topicPartitions.first { return topic.topicId }
        }
        throw Violation("the member is assigned nothing")
    }
}

extension FetchRequest {
    /// A follower's request without a session, which does not wait.
    init(by follower: Int32, partitions: [Int32], from offset: Int64) {
        var topic = FetchTopic()
        topic.topic = RaceScript.topic
        topic.partitions = partitions.map { index in
            var part = FetchPartition()
            (part.partition, part.fetchOffset, part.partitionMaxBytes) = (index, offset, 1 << 20)
            return part
        }
        self.init()
        (replicaId, maxBytes, sessionEpoch) = (follower, 1 << 20, -1)
        topics = partitions.isEmpty ? [] : [topic]
    }
}

extension FetchResponse.PartitionData {
    var hasRecords: Bool { if case .bytes(let bytes)? = records { !bytes.isEmpty } else { false } }
}

extension ShareFetchRequest {
    /// Opens the member's session with the topic's first partition.
    init(opening id: UUID128) {
        var topic = FetchTopic()
        (topic.topicId, topic.partitions) = (id, [FetchPartition()])
        self.init()
        (groupId, memberId, topics) = (RaceScript.group, RaceScript.member, [topic])
        (maxWaitMs, minBytes, maxBytes, maxRecords, batchSize) = (500, 1, 1 << 20, 10, 10)
    }
}

extension ShareAcknowledgeRequest {
    /// Acknowledges nothing. Epoch -1 closes the member's session.
    init(epoch: Int32) {
        self.init()
        (groupId, memberId, shareSessionEpoch) = (RaceScript.group, RaceScript.member, epoch)
    }

    /// Accepts one record of the topic's first partition.
    init(epoch: Int32, accepting offset: Int64, of id: UUID128) {
        var batch = AcknowledgementBatch()
        (batch.firstOffset, batch.lastOffset, batch.acknowledgeTypes) = (offset, offset, [1])
        var part = AcknowledgePartition()
        part.acknowledgementBatches = [batch]
        var topic = AcknowledgeTopic()
        (topic.topicId, topic.partitions) = (id, [part])
        self.init(epoch: epoch)
        topics = [topic]
    }
}
