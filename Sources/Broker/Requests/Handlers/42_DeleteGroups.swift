internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// DeleteGroups, versions 0 to 2: deletes groups without members, and all their offsets. A share
/// group goes once the share coordinators have deleted its state.
struct DeleteGroupsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...2

    let groups: GroupCoordinator

    private typealias Results = Gathered<DeleteGroupsResponse.DeletableGroupResult>

    func handle(_ request: DeleteGroupsRequest, _ call: Call<DeleteGroupsResponse>) {
        let asked = request.groupsNames.distinct
        let results = Results(asked.count) { results in
            call.answer(.with { $0.results = results })
        }
        if !asked.isEmpty { delete(0, of: asked, call, results) }
    }

    /// Deletes a group, then those after it. One after another, and a large one in several steps:
    /// groups and their offsets may be many, and other requests come between the steps.
    private func delete(
        _ index: Int, of asked: [String], _ call: Call<DeleteGroupsResponse>, _ results: Results
    ) {
        let group = asked[index]
        groups.submit(group, for: call) {
            $0.deleteGroup(group, $1)
        } answer: { (result: Result<GroupDeletion, Refusal>) in
            let deletion = result.orElse { .refusal($0.code, group: group) }
            let isOver = !deletion.isPartial || deletion.errorCode != 0
            if isOver { results.put(.init(deletion), at: index) }
            let next = isOver ? index + 1 : index
            if next == asked.count { return }
            call.connection.loop.execute { delete(next, of: asked, call, results) }
        }
    }
}

extension DeleteGroupsResponse.DeletableGroupResult {
    fileprivate init(_ deletion: GroupDeletion) {
        self.init()
        groupId = deletion.groupId
        errorCode = deletion.errorCode
    }
}
