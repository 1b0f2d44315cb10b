package import ApusPrimitives

/// One node's part in a meeting at ZooKeeper. Performs no I/O.
///
/// States: *offline*; with a session *resting*, *reading* or *writing*. A round reads all znodes, and makes at most one
/// change. No round relies on an earlier one's writes, so a lost reply, a new session and a ZooKeeper that has lost its
/// data need no writes of their own. What a round does depends on the node's `MeetingStage`.
///
/// Inputs: `MeetingEvent`. Outputs: `MeetingEffect`.
///
/// What keeps the nodes in one cluster, whoever crashes or loses a disk:
/// - A cluster is founded by one conditional write of its record. That names disks, not only nodes.
/// - A node is in the record before it formats its disk. It then is a founder, or has heard that the cluster has a leader.
/// - A record is replaced only when each of its members is back with another disk, and none of them responds.
/// - Members restore a missing record, and an empty node waits for that before it founds a cluster. After losing a
///   session it waits a session's timeout longer.
/// - A member that finds another cluster's record writes nothing. It does not start, or logs errors if it runs.
package struct MeetingMachine {
    private enum Round {
        case offline(failures: Int)
        case resting(until: MonotonicTime)
        case reading(Survey, [ZooKeeperRequest], hasList: Bool)
        case writing
    }

    /// The stage's question, until it is answered.
    enum Question {
        case id, cluster
        /// Without a word from ZooKeeper the member starts at this time.
        case admission(MonotonicTime)
    }

    /// Milliseconds for which a member's start waits for ZooKeeper.
    static let patience: Int64 = 2000
    /// Milliseconds after which a line is logged again.
    private static let reminder: Int64 = 60_000
    private static let pauses: ClosedRange<Int64> = 5...1000

    let settings: MeetingSettings
    let paths: MeetingPaths
    let random: any RandomSource
    /// Its id is -1 until the node has one.
    var own: NodeEntry
    var question: Question?
    private(set) var listing: BrokerListing?
    private(set) var controlTime: Timestamp?
    private(set) var sessionID: Int64 = 0
    private(set) var now: MonotonicTime
    private(set) var stageStart: MonotonicTime
    private var round = Round.offline(failures: 0)
    private var backoff = Backoff(pauses)
    var effects: [MeetingEffect] = []
    private var logged: [String: MonotonicTime] = [:]

    /// Since when each round of this session has found that the founding delay applies.
    var delayStart: MonotonicTime?
    /// Set if a session has ended. ZooKeeper may have lost its data, and by this time the members have noticed that.
    private(set) var membersReturn: MonotonicTime?
    /// Since when this session has found another process with this node's id.
    var rival: (process: UUID128?, since: MonotonicTime)?
    /// This process has had the entry of its id.
    var hadEntry = false
    /// The most useful recent answer of a controller.
    var heard: (answer: ClusterAnswer, time: MonotonicTime)?
    /// Where the record has this node's id, and what is known of a process there.
    var predecessor: (address: QuorumAddress, clusterID: String, isRunning: Bool?)?
    var peers: [MeetingMember] = []
    /// How often it has taken `/controller` from others since it became the active controller.
    var takeovers = 0

    /// - Parameter address: see `MeetingMember.address`.
    package init(
        _ settings: MeetingSettings, quorum: QuorumAddress, address: String,
        random: any RandomSource, at time: MonotonicTime
    ) {
        self.settings = settings
        self.random = random
        paths = MeetingPaths(chroot: settings.chroot)
        own = NodeEntry(
            member: MeetingMember(id: .none, directory: .zero, quorum: quorum, address: address),
            process: .random(random), clusterID: nil, timeout: ZooKeeperSession.timeouts.upperBound)
        (now, stageStart) = (time, time)
    }

    /// When to step the machine with `timePassed`, if nothing else happens before.
    package var deadline: MonotonicTime? {
        var times: [MonotonicTime] = []
        if case .resting(let time) = round { times.append(time) }
        if case .admission(let time) = question { times.append(time) }
        return times.min()
    }

    package mutating func step(
        _ event: MeetingEvent, at time: MonotonicTime, into result: inout [MeetingEffect]
    ) {
        now = time
        switch event {
        case .timePassed: break
        case .reached(let stage): enter(stage)
        case .connected(let session):
            if sessionID != 0 { membersReturn = now.adding(milliseconds: session.timeout) }
            (sessionID, own.timeout) = (session.id, session.timeout)
            (delayStart, rival, takeovers) = (nil, nil, 0)
            round = .resting(until: now)
            backoff.reset()
            log(.info, "connected to ZooKeeper at \(settings.name)")
        case .disconnected(let reason): noteFailure(reason)
        case .replied(let replies): receive(replies)
        case .answered(let address, let answer): note(answer, from: address)
        case .controls(let time):
            controlTime = time
            if time == nil { takeovers = 0 }
        }
        if case .admission(let limit) = question, now >= limit || isUnreachable {
            decide(.admitted)
        }
        if case .resting(let time) = round, now >= time {
            let survey = Survey(paths)
            read(survey.firstRequests(of: own.member.id), into: survey, hasList: false)
        }
        result += exchange(&effects, with: [])
    }

    private mutating func enter(_ stage: MeetingStage) {
        switch stage {
        case .unnamed: question = .id
        case .empty(let id, let directory):
            (own.member.id, own.member.directory) = (id, directory)
            question = .cluster
        case .member(let id, let directory, let clusterID):
            (own.member.id, own.member.directory, own.clusterID) = (id, directory, clusterID)
            question = .admission(now.adding(milliseconds: Self.patience))
        case .serving(let listing): self.listing = listing
        }
        (stageStart, delayStart) = (now, nil)
        backoff.reset()
        if case .resting = round { round = .resting(until: now) }
    }

    mutating func decide(_ outcome: MeetingOutcome) {
        question = nil
        // From here on it only reads.
        if case .refused = outcome { own.clusterID = nil }
        effects.append(.decided(outcome))
    }

    /// - Parameter topic: lines with one topic count as one, whatever they say.
    mutating func log(_ level: LogLevel, _ line: String, topic: String? = nil) {
        logged = logged.filter { now < $0.value.adding(milliseconds: Self.reminder) }
        guard logged[topic ?? line] == nil, logged.count < 32 else { return }
        logged[topic ?? line] = now
        effects.append(.log(level, line))
    }
}

