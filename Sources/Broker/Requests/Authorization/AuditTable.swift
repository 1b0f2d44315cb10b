package import ApusWireProtocol

// Which requests leave an audit event. `NodeRequest`, `GroupMemberRequest` and `OpenRequest` are routine, and need no line here.

// MARK: Changes, which the files `AuditedChanges+*.swift` describe

extension CreateTopicsRequest: AdministrativeRequest {}
extension DeleteTopicsRequest: AdministrativeRequest {}
extension CreatePartitionsRequest: AdministrativeRequest {}
extension DeleteRecordsRequest: AdministrativeRequest {}
extension AlterConfigsRequest: AdministrativeRequest {}
extension IncrementalAlterConfigsRequest: AdministrativeRequest {}
extension ElectLeadersRequest: AdministrativeRequest {}
extension AlterPartitionReassignmentsRequest: AdministrativeRequest {}
extension AlterReplicaLogDirsRequest: AdministrativeRequest {}
extension WriteTxnMarkersRequest: AdministrativeRequest {}
extension OffsetCommitRequest: AdministrativeRequest {}
extension OffsetDeleteRequest: AdministrativeRequest {}
extension DeleteGroupsRequest: AdministrativeRequest {}
extension AlterShareGroupOffsetsRequest: AdministrativeRequest {}
extension DeleteShareGroupOffsetsRequest: AdministrativeRequest {}
extension ResendShareRecordsRequest: AdministrativeRequest {}
extension CreateAclsRequest: AdministrativeRequest {}
extension DeleteAclsRequest: AdministrativeRequest {}
extension AlterUserScramCredentialsRequest: AdministrativeRequest {}
extension AlterClientQuotasRequest: AdministrativeRequest {}
extension UpdateFeaturesRequest: AdministrativeRequest {}
extension UnregisterBrokerRequest: AdministrativeRequest {}
extension UnregisterControllerRequest: AdministrativeRequest {}
extension AddRaftVoterRequest: AdministrativeRequest {}
extension RemoveRaftVoterRequest: AdministrativeRequest {}
extension ManageArchiveRequest: AdministrativeRequest {}
extension VerifyArchiveRequest: AdministrativeRequest {}
extension ManageStandbyRequest: AdministrativeRequest {}

// MARK: Records, transactions and members

extension ProduceRequest: RoutineRequest {}
extension FetchRequest: RoutineRequest {}
extension ShareFetchRequest: RoutineRequest {}
extension ShareAcknowledgeRequest: RoutineRequest {}
extension InitProducerIdRequest: RoutineRequest {}
extension AddPartitionsToTxnRequest: RoutineRequest {}
extension AddOffsetsToTxnRequest: RoutineRequest {}
extension TxnOffsetCommitRequest: RoutineRequest {}
extension EndTxnRequest: RoutineRequest {}
extension ConsumerGroupHeartbeatRequest: RoutineRequest {}
extension ShareGroupHeartbeatRequest: RoutineRequest {}
extension StreamsGroupHeartbeatRequest: RoutineRequest {}

// MARK: Questions

extension MetadataRequest: RoutineRequest {}
extension FindCoordinatorRequest: RoutineRequest {}
extension ListOffsetsRequest: RoutineRequest {}
extension OffsetForLeaderEpochRequest: RoutineRequest {}
extension OffsetFetchRequest: RoutineRequest {}
extension ListGroupsRequest: RoutineRequest {}
extension DescribeGroupsRequest: RoutineRequest {}
extension ConsumerGroupDescribeRequest: RoutineRequest {}
extension ShareGroupDescribeRequest: RoutineRequest {}
extension StreamsGroupDescribeRequest: RoutineRequest {}
extension DescribeShareGroupOffsetsRequest: RoutineRequest {}
extension DescribeTopicPartitionsRequest: RoutineRequest {}
extension DescribeConfigsRequest: RoutineRequest {}
extension ListConfigResourcesRequest: RoutineRequest {}
extension DescribeLogDirsRequest: RoutineRequest {}
extension DescribeClusterRequest: RoutineRequest {}
extension DescribeQuorumRequest: RoutineRequest {}
extension DescribeAclsRequest: RoutineRequest {}
extension DescribeUserScramCredentialsRequest: RoutineRequest {}
extension DescribeClientQuotasRequest: RoutineRequest {}
extension DescribeClientLoadRequest: RoutineRequest {}
extension DescribeProducersRequest: RoutineRequest {}
extension DescribeTransactionsRequest: RoutineRequest {}
extension ListTransactionsRequest: RoutineRequest {}
extension ListPartitionReassignmentsRequest: RoutineRequest {}

// MARK: Between nodes

extension InitializeShareGroupStateRequest: RoutineRequest {}
extension ReadShareGroupStateRequest: RoutineRequest {}
extension WriteShareGroupStateRequest: RoutineRequest {}
extension DeleteShareGroupStateRequest: RoutineRequest {}
extension ReadShareGroupStateSummaryRequest: RoutineRequest {}
extension AlterArchiveFolderRequest: RoutineRequest {}
extension AlterStandbyRequest: RoutineRequest {}
