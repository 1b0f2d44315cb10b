internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusReplication
internal import ApusWireProtocol

/// StreamsGroupDescribe, version 0 (KIP-1071): the state, topology, members and tasks of streams groups.
struct StreamsGroupDescribeHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0

    let groups: GroupCoordinator
    let view: CurrentView

    func handle(_ request: StreamsGroupDescribeRequest, _ call: Call<StreamsGroupDescribeResponse>)
    {
        let isEnabled = SupportedFeatures.hasStreamsGroups(view.now.image)
        groups.describe(
            request.groupIds, for: call, withOperations: request.includeAuthorizedOperations,
            unless: isEnabled ? nil : .streamsGroupsDisabled
        ) { $0.describeStreamsGroup($1, $2) }
    }
}
