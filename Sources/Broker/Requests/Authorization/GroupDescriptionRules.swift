internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// The response of ConsumerGroupDescribe, ShareGroupDescribe or StreamsGroupDescribe.
protocol GroupDescriptions: ResponseMessage {
    associatedtype Group: DescribedGroupWithOperations
    var groups: [Group] { get set }
}

protocol DescribedGroupWithOperations: DescribedGroup {
    var authorizedOperations: Int32 { get set }
}

extension ConsumerGroupDescribeResponse: GroupDescriptions {}
extension ShareGroupDescribeResponse: GroupDescriptions {}
extension StreamsGroupDescribeResponse: GroupDescriptions {}
extension ConsumerGroupDescribeResponse.DescribedGroup: DescribedGroupWithOperations {}
extension ShareGroupDescribeResponse.DescribedGroup: DescribedGroupWithOperations {}
extension StreamsGroupDescribeResponse.DescribedGroup: DescribedGroupWithOperations {}

extension Access {
    /// Takes out the groups that the client may not describe. A group is hidden, too, if it names a topic
    /// that the client may not describe.
    func restrictDescription<Response: GroupDescriptions>(
        of ids: inout [String], withOperations: Bool,
        topics: @escaping @Sendable (Response.Group) -> [String]
    ) -> Verdict<Response> {
        let denied = takeRefused(from: &ids, .describe) { .group($0) }
            .map { Response.Group.refusal(.groupAuthorizationFailed, group: $0) }
        return .partly { [self] response in
            for (index, group) in response.groups.enumerated() {
                if !mayDescribe(topics: topics(group)) {
                    response.groups[index] = .refusal(
                        .topicAuthorizationFailed, group: group.groupId)
                } else if withOperations {
                    response.groups[index].authorizedOperations = allowed(
                        among: AuthorizedOperations.group, .group(group.groupId))
                }
            }
            response.groups += denied
        }
    }

    func mayDescribe(topics: [String]) -> Bool {
        topics.exactSet.sortedTexts.allSatisfy { allows(.describe, .topic($0)) }
    }
}
