internal import ApusLogEngine
package import ApusPrimitives
package import ApusWireProtocol

/// A leader's promise to acknowledge no further records, because the controller is about to elect a successor.
///
/// Inputs: the controller's requests, fetches, refused writes, the end of the leader epoch, and the end of the promise. Writes with
/// acks=0, markers and the coordinators' records go on, because nobody takes them for safe before they are replicated.
///
/// Bound: connections limit their requests without a response, and a hold lasts for seconds.
struct WriteHold: Sendable {
    /// A request of the controller that waits until the successor has everything below `end`.
    struct CatchUp: Sendable {
        let successor: BrokerID
        let end: Offset
        let wait: Partition.CommitWait
    }

    /// The last leader epoch that it is for.
    var epoch: LeaderEpoch
    var deadline: MonotonicTime
    var catchUps: [CatchUp] = []
    /// Producers that get their error when the hold ends, and with it the new leader.
    var producers: [Partition.CommitWait] = []
}

extension Partition {
    /// Refuses producers' writes until the leader epoch is over, or `endHold` finds that the deadline is.
    ///
    /// - Parameter done: called once, from any thread: when the successor has every record that this broker may have
    ///   acknowledged (nil), or when the hold ends before that.
    package func holdWrites(
        in epoch: LeaderEpoch, for successor: BrokerID, until deadline: MonotonicTime,
        _ done: @escaping @Sendable (Refusal?) -> Void
    ) {
        perform { state, wakeups in
            let wait = CommitWait(isWanted: nil, complete: done)
            guard state.machine.leadership.epoch <= epoch else {
                return wakeups.commits.append((wait, nil))
            }
            var hold = state.hold.take() ?? WriteHold(epoch: epoch, deadline: deadline)
            (hold.epoch, hold.deadline) = (max(hold.epoch, epoch), max(hold.deadline, deadline))
            // A replica that has never taken a write as the leader has acknowledged nothing.
            if state.machine.servedLeader == context.node, state.lastAppend != .none,
                let end = state.log.knownEndOffset
            {
                hold.catchUps.append(.init(successor: successor, end: end, wait: wait))
            } else {
                wakeups.commits.append((wait, nil))
            }
            state.hold = hold
            noteCatchUps(&state, &wakeups)
        }
    }

    /// Takes writes again, unless a later request has prolonged the hold.
    package func endHold(dueAt deadline: MonotonicTime) {
        perform { state, wakeups in
            if let hold = state.hold, hold.deadline <= deadline { endHold(&state, &wakeups) }
        }
    }

    package var isHoldingWrites: Bool { withState { $0.hold != nil } }

    /// Calls `body` with the error of a held write, once, from any thread, when the hold has ended.
    package func whenHoldEnds(_ body: @escaping @Sendable (Refusal?) -> Void) {
        perform { state, wakeups in
            let wait = CommitWait(isWanted: nil, complete: body)
            if state.hold == nil { wakeups.commits.append((wait, handingOver)) }
            state.hold?.producers.append(wait)
        }
    }

    @inline(never) func requireNoHold(_ terms: AppendTerms, _ state: inout State) throws(Refusal) {
        if case .marker = terms.transaction { return }
        if terms.generation == nil { throw handingOver }
    }

    /// After a follower's fetch.
    @inline(never) func noteCatchUps(_ state: inout State, _ wakeups: inout Wakeups) {
        guard let role = state.machine.role, let all = state.hold?.catchUps else { return }
        let isDone = { (one: WriteHold.CatchUp) in role.isCopied(upTo: one.end, by: one.successor) }
        wakeups.commits += all.filter(isDone).map { ($0.wait, nil) }
        state.hold?.catchUps.removeAll(where: isDone)
    }

    @inline(never) func endHoldIfOver(_ state: inout State, _ wakeups: inout Wakeups) {
        guard let hold = state.hold else { return }
        if case .retired = state.machine.phase { return endHold(&state, &wakeups) }
        if state.machine.leadership.epoch > hold.epoch { endHold(&state, &wakeups) }
    }

    private func endHold(_ state: inout State, _ wakeups: inout Wakeups) {
        guard let hold = state.hold.take() else { return }
        wakeups.commits += (hold.catchUps.map(\.wait) + hold.producers).map { ($0, handingOver) }
    }

    private var handingOver: Refusal {
        Refusal(.notLeaderOrFollower, "this broker is handing \(id) over to another")
    }
}
