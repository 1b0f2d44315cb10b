internal import ApusCoordinatorShards
internal import ApusMetadata
internal import ApusReplication
internal import ApusWireProtocol

/// ShareGroupDescribe, version 1 (KIP-932): the state, members and assignments of share groups.
struct ShareGroupDescribeHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 1...1

    let groups: GroupCoordinator
    let view: CurrentView

    func handle(_ request: ShareGroupDescribeRequest, _ call: Call<ShareGroupDescribeResponse>) {
        let asked = request.groupIds.distinct
        guard SupportedFeatures.hasShareGroups(view.now.image) else {
            return call.answer(.with { $0.groups = asked.map { .shareGroupsDisabled($0) } })
        }
        let call = call.holdingConnection()
        let withOperations = request.includeAuthorizedOperations
        groups.submitEach(asked, for: call) {
            $0.describeShareGroup(asked[$1], $2)
        } answer: { (described: [ShareGroupDescribeResponse.DescribedGroup]) in
            var response = ShareGroupDescribeResponse()
            response.groups = described
            for index in described.indices where withOperations {
                response.groups[index].authorizedOperations = AuthorizedOperations.group
            }
            call.answer(response)
        }
    }
}
