internal import ApusHTTP
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

extension ConsoleCall {
    /// Passes on a request in Kafka's own encoding: `POST /kafka/NAME.VERSION`, with `/BROKER` after
    /// it for a certain broker. Only the requests and versions named here get through.
    func relay(_ http: HTTPRequest, _ settings: ConsoleSettings) throws {
        let parts = http.path.split(separator: "/")
        let broker = parts.count == 3 ? Int32(parts[2]).map { BrokerID($0) } : nil
        guard parts.first == "kafka", parts.count == 2 || broker != nil,
            let version = parts[1].split(separator: ".").last.flatMap({ Int16($0) })
        else { throw HTTPRefusal.nothingHere }

        func read<Request: RequestMessage>(_: Request.Type) throws -> Request {
            var reader = ByteReader(http.body, elements: 100_000)
            let request = try Request(from: &reader, version: version)
            try reader.expectEnd()
            return request
        }
        func pass<Request: RequestMessage>(
            _ type: Request.Type, adjust: (inout Request) -> Void = { _ in }
        ) throws {
            var request = try read(type)
            adjust(&request)
            ask(request, version: version, of: broker) { [reply] in
                reply(Reply($0, version: version))
            }
        }
        func change(_ type: (some RequestMessage).Type) throws {
            try settings.requireWritable()
            try pass(type)
        }

        switch parts[1] {
        case "Metadata.9": try pass(MetadataRequest.self) { $0.allowAutoTopicCreation = false }
        case "ListOffsets.6": try pass(ListOffsetsRequest.self) { $0.replicaId = -1 }
        case "OffsetFetch.8": try pass(OffsetFetchRequest.self)
        case "ListGroups.5": try pass(ListGroupsRequest.self)
        case "DescribeGroups.5": try pass(DescribeGroupsRequest.self)
        case "ConsumerGroupDescribe.0": try pass(ConsumerGroupDescribeRequest.self)
        case "ShareGroupDescribe.1": try pass(ShareGroupDescribeRequest.self)
        case "StreamsGroupDescribe.0": try pass(StreamsGroupDescribeRequest.self)
        case "DescribeShareGroupOffsets.1": try pass(DescribeShareGroupOffsetsRequest.self)
        case "DescribeConfigs.4": try pass(DescribeConfigsRequest.self)
        case "DescribeLogDirs.4": try pass(DescribeLogDirsRequest.self)
        case "DescribeQuorum.2": try pass(DescribeQuorumRequest.self)
        case "DescribeAcls.2": try pass(DescribeAclsRequest.self)
        case "DescribeClientQuotas.1": try pass(DescribeClientQuotasRequest.self)
        case "DescribeUserScramCredentials.0": try pass(DescribeUserScramCredentialsRequest.self)
        case "ListTransactions.0": try pass(ListTransactionsRequest.self)
        case "DescribeTransactions.0": try pass(DescribeTransactionsRequest.self)
        case "ListPartitionReassignments.0": try pass(ListPartitionReassignmentsRequest.self)
        case "CreateTopics.5": try change(CreateTopicsRequest.self)
        case "DeleteTopics.5": try change(DeleteTopicsRequest.self)
        case "CreatePartitions.2": try change(CreatePartitionsRequest.self)
        case "IncrementalAlterConfigs.1": try change(IncrementalAlterConfigsRequest.self)
        case "OffsetCommit.8": try change(OffsetCommitRequest.self)
        case "AlterShareGroupOffsets.0": try change(AlterShareGroupOffsetsRequest.self)
        case "ResendShareRecords.0": try change(ResendShareRecordsRequest.self)
        case "DeleteGroups.2": try change(DeleteGroupsRequest.self)
        case "CreateAcls.2": try change(CreateAclsRequest.self)
        case "DeleteAcls.2": try change(DeleteAclsRequest.self)
        case "AlterClientQuotas.1": try change(AlterClientQuotasRequest.self)
        case "AlterUserScramCredentials.0" where broker == nil:
            try settings.requireWritable()
            try alterCredentials(read(AlterUserScramCredentialsRequest.self))
        default: throw HTTPRefusal.nothingHere
        }
    }
}

extension Reply {
    /// A response in Kafka's own encoding.
    init(_ response: some ResponseMessage, version: Int16) {
        self.init(type: "application/octet-stream", body: response.encoded(version: version))
    }
}
