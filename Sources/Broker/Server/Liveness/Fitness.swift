internal import ApusPrimitives

/// Decides which work a broker gives up because it waits more than its peers do. Performs no I/O.
///
/// Inputs: the waits of each second, and surveys of the other brokers. The outputs are properties.
///
/// A log directory, the client loops and the process as a whole can each be:
/// - *hung*: one wait has lasted four seconds, and most peers wait less than half as long. That ends with the wait.
/// - *slow*: waits keep coming (`WaitMemory`). That ends after a back-off.
///
/// Invariant: the broker gives up nothing until a survey shows a quorum that can commit. Its own vote counts only while
/// its metadata log does not wait. If that quorum is lost before another broker has taken over, it takes everything back.
struct Fitness {
    /// What one tick has seen.
    struct Waits {
        /// One for each log directory.
        var disks: [Wait]
        /// Of the slowest client loop.
        var loop = Wait()
        /// Of the lane in which flushes run. It delays the writes that a slow disk delays, so it counts for each disk.
        var flushLane = Wait()
        /// Ticks for which a lane has finished no job, or the metadata log has had no room.
        var stalledTicks = 0
        /// The metadata log waits for its lane, or for room.
        var isMetadataLogHeldUp = false
        /// By how much the tick itself is late. That is how a process sees its own pauses.
        var lateMilliseconds: Int64 = 0
    }

    /// What another broker says about itself.
    struct Peer {
        let id: BrokerID
        var waitSeconds = 0
        /// nil for brokers of Kafka and of earlier releases.
        var meanWaitMilliseconds: Int64?
        var hasController = true
    }

    struct Survey {
        /// `longestTicks` when the survey began.
        let ownTicks: Int
        var peers: [Peer]
        /// Brokers that were asked and have not responded.
        var silent: [BrokerID] = []
        var otherVoters: [BrokerID]
        var majority: Int
        var isVoter = true

        /// Only a peer's contact with a controller says anything about voters that are not brokers.
        func canCommit(withOwnVote: Bool) -> Bool {
            let unable = silent + peers.filter { $0.waitSeconds >= Fitness.hangTicks }.map(\.id)
            let own = withOwnVote && isVoter ? 1 : 0
            return own + otherVoters.count { !unable.contains($0) } >= majority
                && peers.contains { $0.hasController || $0.meanWaitMilliseconds == nil }
        }
    }

    static let (hangTicks, fenceTicks) = (4, 9)
    /// Surveys in a row without a quorum after which the broker takes its work back. An election takes fewer.
    private static let patience = 5
    /// A longer pause counts as one of so many seconds.
    private static let longestPause: Int64 = 60

    /// The index of the directory with the metadata log.
    private let home: Int
    private var waits: Waits
    private(set) var disks: [WaitMemory]
    private(set) var loops = WaitMemory()
    private(set) var pauses = WaitMemory()
    /// Most peers were found working during the current wait.
    private(set) var othersWork = false
    /// Surveys without a quorum since the last one with a quorum; nil while the broker may give up nothing.
    private var doubtCount: Int?
    /// By the last survey, the quorum can do without this node.
    private var isVoteSpare = false

    init(directoryCount: Int, home: Int) {
        self.home = home
        waits = Waits(disks: Array(repeating: Wait(), count: directoryCount))
        disks = Array(repeating: WaitMemory(), count: directoryCount)
    }

    // MARK: Inputs

    mutating func tick(_ seen: Waits) {
        waits = seen
        var slowDiskWait: Int64 = 0
        for index in disks.indices {
            let wait = max(seen.disks[index].milliseconds, seen.flushLane.milliseconds)
            disks[index].addSecond(waiting: wait)
            if disks[index].isSlow { slowDiskWait = max(slowDiskWait, wait) }
        }
        // A disk that blocks writes stops threads only while they write, so their quiet proves nothing afterwards.
        loops.addSecond(waiting: max(seen.loop.milliseconds, loops.isSlow ? slowDiskWait : 0))
        let late = max(seen.lateMilliseconds, 0)
        for second in 1...min(1 + late / 1000, Self.longestPause) {
            pauses.addSecond(
                waiting: max(min(second * 1000, late), pauses.isSlow ? slowDiskWait : 0))
        }
        if longestTicks < Self.hangTicks { othersWork = false }
        if !needsSurvey { doubtCount = nil }
    }

