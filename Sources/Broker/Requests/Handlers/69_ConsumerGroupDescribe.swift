internal import ApusGroupsAndTransactions
internal import ApusWireProtocol

/// ConsumerGroupDescribe, versions 0 and 1 (KIP-848): state, members and assignments of groups of
/// the new protocol. From 1 on it tells members of the classic protocol among them apart.
struct ConsumerGroupDescribeHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...1

    let groups: GroupCoordinator

    func handle(
        _ request: ConsumerGroupDescribeRequest, _ call: Call<ConsumerGroupDescribeResponse>
    ) {
        groups.describe(
            request.groupIds, for: call, withOperations: request.includeAuthorizedOperations
        ) { $0.describeConsumerGroup($1, $2) }
    }
}
