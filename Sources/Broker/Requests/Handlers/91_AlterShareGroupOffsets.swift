internal import ApusGroupsAndTransactions
internal import ApusReplication
internal import ApusWireProtocol

/// AlterShareGroupOffsets, version 0 (KIP-932): sets the start offsets of an empty share group, and
/// discards the states and delivery counts of those partitions' records. It creates the group if
/// necessary. Answered when the share coordinators have committed the offsets.
///
/// If the group did not read a topic before, the partitions that the request leaves out start by
/// `share.auto.offset.reset`.
///
/// A restore and a standby give each partition a `ShareProgress` in a tagged field, which replaces what is discarded.
struct AlterShareGroupOffsetsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0

    let groups: GroupCoordinator
    let view: CurrentView

    func handle(
        _ request: AlterShareGroupOffsetsRequest, _ call: Call<AlterShareGroupOffsetsResponse>
    ) {
        groups.answer(call, inShareGroup: request.groupId, view) {
            $0.alterShareGroupOffsets(request, $1)
        }
    }
}