    /// - Parameter isReplaced: the controller has given some of this broker's work to others.
    mutating func note(_ survey: Survey, isReplaced: Bool) {
        guard needsSurvey else { return }
        // The wait may have ended meanwhile.
        if (Self.hangTicks..<max(longestTicks + 1, Self.hangTicks)).contains(survey.ownTicks),
            2 * survey.peers.count(where: { 2 * $0.waitSeconds < survey.ownTicks })
                > survey.peers.count
        {
            othersWork = true
        }
        let means = survey.peers.map(\.meanWaitMilliseconds)
        for index in disks.indices { disks[index].compare(with: means) }
        loops.compare(with: means)
        pauses.compare(with: means)
        isVoteSpare = survey.canCommit(withOwnVote: false)
        if survey.canCommit(withOwnVote: canVote) {
            doubtCount = 0
        } else if let count = doubtCount {
            doubtCount = isReplaced || count + 1 < Self.patience ? count + 1 : nil
        }
    }

    // MARK: What the peers are told

    /// The longest of the current waits.
    var longestTicks: Int { max(waits.disks.map(\.ticks).max() ?? 0, stoppedTicks) }

    /// The last probes count too: a disk whose every sync is slow does not work between two of them.
    var waitSeconds: Int {
        max(longestTicks, Int((waits.disks.map(\.lastMilliseconds).max() ?? 0) / 1000))
    }

    /// Of the slowest part.
    var meanWaitMilliseconds: Int64 { memories.map(\.meanMilliseconds).max() ?? 0 }

    // MARK: What the broker does

    var needsSurvey: Bool {
        longestTicks >= Self.hangTicks || memories.contains(where: \.needsComparison)
    }

    var hasSuccessor: Bool { doubtCount != nil }

    /// All replicas of the directory leave the in-sync sets.
    func hangs(_ directory: Int) -> Bool {
        givesWay && waits.disks[directory].ticks >= Self.hangTicks
    }

    /// Those of its replicas leave whose writes wait for syncs.
    func limps(_ directory: Int) -> Bool { hasSuccessor && disks[directory].isSlow }

    /// All replicas of the broker leave.
    var stutters: Bool { hasSuccessor && (pauses.isSlow || loops.isSlow) }

    /// All replicas leave, and writers are sent elsewhere.
    var isStalled: Bool { wantsFence || givesWay && waits.loop.ticks >= Self.hangTicks }

    /// The broker cannot follow the metadata, or cannot serve some of its clients.
    var wantsFence: Bool { givesWay && stoppedTicks >= Self.fenceTicks }

    /// Why the node should not be the active controller; nil if it may.
    var reasonToResign: String? {
        guard doubtCount == 0, isVoteSpare else { return nil }
        if hangs(home) { return "its disk does not respond" }
        if wantsFence { return "it is stalled" }
        return limps(home) || stutters ? "it is much slower than the other nodes" : nil
    }

    private var givesWay: Bool { othersWork && hasSuccessor }
    private var canVote: Bool {
        waits.disks[home].milliseconds < WaitMemory.slowMilliseconds && !waits.isMetadataLogHeldUp
            && !disks[home].needsComparison
    }
    private var memories: [WaitMemory] { disks + [loops, pauses] }
    /// The longest current wait for something that the whole broker needs.
    private var stoppedTicks: Int {
        max(waits.disks[home].ticks, waits.loop.ticks, waits.stalledTicks)
    }
}
