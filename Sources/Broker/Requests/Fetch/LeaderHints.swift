internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
package import ApusWireProtocol

/// Who leads the partitions that a broker was asked for and does not lead (KIP-951): clients need not ask
/// for metadata before they try again.
struct LeaderHints {
    private let image: MetadataImage
    private var leaders: Set<BrokerID> = []

    init(_ image: MetadataImage) { self.image = image }

    /// nil where the error has another reason, and where nobody leads the partition.
    mutating func leader<Leader: NamedLeader>(
        after error: Int16, of topic: String, _ id: TopicID, _ index: Int32
    ) -> Leader? {
        guard ErrorCode.ofOtherLeader.contains(error) else { return nil }
        let topic = id == .zero ? image.topic(named: topic) : image.topic(id)
        guard let partition = topic?[PartitionIndex(index)], partition.leader != .none else {
            return nil
        }
        leaders.insert(partition.leader)
        var leader = Leader()
        leader.leaderId = partition.leader.rawValue
        leader.leaderEpoch = partition.leaderEpoch.rawValue
        return leader
    }

    /// Where the leaders are that were named.
    func nodes<Node: NamedNode>(for client: any Connection) -> [Node] {
        if leaders.isEmpty { return [] }
        let reachable = image.reachableBrokers(on: client.listenerName)
        return reachable.filter { leaders.contains($0.id) }.map { broker in
            var node = Node()
            (node.nodeId, node.host, node.port) = (broker.id.rawValue, broker.host, broker.port)
            node.rack = broker.rack
            return node
        }
    }
}

extension ErrorCode {
    fileprivate static let ofOtherLeader = [
        notLeaderOrFollower.rawValue, fencedLeaderEpoch.rawValue,
    ]
}

protocol NamedLeader {
    init()
    var leaderId: Int32 { get set }
    var leaderEpoch: Int32 { get set }
}
extension ProduceResponse.LeaderIdAndEpoch: NamedLeader {}
extension FetchResponse.LeaderIdAndEpoch: NamedLeader {}

protocol NamedNode {
    init()
    var nodeId: Int32 { get set }
    var host: String { get set }
    var port: Int32 { get set }
    var rack: String? { get set }
}
extension ProduceResponse.NodeEndpoint: NamedNode {}
extension FetchResponse.NodeEndpoint: NamedNode {}

extension Call<ProduceResponse> {
    /// Answers, and names the leaders of partitions that are led elsewhere.
    func answer(_ response: ProduceResponse, knowing view: CurrentView) {
        let isLedElsewhere = response.responses.contains {
            $0.partitionResponses.contains { ErrorCode.ofOtherLeader.contains($0.errorCode) }
        }
        if !isLedElsewhere { return answer(response) }
        var (response, hints) = (response, LeaderHints(view.now.image))
        for (place, topic) in response.responses.enumerated() {
            for (part, data) in topic.partitionResponses.enumerated() where data.errorCode != 0 {
                if let leader: ProduceResponse.LeaderIdAndEpoch = hints.leader(
                    after: data.errorCode, of: topic.name, topic.topicId, data.index)
                {
                    response.responses[place].partitionResponses[part].currentLeader = leader
                }
            }
        }
        response.nodeEndpoints = hints.nodes(for: connection)
        answer(response)
    }
}

extension Call<FetchResponse> {
    /// Answers, and names the leaders of partitions that are led elsewhere.
    func answer(_ response: FetchResponse, knowing view: CurrentView) {
        let isLedElsewhere = response.responses.contains {
            $0.partitions.contains { ErrorCode.ofOtherLeader.contains($0.errorCode) }
        }
        if !isLedElsewhere { return answer(response) }
        var (response, hints) = (response, LeaderHints(view.now.image))
        for (place, topic) in response.responses.enumerated() {
            for (part, data) in topic.partitions.enumerated() where data.errorCode != 0 {
                if let leader: FetchResponse.LeaderIdAndEpoch = hints.leader(
                    after: data.errorCode, of: topic.topic, topic.topicId, data.partitionIndex)
                {
                    response.responses[place].partitions[part].currentLeader = leader
                }
            }
        }
        response.nodeEndpoints = hints.nodes(for: connection)
        answer(response)
    }
}
