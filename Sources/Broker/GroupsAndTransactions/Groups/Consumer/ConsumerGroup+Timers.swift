internal import ApusMetadata
internal import ApusPrimitives

extension ConsumerGroup: GroupWithDeadlines {
    func epoch(of member: String) -> GroupEpoch? { image.members[member]?.state.epoch }

    /// What follows a decision, once its records are replayed.
    package mutating func follow(_ up: ConsumerFollowUp, _ step: inout GroupStep) {
        for member in up.gone where image.members[member] == nil {
            forget(member, &step)
            rights[member] = nil
        }
        if let check = up.check { note(check) }
        if up.hasAssigned { assignedAt = step.now.monotonic }
        if up.isConversion { activate(&step) }
        guard let member = up.heard else { return }
        if up.rights != nil || !rights.isEmpty { rights[member] = up.rights }
        keepAlive(member, &step)
        if up.mustSync, let timeout = image.members[member]?.profile.rebalanceTimeout {
            let end = step.now.monotonic.adding(milliseconds: Int64(timeout))
            change(of: member, &step) { ($0.rejoin, $0.sync) = (nil, end) }
        }
        if up.hasSynced { change(of: member, &step) { $0.sync = nil } }
    }

    /// A classic member was told to join again. From the first time on its time runs.
    mutating func expectRejoin(of id: String, _ step: inout GroupStep) {
        guard let member = image.members[id] else { return }
        let end = step.now.monotonic.adding(milliseconds: Int64(member.profile.rebalanceTimeout))
        change(of: id, &step) { $0.rejoin = $0.rejoin ?? end }
    }

    /// Gives every member that has no deadline yet a whole session.
    package mutating func activate(_ step: inout GroupStep) {
        for member in image.members.names where deadlines[member] == nil {
            keepAlive(member, &step)
        }
    }

    /// A member was heard of: it has a whole session from now on.
    mutating func keepAlive(_ id: String, _ step: inout GroupStep) {
        guard let member = image.members[id] else { return }
        let timeout =
            member.profile.classic?.sessionTimeout
            ?? step.consumerSettings(of: self.id).sessionTimeout
        let isRevoking = !member.isClassic && member.state.isRevoking
        renew(
            id, session: timeout,
            revocation: isRevoking ? (member.state.epoch, member.profile.rebalanceTimeout) : nil,
            &step)
    }
}
