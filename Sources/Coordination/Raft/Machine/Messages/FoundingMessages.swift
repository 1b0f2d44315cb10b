internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
package import ApusWireProtocol

// FindCluster, by which controllers without a cluster find each other.

extension FindClusterResponse.Listener: ListenerMessage {}

extension FindClusterResponse {
    package init(_ answer: FoundingAnswer) {
        self.init()
        let known: VoterSet
        switch answer {
        case .empty(let candidate):
            clusterId = nil
            (processId, controllers) = (candidate.process, candidate.controllers)
            known = VoterSet([candidate.voter])
        case .cluster(let cluster):
            (clusterId, kRaftVersion, hasLeader) = (
                cluster.id, cluster.kraftVersion, cluster.hasLeader
            )
            known = cluster.founders
        }
        voters = known.voters.messages { entry, voter in
            (entry.voterId, entry.voterDirectoryId) = (voter.id.rawValue, voter.directoryID)
            entry.listeners = voter.endpoints.map(Listener.init)
        }
    }

    /// Nil where the answer makes no sense.
    package var foundingAnswer: FoundingAnswer? {
        let known = VoterSet(
            voters.map { voter in
                QuorumVoter(
                    id: BrokerID(voter.voterId), directoryID: voter.voterDirectoryId,
                    endpoints: voter.listeners.map(\.endpoint), kraftVersions: 0...1)
            })
        // Whoever has no directory id could be anybody.
        let isPlain = known.voters.allSatisfy { $0.id >= BrokerID(0) && $0.directoryID != .zero }
        guard errorCode == 0, isPlain else { return nil }
        if let clusterId {
            return .cluster(
                FoundCluster(
                    id: clusterId, founders: known, kraftVersion: kRaftVersion,
                    hasLeader: hasLeader))
        }
        guard known.count == 1 else { return nil }
        return .empty(
            FoundingCandidate(
                voter: known.voters[0], process: processId, controllers: controllers))
    }
}
