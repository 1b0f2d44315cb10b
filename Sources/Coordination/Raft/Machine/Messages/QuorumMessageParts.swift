package import ApusMetadata
package import ApusPrimitives
package import ApusRecordFormat
package import ApusWireProtocol

// Kafka's messages for the quorum repeat the same structures under names of their own. These
// protocols say what they have in common, so that each is translated in one place.

/// The one topic of a message, with the one partition that the quorum has.
package protocol QuorumTopicMessage: WireMessage {
    associatedtype Partition: WireMessage & QuorumPartitionMessage
    var topicName: String { get set }
    var partitions: [Partition] { get set }
}

package protocol QuorumPartitionMessage {
    var partitionIndex: Int32 { get }
}

/// A partition in an answer: every answer names the leader.
package protocol QuorumAnswerPartition: QuorumPartitionMessage {
    var errorCode: Int16 { get set }
    var leaderId: Int32 { get set }
    var leaderEpoch: Int32 { get set }
}

/// The address of one node on the listener that was asked.
package protocol NodeAddressMessage: WireMessage {
    associatedtype Port: FixedWidthInteger
    var nodeId: Int32 { get set }
    var host: String { get set }
    var port: Port { get set }
}

/// An address with the name of its listener.
package protocol ListenerMessage: WireMessage {
    var name: String { get set }
    var host: String { get set }
    var port: UInt16 { get set }
}

extension VoteRequest.TopicData: QuorumTopicMessage {}
extension VoteRequest.PartitionData: QuorumPartitionMessage {}
extension BeginQuorumEpochRequest.TopicData: QuorumTopicMessage {}
extension BeginQuorumEpochRequest.PartitionData: QuorumPartitionMessage {}
extension BeginQuorumEpochRequest.LeaderEndpoint: ListenerMessage {}
extension EndQuorumEpochRequest.TopicData: QuorumTopicMessage {}
extension EndQuorumEpochRequest.PartitionData: QuorumPartitionMessage {}
extension EndQuorumEpochRequest.LeaderEndpoint: ListenerMessage {}
extension AddRaftVoterRequest.Listener: ListenerMessage {}
extension UpdateRaftVoterRequest.Listener: ListenerMessage {}

extension VoteResponse.TopicData: QuorumTopicMessage {}
extension VoteResponse.PartitionData: QuorumAnswerPartition {}
extension VoteResponse.NodeEndpoint: NodeAddressMessage {}
extension BeginQuorumEpochResponse.TopicData: QuorumTopicMessage {}
extension BeginQuorumEpochResponse.PartitionData: QuorumAnswerPartition {}
extension BeginQuorumEpochResponse.NodeEndpoint: NodeAddressMessage {}
extension EndQuorumEpochResponse.TopicData: QuorumTopicMessage {}
extension EndQuorumEpochResponse.PartitionData: QuorumAnswerPartition {}
extension EndQuorumEpochResponse.NodeEndpoint: NodeAddressMessage {}
extension FetchResponse.NodeEndpoint: NodeAddressMessage {}
extension FetchSnapshotResponse.NodeEndpoint: NodeAddressMessage {}

// MARK: Requests

/// A message that no quorum machine should see.
package struct QuorumMessageError: Error, Sendable, CustomStringConvertible {
    /// What a request is answered with, for the message as a whole.
    package let code: ErrorCode
    package let description: String

    /// A request for another cluster, or for anything but the metadata log.
    package static func check(
        clusterID: String?, own: String, isMetadataLog: Bool
    ) throws(QuorumMessageError) {
        if let clusterID, clusterID.exact != own.exact {
            throw QuorumMessageError(
                code: .inconsistentClusterId,
                description: "expected a request for cluster \(own), found one for \(clusterID)")
        }
        if !isMetadataLog {
            throw QuorumMessageError(
                code: .invalidRequest,
                description: "expected a request for \(TopicName.clusterMetadata)-0 alone")
        }
    }

    static let emptyAnswer = QuorumMessageError(
        code: .corruptMessage,
        description: "expected an answer for \(TopicName.clusterMetadata)-0, found none")
}

extension QuorumTopicMessage {
    /// That of the metadata log.
    init(_ partition: Partition) {
        self.init()
        topicName = TopicName.clusterMetadata
        partitions = [partition]
    }
}

extension Array where Element: QuorumTopicMessage {
    /// The partition of the metadata log, if the request is for that and nothing else.
    package func partition(
        clusterID: String?, own: String
    ) throws(QuorumMessageError) -> Element.Partition {
        let partitions = count == 1 ? self[0].partitions : []
        let isMetadataLog =
            partitions.count == 1 && self[0].topicName == TopicName.clusterMetadata
            && partitions[0].partitionIndex == 0
        try QuorumMessageError.check(clusterID: clusterID, own: own, isMetadataLog: isMetadataLog)
        return partitions[0]
    }
}

extension ListenerMessage {
    init(_ endpoint: QuorumVoter.Endpoint) {
        self.init()
        (name, host, port) = (endpoint.name, endpoint.host, endpoint.port)
    }

    package var endpoint: QuorumVoter.Endpoint { .init(name: name, host: host, port: port) }
}

extension QuorumReplica {
    /// A replica as a request names it; nil for a negative id.
    package init?(id: Int32, directoryID: UUID128) {
        guard id >= 0 else { return nil }
        self.init(id: BrokerID(id), directoryID: directoryID)
    }
}

// MARK: Answers

extension NodeAddressMessage {
    /// The leader's address on a listener; nil where it is not known.
    init?(_ leader: QuorumPeer?, listener: String) {
        guard let leader, let endpoint = leader.endpoints.first(where: { $0.name == listener })
        else { return nil }
        self.init()
        (nodeId, host, port) = (leader.id.rawValue, endpoint.host, Port(endpoint.port))
    }
}

extension QuorumAnswer {
    /// What every answer says. A negative id stands for no leader.
    init(
        _ code: Int16, leader id: Int32, of epoch: Int32, among nodes: [some NodeAddressMessage],
        listener: String
    ) {
        self.init(error: ErrorCode(code: code), epoch: LeaderEpoch(epoch), leader: nil)
        guard id >= 0 else { return }
        leader = QuorumPeer(id: BrokerID(id))
        if let node = nodes.first(where: { $0.nodeId == id }), let port = UInt16(exactly: node.port)
        {
            leader?.endpoints = [.init(name: listener, host: node.host, port: port)]
        }
    }

    /// The answer to a request that was refused as a whole, or that changes the voters.
    init(withoutEpoch code: Int16) {
        self.init(error: ErrorCode(code: code), epoch: .none, leader: nil)
    }
}

extension ErrorCode {
    /// A code that came from another node.
    package init(code: Int16) { self = ErrorCode(rawValue: code) ?? .unknownServerError }
}
