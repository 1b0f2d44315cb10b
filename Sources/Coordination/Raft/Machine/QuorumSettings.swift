package import ApusMetadata
package import ApusPrimitives
package import ApusRecordFormat

/// What a node of the quorum is told at start.
package struct QuorumSettings: Sendable {
    package var replica: QuorumReplica
    /// Its addresses, one for each name in `controller.listener.names`; none for a broker.
    package var endpoints: [QuorumVoter.Endpoint]
    /// Has the controller role. Such a node syncs what it fetches even while it does not vote.
    package var isController: Bool
    /// Versions of `kraft.version` that this node knows.
    package var kraftVersions: ClosedRange<Int16> = 0...1
    /// `controller.quorum.auto.join.enable`: a controller without a vote asks for one by itself.
    package var joinsByItself = false
    /// Controllers join by themselves only while there are fewer voters. An operator may add more.
    package var joinLimit = Int.max
    /// See `KeepAlive`.
    package var sendsKeepAlives = false
    /// The wall time at which this node started. If it begins the log, this is the `QuorumLog.history`.
    package var startTime = Timestamp(0)

    /// `controller.quorum.election.timeout.ms`: an election takes at least so long, at most twice.
    package var electionTimeout: Int64 = 1000
    /// `controller.quorum.fetch.timeout.ms`: a voter that cannot fetch for so long stands for
    /// election.
    package var fetchTimeout: Int64 = 2000
    /// `controller.quorum.election.backoff.max.ms`: the longest rest after a lost election.
    package var maxElectionBackoff: Int64 = 1000
    /// `controller.quorum.request.timeout.ms`
    package var requestTimeout: Int64 = 2000
    /// `controller.quorum.retry.backoff.ms`: a peer that refused or did not answer rests so long.
    package var retryBackoff: Int64 = 20
    /// How much of a snapshot is fetched at once.
    package var snapshotPieceBytes: Int32 = 8 << 20
    /// A leader that is stopping waits so long for the next one.
    package var stopTimeout: Int64 = 5000
    /// A leader knows so many observers and holds so many fetches at most. Others are answered at
    /// once and are not tracked.
    package var observerLimit = 1000
    /// An observer that has not fetched for so long is forgotten.
    package var observerTimeout: Int64 = 300_000

    package init(
        replica: QuorumReplica, endpoints: [QuorumVoter.Endpoint] = [], isController: Bool
    ) {
        self.replica = replica
        self.endpoints = endpoints
        self.isController = isController
    }

    /// How long the leader may hold a Fetch that finds nothing new: no follower may take that for silence.
    package var fetchMaxWait: Int32 {
        Int32(clamping: min(500, fetchTimeout / 2, requestTimeout / 2))
    }
    /// How long a follower whose Fetch failed waits for another controller before it tries its leader again.
    /// That controller may be silent, and the leader must hear from the follower within `fetchTimeout`.
    var detourTimeout: Int64 { Int64(fetchMaxWait) + fetchTimeout / 8 }
    /// How often an observer asks other controllers while it waits for a silent leader. It must find the
    /// successor well before that one takes it for silent.
    var searchInterval: Int64 { max(fetchTimeout / 8, retryBackoff) }
    /// A majority of the voters must fetch from the leader within so long.
    var quorumTimeout: Int64 { fetchTimeout + fetchTimeout / 2 }
    /// A leader makes itself known this often to a voter that does not fetch.
    var announcementInterval: Int64 { fetchTimeout / 2 }

    /// This node, as the log's set of voters should have it.
    package var voter: QuorumVoter {
        QuorumVoter(
            id: replica.id, directoryID: replica.directoryID, endpoints: endpoints,
            kraftVersions: kraftVersions)
    }
    package var peer: QuorumPeer { QuorumPeer(id: replica.id, endpoints: endpoints) }
}
