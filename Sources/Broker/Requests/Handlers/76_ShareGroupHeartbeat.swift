internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// ShareGroupHeartbeat, version 1 (KIP-932): joins a share group, stays in it and leaves it. Answered
/// when what it changed is committed. Only initialized partitions are assigned, so the first member of a
/// new group gets its partitions with a later heartbeat.
struct ShareGroupHeartbeatHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 1...1

    let groups: GroupCoordinator
    let view: CurrentView

    func handle(_ request: ShareGroupHeartbeatRequest, _ call: Call<ShareGroupHeartbeatResponse>) {
        let call = call.countingRebalance(if: request.memberEpoch == 0)
        groups.answer(call, inShareGroup: request.groupId, view) {
            $0.shareGroupHeartbeat(request, $1)
        } isLong: {
            $0.mayTakeLong(request)
        }
    }
}

extension GroupCoordinator {
    /// Takes a step in the group's shard and responds with its result, if share groups are enabled.
    ///
    /// - Precondition: the step answers with a `Response`.
    func answer<Response: ExplainedAnswer>(
        _ call: Call<Response>, inShareGroup group: String, _ view: CurrentView,
        _ step: @escaping Driver.Step, isLong: Driver.Estimate? = nil
    ) {
        guard SupportedFeatures.hasShareGroups(view.now.image) else {
            return call.answer(.refusal(.shareGroupsDisabled))
        }
        submit(group, for: call, step, isLong: isLong) { (result: Result<Response, Refusal>) in
            call.answer(result.orElse { .refusal($0) })
        }
    }
}

extension Refusal {
    static let shareGroupsDisabled = Refusal(
        .unsupportedVersion, "The cluster's share.version is 0.")
}

extension DescribedGroup {
    static func shareGroupsDisabled(_ group: String) -> Self {
        let reason = Refusal.shareGroupsDisabled
        return refusal(reason.code, group: group, message: reason.message)
    }
}
