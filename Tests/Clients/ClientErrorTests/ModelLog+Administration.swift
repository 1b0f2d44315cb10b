import ApusPrimitives
import ApusWireProtocol

// Responses to `AdminCall`s, which name topic "t", group "g" and transactional id "x".

extension ModelLog {
    static func administer(_ request: any RequestMessage, _ codes: ResponseCodes)
        -> (any ResponseMessage)?
    {
        let api = type(of: request).apiKey
        return list(api, codes) ?? topics(api, codes) ?? partitions(api, codes)
            ?? groups(api, codes) ?? access(api, codes) ?? quorum(api, codes)
            ?? describeGroup(request, codes)
    }

    /// Those that have one error code.
    private static func list(_ api: APIKey, _ codes: ResponseCodes) -> (any ResponseMessage)? {
        switch api {
        case .listGroups: make { $0.errorCode = codes.whole } as ListGroupsResponse
        case .describeAcls: make { $0.errorCode = codes.whole } as DescribeAclsResponse
        case .describeCluster: make { $0.errorCode = codes.whole } as DescribeClusterResponse
        case .listTransactions: make { $0.errorCode = codes.whole } as ListTransactionsResponse
        case .unregisterBroker: make { $0.errorCode = codes.whole } as UnregisterBrokerResponse
        case .updateFeatures: make { $0.errorCode = codes.whole } as UpdateFeaturesResponse
        case .manageArchive: make { $0.errorCode = codes.whole } as ManageArchiveResponse
        case .resendShareRecords: make { $0.errorCode = codes.whole } as ResendShareRecordsResponse
        case .manageStandby: make { $0.errorCode = codes.whole } as ManageStandbyResponse
        case .verifyArchive: make { $0.errorCode = codes.whole } as VerifyArchiveResponse
        case .addRaftVoter: make { $0.errorCode = codes.whole } as AddRaftVoterResponse
        case .removeRaftVoter: make { $0.errorCode = codes.whole } as RemoveRaftVoterResponse
        case .describeLogDirs: make { $0.errorCode = codes.whole } as DescribeLogDirsResponse
        case .describeClientLoad: make { $0.errorCode = codes.whole } as DescribeClientLoadResponse
        case .listConfigResources:
            make { $0.errorCode = codes.whole } as ListConfigResourcesResponse
        case .describeClientQuotas:
            make { $0.errorCode = codes.whole } as DescribeClientQuotasResponse
        case .describeUserScramCredentials:
            make { $0.errorCode = codes.whole } as DescribeUserScramCredentialsResponse
        case .listPartitionReassignments:
            make { $0.errorCode = codes.whole } as ListPartitionReassignmentsResponse
        default: nil
        }
    }

    private static func topics(_ api: APIKey, _ codes: ResponseCodes) -> (any ResponseMessage)? {
        switch api {
        case .createTopics:
            make { $0.topics = [make { ($0.name, $0.errorCode) = ("t", codes.part) }] }
                as CreateTopicsResponse
        case .deleteTopics:
            make { $0.responses = [make { ($0.name, $0.errorCode) = ("t", codes.part) }] }
                as DeleteTopicsResponse
        case .createPartitions:
            make { $0.results = [make { ($0.name, $0.errorCode) = ("t", codes.part) }] }
                as CreatePartitionsResponse
        case .describeConfigs:
            make { $0.results = [make { ($0.resourceName, $0.errorCode) = ("t", codes.part) }] }
                as DescribeConfigsResponse
        case .incrementalAlterConfigs:
            make { $0.responses = [make { ($0.resourceName, $0.errorCode) = ("t", codes.part) }] }
                as IncrementalAlterConfigsResponse
        case .describeTopicPartitions:
            make { $0.topics = [make { ($0.name, $0.errorCode) = ("t", codes.part) }] }
                as DescribeTopicPartitionsResponse
        default: nil
        }
    }

    private static func partitions(_ api: APIKey, _ codes: ResponseCodes) -> (any ResponseMessage)?
    {
        switch api {
        case .deleteRecords:
            var response: DeleteRecordsResponse = make { $0.topics = [make { $0.name = "t" }] }
            response.topics[0].partitions = [make { $0.errorCode = codes.part }]
            return response
        case .describeProducers:
            var response: DescribeProducersResponse = make { $0.topics = [make { $0.name = "t" }] }
            response.topics[0].partitions = [make { $0.errorCode = codes.part }]
            return response
        case .writeTxnMarkers:
            var response: WriteTxnMarkersResponse = make { $0.markers = [.init()] }
            response.markers[0].topics = [make { $0.name = "t" }]
            response.markers[0].topics[0].partitions = [make { $0.errorCode = codes.part }]
            return response
        case .electLeaders:
            var response: ElectLeadersResponse = make { $0.errorCode = codes.whole }
            response.replicaElectionResults = [make { $0.topic = "t" }]
            response.replicaElectionResults[0].partitionResult = [
                make { $0.errorCode = codes.part }
            ]
            return response
        case .alterPartitionReassignments:
            var response: AlterPartitionReassignmentsResponse = make { $0.errorCode = codes.whole }
            response.responses = [make { $0.name = "t" }]
            response.responses[0].partitions = [make { $0.errorCode = codes.part }]
            return response
        default: return nil
        }
    }

