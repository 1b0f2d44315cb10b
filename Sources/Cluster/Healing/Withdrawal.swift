/// Which of a broker's replicas are in trouble, and what each of them does about it.
package struct Withdrawal: Sendable, Equatable {
    /// A replica that is in trouble, or whose log is not whole.
    package typealias Replica = (
        isTroubled: Bool, hasLostEnd: Bool, isMember: Bool, isNeeded: Bool
    )

    package enum Action: Sendable {
        /// It fetches or leads as usual, and comes back if it had left.
        case stay
        /// It stops fetching, and asks the controller to remove it. That also moves its leadership.
        case leave
        /// It does not fetch, so it does not rejoin.
        case stayOut
    }

    /// All replicas of these log directories are in trouble.
    package var unwritable: [Int] = []
    /// In these, only the replicas of synced topics are, because no other write waits for a sync.
    package var slow: [Int] = []
    /// Every replica leaves, and none comes back.
    package var isStopping = false

    package init() {}

    /// A replica that acks=all needs stays, unless it may have lost committed records at its log's end.
    package func action(for replica: Replica) -> Action {
        if replica.hasLostEnd { return .leave }
        if replica.isMember { return replica.isNeeded ? .stay : .leave }
        return replica.isTroubled && (!replica.isNeeded || isStopping) ? .stayOut : .stay
    }
}
