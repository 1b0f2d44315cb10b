package import ApusMetadata
package import ApusPrimitives
package import ApusRecordFormat

/// What a controller says when another one asks for its cluster.
package enum FoundingAnswer: Sendable, Equatable {
    case empty(FoundingCandidate)
    case cluster(FoundCluster)
}

/// A controller without a cluster, which has nothing in its log directories but its id.
package struct FoundingCandidate: Sendable, Equatable {
    /// As the voter that it would be. The directory's id outlives the process.
    package var voter: QuorumVoter
    /// Recreated by each process.
    package var process: UUID128
    /// All controllers that its settings name, in one order for all.
    package var controllers: [String]

    package init(voter: QuorumVoter, process: UUID128, controllers: [String]) {
        self.voter = voter
        self.process = process
        self.controllers = controllers
    }
}

/// A cluster as one of its controllers knows it.
package struct FoundCluster: Sendable, Equatable {
    package var id: String
    /// With whom it was founded. Empty where this controller came later, or an operator formatted it.
    package var founders: VoterSet
    package var kraftVersion: Int16
    package var hasLeader: Bool

    package init(id: String, founders: VoterSet, kraftVersion: Int16, hasLeader: Bool) {
        self.id = id
        self.founders = founders
        self.kraftVersion = kraftVersion
        self.hasLeader = hasLeader
    }
}

/// One of the controllers that the settings name.
package struct NamedController: Sendable, Equatable {
    package let address: String
    /// From `controller.quorum.voters`; an address alone says no id.
    package let id: BrokerID?

    package init(address: String, id: BrokerID?) {
        self.address = address
        self.id = id
    }
}