    private static func groups(_ api: APIKey, _ codes: ResponseCodes) -> (any ResponseMessage)? {
        switch api {
        case .deleteGroups:
            return make { $0.results = [make { ($0.groupId, $0.errorCode) = ("g", codes.part) }] }
                as DeleteGroupsResponse
        case .offsetDelete:
            var response: OffsetDeleteResponse = make { $0.errorCode = codes.whole }
            response.topics = [make { $0.name = "t" }]
            response.topics[0].partitions = [make { $0.errorCode = codes.part }]
            return response
        case .describeShareGroupOffsets:
            var response = DescribeShareGroupOffsetsResponse()
            response.groups = [make { ($0.groupId, $0.errorCode) = ("g", codes.part) }]
            return response
        case .alterShareGroupOffsets:
            var response: AlterShareGroupOffsetsResponse = make { $0.errorCode = codes.whole }
            response.responses = [make { $0.topicName = "t" }]
            response.responses[0].partitions = [make { $0.errorCode = codes.part }]
            return response
        case .deleteShareGroupOffsets:
            var response: DeleteShareGroupOffsetsResponse = make { $0.errorCode = codes.whole }
            response.responses = [make { ($0.topicName, $0.errorCode) = ("t", codes.part) }]
            return response
        case .describeTransactions:
            var response = DescribeTransactionsResponse()
            response.transactionStates = [
                make { ($0.transactionalId, $0.errorCode) = ("x", codes.part) }
            ]
            return response
        default: return nil
        }
    }

    /// The groups "consumer", "classic", "share" and "streams" are each known to the API of their kind.
    private static func describeGroup(_ request: any RequestMessage, _ codes: ResponseCodes)
        -> (any ResponseMessage)?
    {
        func result(_ ids: [String], kind: String) -> (String, Int16) {
            (ids[0], ids[0] == kind ? codes.part : ErrorCode.groupIdNotFound.rawValue)
        }
        switch request {
        case let request as ConsumerGroupDescribeRequest:
            let found = result(request.groupIds, kind: "consumer")
            return make { $0.groups = [make { ($0.groupId, $0.errorCode) = found }] }
                as ConsumerGroupDescribeResponse
        case let request as DescribeGroupsRequest:
            let found = result(request.groups, kind: "classic")
            return make { $0.groups = [make { ($0.groupId, $0.errorCode) = found }] }
                as DescribeGroupsResponse
        case let request as ShareGroupDescribeRequest:
            let found = result(request.groupIds, kind: "share")
            return make { $0.groups = [make { ($0.groupId, $0.errorCode) = found }] }
                as ShareGroupDescribeResponse
        case let request as StreamsGroupDescribeRequest:
            let found = result(request.groupIds, kind: "streams")
            return make { $0.groups = [make { ($0.groupId, $0.errorCode) = found }] }
                as StreamsGroupDescribeResponse
        default: return nil
        }
    }

    private static func access(_ api: APIKey, _ codes: ResponseCodes) -> (any ResponseMessage)? {
        switch api {
        case .createAcls:
            make { $0.results = [make { $0.errorCode = codes.part }] } as CreateAclsResponse
        case .deleteAcls:
            make { $0.filterResults = [make { $0.errorCode = codes.part }] } as DeleteAclsResponse
        case .alterClientQuotas:
            make { $0.entries = [make { $0.errorCode = codes.part }] } as AlterClientQuotasResponse
        case .alterUserScramCredentials:
            make { $0.results = [make { $0.errorCode = codes.part }] }
                as AlterUserScramCredentialsResponse
        default: nil
        }
    }

    /// Voters 1 and 2, and observer 3.
    private static func quorum(_ api: APIKey, _ codes: ResponseCodes) -> (any ResponseMessage)? {
        guard api == .describeQuorum else { return nil }
        let replicas: [DescribeQuorumResponse.ReplicaState] = [1, 2, 3].map { id in
            make { ($0.replicaId, $0.replicaDirectoryId) = (id, topicID) }
        }
        var part = DescribeQuorumResponse.PartitionData()
        (part.errorCode, part.leaderId) = (codes.part, 1)
        (part.currentVoters, part.observers) = (replicas.dropLast(), [replicas[2]])
        var response: DescribeQuorumResponse = make { $0.errorCode = codes.whole }
        response.topics = [make { $0.partitions = [part] }]
        response.nodes = [make { $0.listeners = [make { ($0.name, $0.host) = ("C", "other") }] }]
        return response
    }
}
