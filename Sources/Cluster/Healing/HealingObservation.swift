package import ApusPrimitives

/// What a probe has seen. Probes judge nothing.
package enum HealingObservation: Sendable {
    // The quorum's loop reports these, so they go on while a client loop hangs.
    /// The log directories, in order, whenever one may have changed.
    case directories([DirectoryFacts])
    /// Once a second, in a cluster of several brokers.
    case workTick(WorkWaits)
    /// The response to `Fitness.needsSurvey`.
    case workSurvey(PeerReports, QuorumFacts, askedAtTicks: Int)
    /// What the controller has done with this broker's work, and whether others could take any of it.
    case standing(isFenced: Bool, hasLeft: Bool, isReplaceable: Bool)
    /// The cluster has no other broker, so nobody can take this one's place.
    case onlyBroker
    /// Whether the quorum has a leader, whether that has been heard within half of the fetch timeout, and whether the controller
    /// responds to heartbeats.
    case controller(isKnown: Bool, isHeard: Bool, isAcknowledged: Bool)

    // Client loops report these, so they go on while the quorum's loop hangs.
    /// Once a second.
    case contactTick(hasPeers: Bool)
    /// The response to `HealingVerdict.needsContactSurvey`.
    case contactSurvey(PeerReports)
    /// Once a second: the followers that should fetch, and the brokers in this leader's in-sync sets.
    case followerTick(expected: Set<BrokerID>, inSync: Set<BrokerID>)
    case fetch(by: BrokerID)
    /// The follower says, about once a second, that a large response is still arriving.
    case receiving(BrokerID)
    /// A peer wants to compare its echo with this broker's.
    case echoWanted
    /// Once a second for each leader that is followed or doubted: whether it has responded since.
    case leaderTick(BrokerID, fetcher: Int, hasResponded: Bool)
    /// A doubted leader has responded, or was fenced.
    case leaderFound(BrokerID, fetcher: Int)
}

package struct DirectoryFacts: Sendable {
    package var isOnline = true
    package var holdsMetadataLog = false
    package var isFull = false
    package var lacksDescriptors = false
    /// It identifies the oldest sync of one of its files that has not ended.
    package var oldestSync: UInt64?

    package init() {}
}

package struct WorkWaits: Sendable {
    /// The probe of each log directory.
    package var disks: [ProbeWait] = []
    /// The probe of the slowest client loop.
    package var loop = ProbeWait()
    /// The probe of the lane in which flushes run. It delays what a slow disk delays, so it counts for each disk.
    package var flushLane = ProbeWait()
    /// The probe of the link: an echo from the quicker of two peers.
    package var echo = ProbeWait()
    /// How long one byte of that echo took; nil if the echo has failed.
    package var roundTripMilliseconds: Int64?
    /// Since the last tick, a client loop has received a part of a frame that takes long, or the link's pulse is late.
    package var hasSlowFrames = false
    /// Ticks for which a lane has finished no job, or the metadata log has had no room.
    package var stalledTicks = 0
    /// The metadata log waits for its lane, or for room.
    package var isMetadataLogHeldUp = false
    /// By how much the tick itself is late. That is how a process sees its own pauses.
    package var lateMilliseconds: Int64 = 0

    package init() {}
}

/// What the other brokers say about themselves.
package struct PeerReports: Sendable {
    /// The mean wait is nil for brokers of Kafka and of earlier releases.
    package var peers: [(id: BrokerID, waitSeconds: Int, meanWait: Int64?, hasController: Bool)] =
        []
    /// The milliseconds of their echoes, for those that have timed one lately.
    package var echoes: [BrokerID: Int64] = [:]
    /// These were asked and have not responded.
    package var silent: [BrokerID] = []
    /// Every other broker refused the connection.
    package var allRefused = true

    package init() {}
}

package typealias QuorumFacts = (otherVoters: [BrokerID], majority: Int, isVoter: Bool)
