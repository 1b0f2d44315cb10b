internal import ApusLogEngine
internal import ApusMetadata
package import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// What a replica does while its log has gaps, where it had records (`Log.gaps`).
///
/// - In any role it fetches the lost records from a replica that has them (`RepairQueue`).
/// - As a follower it does not fetch meanwhile, so it stays out of the in-sync set, unless acks=all needs it.
/// - It leads only if no whole replica can, and hands over once others are in sync (`Withdrawals`). Until then it
///   keeps consumers and followers from skipping a gap, coordinators from loading, its archive from growing, and
///   followers from deleting what it lacks.
/// - A sole replica serves what it has.
extension Partition {
    /// Those that another replica may be able to fill.
    func gaps(_ state: inout State) -> [Range<Offset>] {
        state.machine.leadership.assignment.replicas.count > 1 ? state.log.gaps : []
    }

    /// Has a consumer retry where another replica may have records that this one has lost.
    /// Committed records wait for a later gap too, which may have had the marker that aborted them.
    func requireNoGap(at offset: Offset, _ isolation: Isolation, _ state: inout State)
        throws(Refusal)
    {
        let gap = gaps(&state).first {
            isolation == .committed ? offset < $0.upperBound : $0.contains(offset)
        }
        guard let gap else { return }
        throw Refusal(
            .kafkaStorageError,
            "this replica of \(id) has lost offset \(max(offset, gap.lowerBound))")
    }

    /// Whether a coordinator must wait for another replica. Known once the log has been opened.
    package var hasGaps: Bool { !gaps.isEmpty }

    package var gaps: [Range<Offset>] { withState { gaps(&$0) } }

    /// Whether a follower that fetches from the offset has to wait until this leader has the records again.
    @inline(__always) func lacks(_ offset: Offset, _ state: inout State) -> Bool {
        state.log.gaps.contains { $0.contains(offset) }
    }

    /// Where the log would start if it had lost nothing.
    func startBeforeLoss(_ start: Offset, _ state: inout State) -> Offset {
        guard let gap = gaps(&state).first, gap.upperBound == start else { return start }
        return gap.lowerBound
    }

    /// Whether another broker leads, and acks=all can do without this replica.
    func isDispensable(_ state: inout State) -> Bool {
        let leadership = state.machine.leadership
        return leadership.leader != .none && leadership.leader != context.node
            && !leadership.assignment.inSync.acksAllNeeds(minimum: state.machine.requiredInSync) {
                $0 == context.node
            }
    }

    func role(of broker: BrokerID) -> RefillPlan.Peer.Role {
        let leadership = withState { $0.machine.leadership }
        if broker == leadership.leader { return .leader }
        return leadership.assignment.inSync.contains(broker) ? .inSync : .outOfSync
    }

    func circumstances(of gap: Range<Offset>, hasWaited: Bool) -> RefillPlan.Circumstances {
        withState { state in
            var found = RefillPlan.Circumstances()
            found.mayDiffer = state.tier != nil || state.log.isCompacted
            // Readers get what comes before the first segment from the archive anyway.
            found.isArchived =
                gap.upperBound <= state.tier?.head?.end ?? .zero
                && gap.upperBound != (try? state.log.logStartOffset)
            (found.isDispensable, found.hasWaited) = (isDispensable(&state), hasWaited)
            return found
        }
    }

    /// Has the log replaced by an empty one, as soon as the metadata allows it.
    func requestRefill() {
        let wasRequested = withState { exchange(&$0.awaitsRefill, with: true) }
        if !wasRequested { context.whenRefillIsDue.withLock { $0 }() }
    }

    /// Takes back a request that was made for the log's gaps.
    func cancelRefillRequest() { withState { if !$0.log.isDamaged { $0.awaitsRefill = false } } }

    var awaitsRefill: Bool { withState { $0.awaitsRefill } }
}
