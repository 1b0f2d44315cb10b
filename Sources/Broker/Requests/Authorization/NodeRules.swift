internal import ApusCoordination
internal import ApusMetadata
package import ApusWireProtocol

// Between nodes of the cluster.
extension VoteRequest: NodeRequest {}
extension BeginQuorumEpochRequest: NodeRequest {}
extension EndQuorumEpochRequest: NodeRequest {}
extension FetchSnapshotRequest: NodeRequest {}
extension UpdateRaftVoterRequest: NodeRequest {}
extension BrokerRegistrationRequest: NodeRequest {}
extension BrokerHeartbeatRequest: NodeRequest {}
extension AllocateProducerIdsRequest: NodeRequest {}
extension AssignReplicasToDirsRequest: NodeRequest {}
extension AlterPartitionRequest: NodeRequest {}
extension AlterArchivesRequest: NodeRequest {}
extension ControllerRegistrationRequest: NodeRequest {}
extension EnvelopeRequest: NodeRequest {}
extension FindClusterRequest: NodeRequest {}

extension VoteResponse: RefusableResponse {}
extension BeginQuorumEpochResponse: RefusableResponse {}
extension EndQuorumEpochResponse: RefusableResponse {}
extension UpdateRaftVoterResponse: RefusableResponse {}
extension EnvelopeResponse: RefusableResponse {}
extension FindClusterResponse: RefusableResponse {}
extension DescribeClusterResponse: RefusableResponse {}

extension WriteTxnMarkersRequest: GuardedRequest {
    func restrict(to access: Access) -> Verdict<WriteTxnMarkersResponse> {
        if access.allows(.clusterAction, .cluster) || access.allows(.alter, .cluster) {
            return .allowed
        }
        var response = WriteTxnMarkersResponse()
        response.markers = markers.messages { result, marker in
            result.producerId = marker.producerId
            result.topics = marker.topics.messages { part, topic in
                part.name = topic.name
                part.partitions = topic.partitionIndexes.messages { partition, index in
                    partition.partitionIndex = index
                    partition.errorCode = ErrorCode.clusterAuthorizationFailed.rawValue
                }
            }
        }
        return .refused(response)
    }
}

// The cluster as a whole, for operators.
extension ListPartitionReassignmentsRequest: ClusterRequest {
    static var wish: AccessOperation { .describe }
}
extension DescribeQuorumRequest: ClusterRequest {
    static var wish: AccessOperation { .describe }
}
extension DescribeLogDirsRequest: ClusterRequest {
    static var wish: AccessOperation { .describe }
}
extension DescribeAclsRequest: ClusterRequest {
    static var wish: AccessOperation { .describe }
}
extension DescribeUserScramCredentialsRequest: ClusterRequest {
    static var wish: AccessOperation { .describe }
}
extension ListConfigResourcesRequest: ClusterRequest {
    static var wish: AccessOperation { .describeConfigs }
}
extension AlterPartitionReassignmentsRequest: ClusterRequest {
    static var wish: AccessOperation { .alter }
}
extension UnregisterBrokerRequest: ClusterRequest {
    static var wish: AccessOperation { .alter }
}
extension UnregisterControllerRequest: ClusterRequest {
    static var wish: AccessOperation { .alter }
}
extension UpdateFeaturesRequest: ClusterRequest {
    static var wish: AccessOperation { .alter }
}
extension AddRaftVoterRequest: ClusterRequest {
    static var wish: AccessOperation { .alter }
}
extension RemoveRaftVoterRequest: ClusterRequest {
    static var wish: AccessOperation { .alter }
}

extension ListPartitionReassignmentsResponse: RefusableResponse {}
extension DescribeQuorumResponse: RefusableResponse {}
extension DescribeLogDirsResponse: RefusableResponse {}
extension DescribeAclsResponse: RefusableResponse {}
extension DescribeUserScramCredentialsResponse: RefusableResponse {}
extension ListConfigResourcesResponse: RefusableResponse {}
extension AlterPartitionReassignmentsResponse: RefusableResponse {}
extension UnregisterBrokerResponse: RefusableResponse {}
extension UnregisterControllerResponse: RefusableResponse {}
extension UpdateFeaturesResponse: RefusableResponse {}

extension AlterReplicaLogDirsRequest: GuardedRequest {
    func restrict(to access: Access) -> Verdict<AlterReplicaLogDirsResponse> {
        if access.allows(.alter, .cluster) { return .allowed }
        var response = AlterReplicaLogDirsResponse()
        response.results = dirs.flatMap(\.topics).messages { result, topic in
            result.topicName = topic.name
            result.partitions = topic.partitions.messages { partition, index in
                partition.partitionIndex = index
                partition.errorCode = ErrorCode.clusterAuthorizationFailed.rawValue
            }
        }
        return .refused(response)
    }
}

extension DescribeClusterRequest: GuardedRequest {
    func restrict(to access: Access) -> Verdict<DescribeClusterResponse> {
        guard includeClusterAuthorizedOperations else { return .allowed }
        return .partly { $0.clusterAuthorizedOperations = access.clusterOperations }
    }
}

extension Access {
    /// What is allowed with the cluster (KIP-430). Only who may describe it is told.
    var clusterOperations: Int32 {
        allows(.describe, .cluster) ? allowed(among: AuthorizedOperations.cluster, .cluster) : 0
    }
}

// MARK: Elections, rules, passwords and quotas

/// Needs leave for the cluster, and has an error code for each thing that it changes.
protocol ClusterChange: ControllerRequest, GuardedRequest {
    static var wish: AccessOperation { get }
}

extension ClusterChange {
    static var wish: AccessOperation { .alter }

    func restrict(to access: Access) -> Verdict<Response> {
        if access.allows(Self.wish, .cluster) { return .allowed }
        return .refused(
            refused(Refusal(.clusterAuthorizationFailed, "Cluster authorization failed.")))
    }
}

extension ElectLeadersRequest: ClusterChange {}
extension CreateAclsRequest: ClusterChange {}
extension DeleteAclsRequest: ClusterChange {}
extension AlterUserScramCredentialsRequest: ClusterChange {}
extension AlterClientQuotasRequest: ClusterChange {
    static var wish: AccessOperation { .alterConfigs }
}
extension DescribeClientQuotasRequest: ClusterRequest {
    static var wish: AccessOperation { .describeConfigs }
}
extension DescribeClientQuotasResponse: RefusableResponse {}
