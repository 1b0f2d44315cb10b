internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusReplication
internal import ApusWireProtocol

/// ShareGroupDescribe, version 1 (KIP-932): the state, members and assignments of share groups.
struct ShareGroupDescribeHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 1...1

    let groups: GroupCoordinator
    let view: CurrentView

    func handle(_ request: ShareGroupDescribeRequest, _ call: Call<ShareGroupDescribeResponse>) {
        let isEnabled = SupportedFeatures.hasShareGroups(view.now.image)
        groups.describe(
            request.groupIds, for: call, withOperations: request.includeAuthorizedOperations,
            unless: isEnabled ? nil : .shareGroupsDisabled
        ) { $0.describeShareGroup($1, $2) }
    }
}
