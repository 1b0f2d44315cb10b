package import ApusPrimitives
package import ApusRecordFormat

/// Who votes in the metadata quorum.
///
/// Invariant: the voters are in the order of their ids, and no id occurs twice.
package struct VoterSet: Sendable, Equatable {
    package let voters: [QuorumVoter]

    /// Of several voters with one id, the last one counts.
    package init(_ voters: [QuorumVoter]) {
        var byID: [BrokerID: QuorumVoter] = [:]
        for voter in voters { byID[voter.id] = voter }
        self.voters = byID.values.sorted { $0.id < $1.id }
    }

    package var count: Int { voters.count }
    /// So many voters decide.
    package var majority: Int { voters.count / 2 + 1 }
    package var replicas: [QuorumReplica] { voters.map(\.replica) }

    package subscript(id: BrokerID) -> QuorumVoter? { voters.first { $0.id == id } }

    /// The voter that `replica` is, if it is one: the id must match, and the directory id too.
    ///
    /// Voters from `controller.quorum.voters` have no directory id; there the id alone counts.
    package func voter(for replica: QuorumReplica) -> QuorumVoter? {
        guard let voter = self[replica.id] else { return nil }
        let matches = voter.directoryID == .zero || voter.directoryID == replica.directoryID
        return matches ? voter : nil
    }

    package func contains(_ replica: QuorumReplica) -> Bool { voter(for: replica) != nil }

    /// Whether the replica decides alone.
    package func isOnly(_ replica: QuorumReplica) -> Bool { count == 1 && contains(replica) }

    /// The set with this voter, in place of the one with its id if there is one.
    package func with(_ voter: QuorumVoter) -> VoterSet { VoterSet(voters + [voter]) }

    package func without(_ id: BrokerID) -> VoterSet { VoterSet(voters.filter { $0.id != id }) }
}

extension QuorumVoter {
    package var replica: QuorumReplica { QuorumReplica(id: id, directoryID: directoryID) }
    package var peer: QuorumPeer { QuorumPeer(id: id, endpoints: endpoints) }
}
