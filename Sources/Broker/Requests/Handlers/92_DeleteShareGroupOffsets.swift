internal import ApusGroupsAndTransactions
internal import ApusReplication
internal import ApusWireProtocol

/// DeleteShareGroupOffsets, version 0 (KIP-932): deletes an empty share group's state in whole topics.
/// A request that failed part of the way can be repeated.
struct DeleteShareGroupOffsetsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0

    let groups: GroupCoordinator
    let view: CurrentView

    func handle(
        _ request: DeleteShareGroupOffsetsRequest, _ call: Call<DeleteShareGroupOffsetsResponse>
    ) {
        groups.answer(call, inShareGroup: request.groupId, view) {
            $0.deleteShareGroupOffsets(request, $1)
        }
    }
}
