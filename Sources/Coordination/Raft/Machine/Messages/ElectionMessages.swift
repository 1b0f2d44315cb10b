internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

// Vote, BeginQuorumEpoch and EndQuorumEpoch.
//
// `clusterID` is this cluster's. `listener` names the listener on which the request came in or went
// out, since a node has an address on each.

extension VoteRequest {
    package init(_ request: QuorumRequest.Vote, clusterID: String) {
        self.init()
        clusterId = clusterID
        voterId = (request.voter?.id ?? BrokerID.none).rawValue
        var partition = PartitionData()
        partition.candidateEpoch = request.epoch.rawValue
        partition.candidateId = request.candidate.id.rawValue
        partition.candidateDirectoryId = request.candidate.directoryID
        partition.voterDirectoryId = request.voter?.directoryID ?? .zero
        partition.lastOffsetEpoch = request.lastEpoch.rawValue
        partition.lastOffset = request.logEnd.rawValue
        partition.preVote = request.isPreVote
        topics = [TopicData(partition)]
        unknownTaggedFields.metadataHistory = request.history
    }

    package func quorumRequest(clusterID: String) throws(QuorumMessageError) -> QuorumRequest {
        let partition = try topics.partition(clusterID: clusterId, own: clusterID)
        return .vote(
            QuorumRequest.Vote(
                candidate: QuorumReplica(
                    id: BrokerID(partition.candidateId),
                    directoryID: partition.candidateDirectoryId),
                epoch: LeaderEpoch(partition.candidateEpoch),
                voter: QuorumReplica(id: voterId, directoryID: partition.voterDirectoryId),
                lastEpoch: LeaderEpoch(partition.lastOffsetEpoch),
                logEnd: Offset(partition.lastOffset), isPreVote: partition.preVote,
                history: unknownTaggedFields.metadataHistory))
    }
}

extension BeginQuorumEpochRequest {
    package init(_ request: QuorumRequest.BeginEpoch, clusterID: String) {
        self.init()
        clusterId = clusterID
        voterId = (request.voter?.id ?? BrokerID.none).rawValue
        var partition = PartitionData()
        partition.voterDirectoryId = request.voter?.directoryID ?? .zero
        partition.leaderId = request.leader.id.rawValue
        partition.leaderEpoch = request.epoch.rawValue
        topics = [TopicData(partition)]
        leaderEndpoints = request.leader.endpoints.map(LeaderEndpoint.init)
        unknownTaggedFields.metadataHistory = request.history
    }

    package func quorumRequest(clusterID: String) throws(QuorumMessageError) -> QuorumRequest {
        let partition = try topics.partition(clusterID: clusterId, own: clusterID)
        return .beginEpoch(
            QuorumRequest.BeginEpoch(
                leader: QuorumPeer(
                    id: BrokerID(partition.leaderId), endpoints: leaderEndpoints.map(\.endpoint)),
                epoch: LeaderEpoch(partition.leaderEpoch),
                voter: QuorumReplica(id: voterId, directoryID: partition.voterDirectoryId),
                history: unknownTaggedFields.metadataHistory))
    }
}

extension EndQuorumEpochRequest {
    package init(_ request: QuorumRequest.EndEpoch, clusterID: String) {
        self.init()
        clusterId = clusterID
        var partition = PartitionData()
        partition.leaderId = request.leader.id.rawValue
        partition.leaderEpoch = request.epoch.rawValue
        partition.preferredSuccessors = request.successors.map(\.id.rawValue)
        partition.preferredCandidates = request.successors.messages { result, replica in
            result.candidateId = replica.id.rawValue
            result.candidateDirectoryId = replica.directoryID
        }
        topics = [TopicData(partition)]
        leaderEndpoints = request.leader.endpoints.map(LeaderEndpoint.init)
    }

    package func quorumRequest(clusterID: String) throws(QuorumMessageError) -> QuorumRequest {
        let partition = try topics.partition(clusterID: clusterId, own: clusterID)
        // Version 0 knows no directories, and has a list of its own.
        let ids = partition.preferredSuccessors.map { QuorumReplica(id: BrokerID($0)) }
        let replicas = partition.preferredCandidates.map {
            QuorumReplica(id: BrokerID($0.candidateId), directoryID: $0.candidateDirectoryId)
        }
        return .endEpoch(
            QuorumRequest.EndEpoch(
                leader: QuorumPeer(
                    id: BrokerID(partition.leaderId), endpoints: leaderEndpoints.map(\.endpoint)),
                epoch: LeaderEpoch(partition.leaderEpoch), successors: replicas + ids))
    }
}

// MARK: Answers

/// The answers to these three have one form. Only that to Vote says more than who leads.
package protocol ElectionResponse: ResponseMessage {
    associatedtype Topic: QuorumTopicMessage where Topic.Partition: QuorumAnswerPartition
    associatedtype Node: NodeAddressMessage
    var errorCode: Int16 { get set }
    var topics: [Topic] { get set }
    var nodeEndpoints: [Node] { get set }
    var unknownTaggedFields: [TaggedField] { get set }
}

extension BeginQuorumEpochResponse: ElectionResponse {}
extension EndQuorumEpochResponse: ElectionResponse {}
extension VoteResponse: ElectionResponse {}

extension ElectionResponse {
    package init(_ answer: QuorumAnswer, listener: String) {
        self.init()
        var partition = Topic.Partition()
        partition.errorCode = answer.error.rawValue
        partition.leaderId = (answer.leader?.id ?? BrokerID.none).rawValue
        partition.leaderEpoch = answer.epoch.rawValue
        topics = [Topic(partition)]
        nodeEndpoints = Node(answer.leader, listener: listener).map { [$0] } ?? []
        unknownTaggedFields.metadataHistory = answer.history
    }

    /// To a request that is not for this quorum.
    package init(_ error: QuorumMessageError) {
        self.init()
        errorCode = error.code.rawValue
    }

    package func quorumAnswer(listener: String) throws(QuorumMessageError) -> QuorumAnswer {
        if errorCode != 0 { return QuorumAnswer(withoutEpoch: errorCode) }
        guard let partition = topics.first?.partitions.first else { throw .emptyAnswer }
        var answer = QuorumAnswer(
            partition.errorCode, leader: partition.leaderId, of: partition.leaderEpoch,
            among: nodeEndpoints, listener: listener)
        answer.history = unknownTaggedFields.metadataHistory
        return answer
    }
}

extension VoteResponse {
    package init(vote answer: QuorumAnswer, listener: String) {
        self.init(answer, listener: listener)
        if case .vote(let isGranted) = answer.result {
            topics[0].partitions[0].voteGranted = isGranted
        }
    }

    package func voteAnswer(listener: String) throws(QuorumMessageError) -> QuorumAnswer {
        var answer = try quorumAnswer(listener: listener)
        if answer.error == .noError, let partition = topics.first?.partitions.first {
            answer.result = .vote(isGranted: partition.voteGranted)
        }
        return answer
    }
}
