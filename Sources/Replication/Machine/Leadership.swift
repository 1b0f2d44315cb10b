package import ApusPrimitives
package import ApusWireProtocol

/// What the metadata says about a partition.
package struct Leadership: Sendable {
    /// `BrokerID.none` while the partition has no leader.
    package let leader: BrokerID
    package let epoch: LeaderEpoch
    /// The leader may lack committed records.
    package var isUnclean = false
    package var recovery = RecoveryDetails()
    package var assignment: LeaderRole.Assignment
    /// acks=all never needs more replicas in sync than this.
    package var inSyncLimit: Int
    /// The replicas that a reassignment is adding.
    var adding: [BrokerID] = []
}

/// A period in which a replica has one leader epoch and one log.
///
/// Fetchers and coordinators pass it with each operation. So work that began before an election, or
/// before the log was replaced, is refused afterwards.
package struct ReplicaGeneration: Sendable, Equatable {
    package let leaderEpoch: LeaderEpoch
    let moveCount: Int32
}
