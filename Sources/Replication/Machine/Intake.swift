package import ApusPrimitives

/// Whether a leader appends its producers' writes, or holds them because the controller is about to elect a successor.
///
/// A hold belongs to the `ReplicaMachine` and not to its `LeaderRole`: the controller may ask for one before this broker
/// has learned of its leader epoch, or has started it.
package enum Intake: Sendable, Equatable {
    package struct Hold: Sendable, Equatable {
        /// The last leader epoch that it is for.
        package var epoch: LeaderEpoch
        package var deadline: MonotonicTime
        package var successor: BrokerID
        /// Producers' records lie below it. nil if this replica has never taken a write as the leader.
        package var end: Offset?
    }

    case open
    /// A change of leader would now lose records that were acknowledged, or have stored ones sent again.
    case draining(Hold)
    /// Every record of a producer has been acknowledged, and is on every replica that can be elected.
    case drained(Hold)

    package var hold: Hold? {
        switch self {
        case .open: nil
        case .draining(let hold), .drained(let hold): hold
        }
    }

    /// A request of the controller begins a hold, or prolongs it.
    mutating func begin(_ requested: Hold) {
        var new = requested
        if let hold {
            new.epoch = max(hold.epoch, new.epoch)
            new.deadline = max(hold.deadline, new.deadline)
        }
        self = .draining(new)
    }
}
