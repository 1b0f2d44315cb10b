internal import ApusPrimitives

/// Which work a broker gives up because it cannot write, or waits more than its peers do.
///
/// A log directory, the client loops and the process as a whole can each be:
/// - *hung*: one wait has lasted four seconds, and most peers wait less than half as long. That ends with the wait.
/// - *slow*: waits keep coming (`WatchedPart`). That ends after a back-off. The broker's link can be slow too (`LinkPace`).
///
/// Invariant: no wait costs the broker anything until a survey shows a quorum that can commit. Its own vote counts only while
/// its metadata log does not wait. If that quorum is lost before another broker has taken over, it takes everything back.
package struct Fitness: Sendable {
    /// Why all replicas of a log directory leave the in-sync sets.
    package enum Trouble: Sendable {
        case hangs, isFull, lacksDescriptors, isStalled, stutters, hasNarrowLink
    }

    package struct Directory: Sendable {
        var facts = DirectoryFacts()
        var probe = ProbeWait()
        package fileprivate(set) var waits = WatchedPart()
        var wasFull = false
        var fullness = HealingLimits.fullDirectory
        /// Ticks for which the oldest sync has lasted while probes were quick. A busy disk delays those too.
        var syncTicks = 0

        /// The seconds for which one sync has hung; nil if none has.
        package var hungSyncSeconds: Int? {
            syncTicks >= HealingLimits.fenceTicks ? syncTicks : nil
        }

        /// The next probe is to find out whether it has room again.
        package var isDueForRoomCheck: Bool { wasFull && !fullness.isRaised }

        fileprivate mutating func tick(_ seen: ProbeWait, waiting milliseconds: Int64) {
            probe = seen
            waits.addSecond(waiting: milliseconds)
            if facts.isFull, !wasFull { fullness.raise() }
            fullness.relax()
            if facts.isFull { fullness.prolong(by: 0) }
            wasFull = facts.isFull
            if facts.oldestSync != nil, seen.milliseconds < HealingLimits.slowMilliseconds {
                syncTicks += 1
            }
        }
    }

    package private(set) var directories: [Directory] = []
    package private(set) var loops = WatchedPart()
    package private(set) var pauses = WatchedPart()
    package internal(set) var link = LinkPace()
    private var waits = WorkWaits()
    /// Most peers were found working during the current wait.
    private var othersWork = false
    /// Surveys without a quorum since the last one with a quorum; nil while the broker may give up nothing.
    private var doubtCount: Int?
    /// By the last survey, the quorum can do without this node.
    private var isVoteSpare = false
    /// Ticks for which `shedsClients` has held.
    private var sheddingTicks = 0
    var standing = (isFenced: false, hasLeft: false, isReplaceable: false)

    // MARK: Inputs

    mutating func note(_ facts: [DirectoryFacts]) {
        directories += facts.dropFirst(directories.count).map { _ in Directory() }
        for (index, new) in facts.enumerated() {
            if new.oldestSync != directories[index].facts.oldestSync {
                directories[index].syncTicks = 0
            }
            directories[index].facts = new
        }
    }

    mutating func tick(_ seen: WorkWaits) {
        waits = seen
        var slowDiskWait: Int64 = 0
        for (index, probe) in zip(directories.indices, seen.disks) {
            let wait = max(probe.milliseconds, seen.flushLane.milliseconds)
            directories[index].tick(probe, waiting: wait)
            if directories[index].waits.isSlow { slowDiskWait = max(slowDiskWait, wait) }
        }
        // A disk that blocks writes stops threads only while they write, so their quiet proves nothing afterwards.
        loops.addSecond(waiting: max(seen.loop.milliseconds, loops.isSlow ? slowDiskWait : 0))
        let late = max(seen.lateMilliseconds, 0)
        for second in 1...min(1 + late / 1000, HealingLimits.longestPause) {
            pauses.addSecond(
                waiting: max(min(second * 1000, late), pauses.isSlow ? slowDiskWait : 0))
        }
        link.tick(seen)
        sheddingTicks = shedsClients ? sheddingTicks + 1 : 0
        if longestTicks < HealingLimits.hangTicks { othersWork = false }
        if !needsSurvey { doubtCount = nil }
    }

    mutating func note(_ reports: PeerReports, _ quorum: QuorumFacts, askedAtTicks ticks: Int) {
        guard needsSurvey else { return }
        let peers = reports.peers
        // The wait may have ended meanwhile.
        if ticks >= HealingLimits.hangTicks, ticks <= longestTicks,
            2 * peers.count(where: { 2 * $0.waitSeconds < ticks }) > peers.count
        {
            othersWork = true
        }
        let means = peers.map(\.meanWait)
        for index in directories.indices { directories[index].waits.compare(with: means) }
        loops.compare(with: means)
        pauses.compare(with: means)
        // A peer that waits may be what holds up this broker's echo, however quick its own is.
        link.compare(
            with: peers.map { peer in
                guard let echo = reports.echoes[peer.id] else { return nil }
                let isWaiting = peer.waitSeconds >= HealingLimits.undecidedSeconds
                return isWaiting && echo < HealingLimits.quickEchoMilliseconds ? nil : echo
            })
        let unable =
            reports.silent + peers.filter { $0.waitSeconds >= HealingLimits.hangTicks }.map(\.id)
        // Only a peer's contact with a controller says anything about voters that are not brokers.
        let hasWitness = peers.contains { $0.hasController || $0.meanWait == nil }
        let votes = quorum.otherVoters.count { !unable.contains($0) }
        isVoteSpare = hasWitness && votes >= quorum.majority
        if hasWitness, votes + (canVote && quorum.isVoter ? 1 : 0) >= quorum.majority {
            doubtCount = 0
        } else if let count = doubtCount {
            let waitsOn = count + 1 < HealingLimits.surveysWithoutQuorum
            doubtCount = waitsOn || standing.hasLeft || standing.isFenced ? count + 1 : nil
        }
    }

    // MARK: What the peers are told

    /// The longest of the current waits.
    package var longestTicks: Int { max(waits.disks.map(\.ticks).max() ?? 0, stoppedTicks) }

    /// The last probes count too: a disk whose every sync is slow does not work between two of them.
    package var waitSeconds: Int {
        max(longestTicks, Int((waits.disks.map(\.lastMilliseconds).max() ?? 0) / 1000))
    }

    /// The mean wait of the slowest part.
    package var meanWaitMilliseconds: Int64 { parts.map(\.meanMilliseconds).max() ?? 0 }

    package var hasWaitedLately: Bool {
        meanWaitMilliseconds >= HealingLimits.noticeableMilliseconds
    }

    // MARK: What the broker does

    package var needsSurvey: Bool {
        longestTicks >= HealingLimits.hangTicks || parts.contains(where: \.needsComparison)
            || link.wantsEchoes || link.narrowMilliseconds != nil
    }

    /// The others are known to work, so a hang costs the broker its partitions.
    package var givesWay: Bool { othersWork && hasSuccessor }

    package func trouble(of index: Int) -> Trouble? {
        let directory = directories[index]
        guard directory.facts.isOnline else { return nil }
        if hangs(directory) { return .hangs }
        if directory.facts.isFull { return .isFull }
        if directory.facts.lacksDescriptors { return .lacksDescriptors }
        return isStalled ? .isStalled : stutters ? .stutters : hasNarrowLink ? .hasNarrowLink : nil
    }

    /// The directories whose replicas leave the in-sync sets.
    package var withdrawal: Withdrawal {
        var result = Withdrawal()
        for (index, directory) in directories.enumerated() where directory.facts.isOnline {
            if trouble(of: index) != nil {
                result.unwritable.append(index)
            } else if limps(directory) {
                result.slow.append(index)
            }
        }
        return result
    }

    /// All replicas leave, and writers are sent elsewhere.
    package var isStalled: Bool {
        wantsFence || givesWay && waits.loop.ticks >= HealingLimits.hangTicks
    }

    /// The broker cannot follow the metadata, or cannot serve some of its clients.
    package var wantsFence: Bool { givesWay && stoppedTicks >= HealingLimits.fenceTicks }

    /// Others have taken over from a broker with a narrow link. It disconnects its clients, because their requests would
    /// take long to arrive, only to be refused.
    package var shedsClients: Bool { hasNarrowLink && standing.hasLeft }

    /// A producer may send its batch here again before it learns of the new leader, and then waits for the response.
    package var shedsClientsAgain: Bool {
        shedsClients && sheddingTicks >= HealingLimits.sheddingTicks
    }

    /// Why the node should not be the active controller; nil if it may.
    package var reasonToResign: String? {
        guard doubtCount == 0, isVoteSpare else { return nil }
        if hangs(home) { return "its disk does not respond" }
        if wantsFence { return "it is stalled" }
        return limps(home) || stutters || hasNarrowLink
            ? "it is much slower than the other nodes" : nil
    }

    private func hangs(_ directory: Directory) -> Bool {
        givesWay && directory.probe.ticks >= HealingLimits.hangTicks
    }

    private func limps(_ directory: Directory) -> Bool { hasSuccessor && directory.waits.isSlow }

    private var stutters: Bool { hasSuccessor && (pauses.isSlow || loops.isSlow) }
    private var hasNarrowLink: Bool { hasSuccessor && link.narrowMilliseconds != nil }
    private var hasSuccessor: Bool { doubtCount != nil }
    private var home: Directory {
        directories.first(where: \.facts.holdsMetadataLog) ?? Directory()
    }
    private var parts: [WatchedPart] { directories.map(\.waits) + [loops, pauses] }
    private var canVote: Bool {
        home.probe.milliseconds < HealingLimits.slowMilliseconds && !waits.isMetadataLogHeldUp
            && !home.waits.needsComparison
    }
    /// The longest current wait for something that the whole broker needs.
    private var stoppedTicks: Int { max(home.probe.ticks, waits.loop.ticks, waits.stalledTicks) }
}