// MARK: Rounds

extension MeetingMachine {
    /// Each server has failed since the last session.
    private var isUnreachable: Bool {
        if case .offline(let failures) = round { failures >= settings.serverCount } else { false }
    }

    private mutating func noteFailure(_ reason: String) {
        guard case .offline(let failures) = round else {
            round = .offline(failures: 0)
            return
        }
        round = .offline(failures: min(failures + 1, settings.serverCount))
        guard isUnreachable, question != nil || own.clusterID != nil else { return }
        let effect = own.clusterID == nil ? "waits for it" : "runs without it"
        log(
            .warn,
            "ZooKeeper at \(settings.name) is not available, and this broker \(effect): \(reason)",
            topic: effect)
    }

    private mutating func read(_ requests: [ZooKeeperRequest], into survey: Survey, hasList: Bool) {
        round = .reading(survey, requests, hasList: hasList)
        effects.append(.send(requests))
    }

    private mutating func receive(_ replies: [ZooKeeperReply]) {
        let codes = replies.compactMap { if case .failed(let code) = $0 { code } else { nil } }
        switch round {
        case .offline, .resting: return
        case .writing:
            // Parents that exist may be closed to this node.
            if replies.last != .done, codes.contains(where: \.asksForLogin) { noteDenial() }
        case .reading(var survey, let requests, let hasList):
            if let code = codes.first(where: { $0 != .noNode }) {
                if code.asksForLogin {
                    noteDenial()
                } else {
                    log(.warn, "ZooKeeper at \(settings.name) returns error \(code.rawValue)")
                }
                break
            }
            survey.add(replies, to: requests)
            if !hasList, !survey.ids.isEmpty {
                return read(survey.entryRequests(of: own.member.id), into: survey, hasList: true)
            }
            let writes = act(on: survey)
            if writes.isEmpty { break }
            round = .writing
            return effects.append(.send(writes))
        }
        // Rounds also keep the session alive.
        let limit = min(question == nil ? Self.pauses.upperBound : 200, own.timeout / 3)
        round = .resting(until: now.adding(milliseconds: min(backoff.next(), limit)))
    }

    private mutating func noteDenial() {
        let problem =
            "ZooKeeper at \(settings.name) asks for a login, which is not supported: use a ZooKeeper or a "
            + "chroot that is open to this broker, or set controller.quorum.bootstrap.servers instead"
        switch question {
        case .id, .cluster: return decide(.refused(problem))
        case .admission: decide(.admitted)
        case nil: break
        }
        log(.warn, problem)
    }
}
