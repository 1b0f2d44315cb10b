package import ApusMetadata
package import ApusPrimitives
package import ApusRecordFormat

/// The voter sets that a metadata log holds, so that cutting the log's end brings back the one
/// before.
///
/// The last set in the log rules from its append on, committed or not. While `kraft.version` is 0,
/// the set from `controller.quorum.voters` rules.
///
/// Invariant: the changes are in the order of their offsets.
package struct VoterHistory: Sendable {
    /// What holds from a record on.
    private struct Change: Sendable {
        let offset: Offset
        var kraftVersion: Int16
        var voters: VoterSet
    }

    private let configured: VoterSet
    private var changes: [Change] = []
    /// Each node's entry in the last set that named it, and that set's size. Snapshots do not trim this.
    private var lastSeats: [BrokerID: (voter: QuorumVoter, voterCount: Int)] = [:]

    /// - Parameter configured: from `controller.quorum.voters`; empty where that is not set.
    package init(configured: VoterSet) { self.configured = configured }

    package var current: VoterSet { Self.voters(changes.last, or: configured) }
    package var kraftVersion: Int16 { changes.last?.kraftVersion ?? 0 }

    /// Where the last change lies. A change from a snapshot counts as the last record in it, so one
    /// from the snapshot 0-0 of a new cluster lies at -1. Nil where there was none.
    package var lastChange: Offset? { changes.last?.offset }

    /// What held at the end of the log's part below `end`: it goes into a snapshot of that part.
    package func state(below end: Offset) -> (kraftVersion: Int16, voters: VoterSet) {
        let change = changes.last { $0.offset < end }
        return (change?.kraftVersion ?? 0, Self.voters(change, or: configured))
    }

    /// Whether the replica votes by the newest set that lies below `committed`, or by any later one.
    func mayStillCount(_ replica: QuorumReplica, committed: Offset) -> Bool {
        if current.contains(replica) { return true }
        let newest = changes.lastIndex { $0.offset < committed }
        let sets = changes[(newest ?? 0)...].map { Self.voters($0, or: configured) }
        return (newest == nil ? [configured] + sets : sets).contains { $0.contains(replica) }
    }

    /// The voter that the replica's node was with another disk, if that voter was removed and nobody has
    /// taken its place.
    package func vacatedSeat(of replica: QuorumReplica) -> QuorumVoter? {
        guard current[replica.id] == nil, let seat = lastSeats[replica.id],
            seat.voter.directoryID != replica.directoryID, current.count < seat.voterCount
        else { return nil }
        return seat.voter
    }

    private static func voters(_ change: Change?, or configured: VoterSet) -> VoterSet {
        guard let change, change.kraftVersion >= 1 else { return configured }
        return change.voters
    }

    /// Takes in a control record. Those that do not concern the voters change nothing.
    package mutating func replay(_ record: ControlRecord, at offset: Offset) {
        var change = Change(
            offset: offset, kraftVersion: kraftVersion, voters: changes.last?.voters ?? configured)
        switch record {
        case .kraftVersion(let version): change.kraftVersion = version
        case .voters(let voters):
            change.voters = VoterSet(voters)
            for voter in voters { lastSeats[voter.id] = (voter, voters.count) }
        default: return
        }
        changes.append(change)
    }

    /// Forgets what lies at `end` and above.
    mutating func truncate(to end: Offset) { changes.removeAll { $0.offset >= end } }

    /// Forgets what no snapshot of a part up to `end` or more needs.
    package mutating func trim(to end: Offset) {
        guard let needed = changes.lastIndex(where: { $0.offset < end }) else { return }
        changes.removeFirst(needed)
    }
}
