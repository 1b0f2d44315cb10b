import ApusPrimitives
import ApusWireProtocol

@testable import ApusSimulation

/// Calls about a group without members.
extension ClusterField {
    private static let group = "field-group"

    /// Who coordinates the group, as soon as a node says so that is up.
    func coordinator(after old: Int32? = nil) throws -> Int32 {
        var request = FindCoordinatorRequest()
        request.key = Self.group
        var found: Int32 = -1
        try until("there is a coordinator other than \(old ?? -1)") {
            guard let asked = scene.nodes.first(where: { $0.isUp }),
                let answer = try call(Int32(asked.id), request, version: 3)
            else { return false }
            found = answer.nodeId
            return answer.errorCode == 0 && found != old && node(found).isUp
        }
        return found
    }

    /// Returns the error.
    func commit(_ offset: Int64, at id: Int32) throws -> ErrorCode? {
        var partition = OffsetCommitRequest.OffsetCommitRequestPartition()
        partition.committedOffset = offset
        var topic = OffsetCommitRequest.OffsetCommitRequestTopic()
        (topic.name, topic.partitions) = (Self.topicName, [partition])
        var request = OffsetCommitRequest()
        (request.groupId, request.topics) = (Self.group, [topic])
        let answer = try call(id, request, version: 8)?.topics.first?.partitions.first
        return answer.flatMap { ErrorCode(rawValue: $0.errorCode) }
    }

    /// Returns the error, and the offset where there is none.
    func committed(at id: Int32) throws -> (code: ErrorCode?, offset: Int64)? {
        var topic = OffsetFetchRequest.OffsetFetchRequestTopic()
        (topic.name, topic.partitionIndexes) = (Self.topicName, [0])
        var request = OffsetFetchRequest()
        (request.groupId, request.topics) = (Self.group, [topic])
        guard let answer = try call(id, request, version: 7) else { return nil }
        if answer.errorCode != 0 { return (ErrorCode(rawValue: answer.errorCode), -1) }
        let part = answer.topics.first?.partitions.first
        return part.map { (ErrorCode(rawValue: $0.errorCode), $0.committedOffset) }
    }
}

/// Calls of members of a group, by the classic protocol.
extension ClusterField {
    private func joinRequest(_ member: String) -> JoinGroupRequest {
        var choice = JoinGroupRequest.JoinGroupRequestProtocol()
        (choice.name, choice.metadata) = ("range", Bytes("nothing"))
        var request = JoinGroupRequest()
        (request.groupId, request.memberId) = (Self.group, member)
        (request.sessionTimeoutMs, request.rebalanceTimeoutMs) = (6000, 6000)
        (request.protocolType, request.protocols) = ("consumer", [choice])
        return request
    }

    /// Somebody wants to join, and does not wait for the answer.
    func beginJoining(at id: Int32) { send(joinRequest(""), to: id, version: 3) }

    /// Joins the group, and takes its share. Returns the member's id and its generation; nil where it has to
    /// ask again.
    func join(_ member: String, at id: Int32) throws -> (member: String, generation: Int32)? {
        guard let joined = try call(id, joinRequest(member), version: 3), joined.errorCode == 0
        else { return nil }
        var share = SyncGroupRequest.SyncGroupRequestAssignment()
        (share.memberId, share.assignment) = (joined.memberId, Bytes("all"))
        var request = SyncGroupRequest()
        (request.groupId, request.memberId) = (Self.group, joined.memberId)
        request.generationId = joined.generationId
        if joined.leader == joined.memberId { request.assignments = [share] }
        guard let synced = try call(id, request, version: 2), synced.errorCode == 0 else {
            return nil
        }
        return (joined.memberId, joined.generationId)
    }

    /// Returns the error.
    func beat(_ member: (member: String, generation: Int32), at id: Int32) throws -> ErrorCode? {
        var request = HeartbeatRequest()
        (request.groupId, request.memberId) = (Self.group, member.member)
        request.generationId = member.generation
        return try call(id, request, version: 2).flatMap { ErrorCode(rawValue: $0.errorCode) }
    }
}
