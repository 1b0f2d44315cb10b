internal import ApusCoordination
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat

/// A machine with a disk, and what its driver remembers.
struct QuorumNode: Sendable {
    /// A request that this node has to answer.
    struct Asked: Sendable {
        let from: BrokerID
        /// Of the process that asked.
        let life: Int
        let id: QuorumRequestID
        let request: QuorumRequest
    }

    let id: BrokerID
    let isController: Bool
    var disk: QuorumDisk
    /// Nil while the process is down.
    var machine: QuorumMachine?
    /// Grows with each start, so that what was meant for an earlier process is dropped.
    var life = 0
    /// The host is up, so it refuses connections to the process that is not there.
    var refuses = false
    var asked: [QuorumTicket: Asked] = [:]
    var lastTicket: UInt64 = 0
    /// When the machine will be stepped without an event.
    var wakeTime: MonotonicTime?
    /// The epoch in which this node's controller may decide.
    var activeEpoch: LeaderEpoch?
    /// What has happened since the process was paused; nil while it runs.
    var waiting: [QuorumEvent]?
    /// Milliseconds by which its clock is ahead of the world's.
    var clockLead: Int64 = 0

    /// Which of the other controllers is asked next for the leader.
    var turn = 0

    var replica: QuorumReplica { disk.replica }

    /// What its clock says.
    func time(at now: MonotonicTime) -> MonotonicTime { now.adding(milliseconds: clockLead) }
}

/// The network between the nodes, and how bad it is.
struct QuorumNetwork: Sendable {
    struct Link: Hashable, Sendable {
        let from: BrokerID
        let to: BrokerID
    }

    /// In one direction.
    var cuts: Set<Link> = []
    /// Of a thousand messages, so many are lost, doubled, or late.
    var lost = 0
    var doubled = 0
    var late = 0

    mutating func heal() { self = QuorumNetwork() }
}
