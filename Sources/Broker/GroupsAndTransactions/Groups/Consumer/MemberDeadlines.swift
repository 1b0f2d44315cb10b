internal import ApusMetadata
package import ApusPrimitives

/// Until when a member must do what. One timer serves all: it is set for the earliest, and a
/// deadline that moves away meanwhile moves the timer only when that fires. So heartbeats leave it
/// alone.
package struct MemberDeadlines: Sendable {
    /// To be heard of.
    package var session: MonotonicTime
    /// To have given up partitions, and in which epoch it was told to.
    var revocation: (epoch: GroupEpoch, by: MonotonicTime)?
    /// For a classic member, to join again.
    var rejoin: MonotonicTime?
    /// For a classic member, to ask for its assignment.
    var sync: MonotonicTime?
    /// For when the timer is set, if it is.
    fileprivate var timer: MonotonicTime?

    fileprivate init(session: MonotonicTime) { self.session = session }

    fileprivate var earliest: MonotonicTime {
        [session, revocation?.by, rejoin, sync].compactMap(\.self).min() ?? session
    }

    /// Why the member's time is up; nil while it is not.
    fileprivate func overdue(at now: MonotonicTime) -> String? {
        if now >= session { return "its session timed out" }
        if let revocation, now >= revocation.by {
            return "it did not revoke its partitions in time"
        }
        if let rejoin, now >= rejoin { return "it did not rejoin in time" }
        if let sync, now >= sync { return "it did not sync in time" }
        return nil
    }
}

/// A group that removes members whose time is up: a consumer group or a streams group.
protocol GroupWithDeadlines {
    var id: String { get }
    var deadlines: [ExactString: MemberDeadlines] { get set }
    /// nil if it is not a member.
    func epoch(of member: String) -> GroupEpoch?
}

extension GroupWithDeadlines {
    /// A member was heard of: it has a whole session from now on.
    ///
    /// - Parameter revocation: the epoch in which it is giving something up, and how long it may take.
    mutating func renew(
        _ member: String, session timeout: Int32, revocation: (epoch: GroupEpoch, timeout: Int32)?,
        _ step: inout GroupStep
    ) {
        let now = step.now.monotonic
        change(of: member, &step) { deadlines in
            deadlines.session = now.adding(milliseconds: Int64(timeout))
            if deadlines.revocation?.epoch == revocation?.epoch { return }
            deadlines.revocation = revocation.map {
                ($0.epoch, now.adding(milliseconds: Int64($0.timeout)))
            }
        }
    }

    /// Changes a member's deadlines, and sees to it that the timer does not come too late.
    mutating func change(
        of member: String, _ step: inout GroupStep,
        _ change: (inout MemberDeadlines) -> Void
    ) {
        var deadlines = deadlines[member] ?? MemberDeadlines(session: step.now.monotonic)
        change(&deadlines)
        let earliest = deadlines.earliest
        if deadlines.timer.map({ $0 > earliest }) ?? true {
            deadlines.timer = earliest
            step.setTimer(.session(group: id.exact, member: member.exact), at: earliest)
        }
        self.deadlines[member] = deadlines
    }

    mutating func forget(_ member: String, _ step: inout GroupStep) {
        guard let known = deadlines.removeValue(forKey: member) else { return }
        if known.timer != nil { step.cancelTimer(.session(group: id.exact, member: member.exact)) }
    }

    /// - Returns: whether the member's time is up, and it must be taken out.
    mutating func timerFired(of member: String, _ step: inout GroupStep) -> Bool {
        guard var known = deadlines[member] else { return false }
        guard let epoch = epoch(of: member) else {
            deadlines[member] = nil
            return false
        }
        known.timer = nil
        // A static member that left for now has given up by going what it was to give up.
        if known.revocation?.epoch != epoch { known.revocation = nil }
        deadlines[member] = known
        if let reason = known.overdue(at: step.now.monotonic) {
            step.note(.info, "group \(id): member \(member) was removed: \(reason)")
            // Should its removal not be logged, it is tried again.
            let again = step.now.monotonic.adding(milliseconds: 1_000)
            deadlines[member]?.timer = again
            step.setTimer(.session(group: id.exact, member: member.exact), at: again)
            return true
        }
        change(of: member, &step) { _ in }
        return false
    }
}
