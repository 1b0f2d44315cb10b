package import ApusMetadata
package import ApusPrimitives
internal import ApusRecordFormat

/// Finds the cluster of a controller whose log directories are empty, or founds one together with the
/// other controllers. Performs no I/O.
///
/// States: *asking*, while answers of a round are open; *resting* until the next round; *decided*, for good.
///
/// In each round it asks every other controller once. What follows from the answers:
/// - All are empty, in two rounds, of which the second began when the first was complete. So there was a
///   moment at which all were empty. Then the one with the lowest id founds the cluster, and nobody else.
/// - One belongs to a cluster that was founded with this very directory: that founding is this one's, too.
/// - One belongs to a cluster that has a leader and does not know this directory: this controller follows
///   it without a vote. In a static quorum it has one again when it has caught up.
/// - Anything else: ask again.
///
/// What keeps this safe, whoever crashes or loses a disk:
/// - A founding names directories, not only nodes. Who has lost a disk is somebody else.
/// - Once it is decided, it answers nobody until the decision is on disk; then with the cluster.
/// - A founding does not count where this controller has told a lower id "empty" since it asked: that one
///   may have founded the cluster, lost its disk, and be about to found another.
/// - An answer counts in its own round only.
package struct FoundingMachine: Sendable {
    package enum Event: Sendable {
        /// The machine's `deadline` is reached. The first event is this one, too.
        case timePassed
        case asked(QuorumTicket, by: BrokerID)
        case answered(Question, FoundingAnswer)
        /// No answer came, or will come.
        case unanswered(Question)
    }

    package enum Effect: Sendable {
        case ask(Question)
        case answer(QuorumTicket, FoundingCandidate)
        /// Why there is no cluster yet, in words, when that has changed.
        case waiting(String)
        /// The last effect there is.
        case decided(Decision)
    }

    package enum Decision: Sendable, Equatable {
        /// Write that these vote first, then the cluster's id.
        case found(clusterID: String, VoterSet)
        /// Write that this log knows no voters yet, then the cluster's id.
        case follow(clusterID: String)
        /// The quorum is static. Write the cluster's id, then that this node has to catch up.
        case catchUp(clusterID: String)
        /// The node cannot join by itself.
        case giveUp(String)
    }

    package struct Question: Hashable, Sendable {
        /// Its place among the controllers.
        package let controller: Int
        let round: UInt64
    }

    /// How long a controller waits for others without a word, in milliseconds.
    private static let patience: Int64 = 1000

    private let own: FoundingCandidate
    private let controllers: [NamedController]
    private let clusterID: String?
    private let random: any RandomSource
    private let start: MonotonicTime

    /// Whether the settings name this node itself. Where they name addresses, that may turn out later.
    private var isNamed: Bool
    /// Addresses at which this node answers itself.
    private var ownPlaces: Set<Int> = []
    private var round: UInt64 = 0
    private var open: Set<Int> = []
    private var answers: [Int: FoundingCandidate] = [:]
    /// Why controllers do not count as empty in this round, by their places.
    private var problems: [Int: String] = [:]
    /// Those of the round before, where all were there.
    private var completeAnswers: [Int: FoundingCandidate]?
    /// In the round before all were empty.
    private var wasComplete = false
    /// Nil while a round is under way.
    private var nextRound: MonotonicTime?
    /// Between two rounds.
    private var backoff = Backoff(20...1000)
    /// Counts events, to tell which came first.
    private var now: UInt64 = 0
    private var roundStart: UInt64 = 0
    /// When a controller with a lower id was last told that this one is empty.
    private var toldLower: UInt64 = 0
    private var told = ""
    private var isDecided = false

    /// - Parameters:
    ///   - controllers: the others; this one may be among them under an address that is not known as its own.
    ///   - isNamed: whether the settings name this node, as far as they tell.
    ///   - clusterID: the id of a cluster that this controller founds; nil for a random one.
    package init(
        _ own: FoundingCandidate, among controllers: [NamedController], isNamed: Bool,
        clusterID: String? = nil, random: any RandomSource, at time: MonotonicTime
    ) {
        self.own = own
        self.controllers = controllers
        self.isNamed = isNamed
        self.clusterID = clusterID
        self.random = random
        start = time
        nextRound = time
    }

    /// That of this node.
    package var id: BrokerID { own.voter.id }

    /// When to step the machine with `timePassed`, if nothing else happens before.
    package var deadline: MonotonicTime? { isDecided ? nil : nextRound }

    package mutating func step(
        _ event: Event, at time: MonotonicTime, into effects: inout [Effect]
    ) {
        if isDecided { return }
        now += 1
        switch event {
        case .timePassed: break
        case .asked(let ticket, let asker):
            if asker < own.voter.id { toldLower = now }
            effects.append(.answer(ticket, own))
            // It was not there, and is now.
            if !answers.values.contains(where: { $0.voter.id == asker }) {
                backoff.reset()
                if let next = nextRound {
                    nextRound = min(next, time.adding(milliseconds: backoff.delay))
                }
            }
        case .answered(let question, let answer):
            guard question.round == round, open.remove(question.controller) != nil else { return }
            note(answer, of: question.controller, into: &effects)
        case .unanswered(let question):
            guard question.round == round, open.remove(question.controller) != nil else { return }
            problems[question.controller] = "no answer from \(name(question.controller))"
        }
        if !isDecided, nextRound == nil, open.isEmpty { endRound(at: time, into: &effects) }
        if !isDecided, let next = nextRound, time >= next { beginRound(at: time, into: &effects) }
    }

    private mutating func decide(_ decision: Decision, into effects: inout [Effect]) {
        isDecided = true
        effects.append(.decided(decision))
    }

    private func name(_ place: Int) -> String {
        let controller = controllers[place]
        return controller.id.map { "\($0)@\(controller.address)" } ?? controller.address
    }
}

// MARK: Rounds

extension FoundingMachine {
    private mutating func beginRound(at time: MonotonicTime, into effects: inout [Effect]) {
        round += 1
        roundStart = now
        (answers, problems, nextRound) = ([:], [:], nil)
        open = Set(controllers.indices).subtracting(ownPlaces)
        for place in open.sorted() {
            effects.append(.ask(Question(controller: place, round: round)))
        }
        if open.isEmpty { endRound(at: time, into: &effects) }
    }

    private mutating func endRound(at time: MonotonicTime, into effects: inout [Effect]) {
        let isComplete = problems.isEmpty && isNamed && !hasTwice
        // Where some are named as voters, others only know of the cluster.
        let hasIDs = controllers.contains { $0.id != nil }
        let others = answers.filter { !hasIDs || controllers[$0.key].id != nil }.map(\.value.voter)
        if isComplete, others.allSatisfy({ own.voter.id < $0.id }) {
            if completeAnswers == answers {
                let voters = VoterSet([own.voter] + others)
                let id = clusterID ?? UUID128.random(random).description
                return decide(.found(clusterID: id, voters), into: &effects)
            }
            completeAnswers = answers
            nextRound = time
            return
        }
        completeAnswers = nil
        // Whoever has the lowest id founds the cluster in a moment.
        if isComplete, !wasComplete { backoff.reset() }
        wasComplete = isComplete
        let pause = backoff.next()
        let jitter = Int64(random.next() % UInt64(max(1, pause / 2)))
        nextRound = time.adding(milliseconds: pause + jitter)
        if time >= start.adding(milliseconds: Self.patience) { tell(into: &effects) }
    }

    /// Two controllers have one id. One may be there under two addresses.
    private var hasTwice: Bool {
        let all = [own] + answers.values
        return Set(all.map(\.voter.id)).count < Set(all.map(\.process)).count
    }

    private mutating func tell(into effects: inout [Effect]) {
        var text = problems.sorted { $0.key < $1.key }.map(\.value).joined(separator: "; ")
        if hasTwice { text = "two controllers have one node.id" }
        if !isNamed, problems.isEmpty {
            text =
                "controller.quorum.bootstrap.servers names other controllers without a cluster, and not "
                + "this one: it has to be the same everywhere"
        }
        if text.isEmpty || text == told { return }
        told = text
        effects.append(.waiting(text))
    }
}

// MARK: Answers

extension FoundingMachine {
    private mutating func note(
        _ answer: FoundingAnswer, of place: Int, into effects: inout [Effect]
    ) {
        switch answer {
        case .empty(let candidate) where candidate.process == own.process:
            ownPlaces.insert(place)
            isNamed = true
        case .empty(let candidate):
            answers[place] = candidate
            if let id = controllers[place].id, id != candidate.voter.id {
                problems[place] = "\(name(place)) is node \(candidate.voter.id)"
            } else if candidate.controllers != own.controllers {
                problems[place] =
                    "\(name(place)) names other controllers: "
                    + candidate.controllers.joined(separator: ",")
            }
        case .cluster(let cluster): note(cluster, of: place, into: &effects)
        }
    }

    private mutating func note(
        _ cluster: FoundCluster, of place: Int, into effects: inout [Effect]
    ) {
        if cluster.founders.replicas.contains(own.voter.replica) {
            if toldLower < roundStart {
                return decide(.found(clusterID: cluster.id, cluster.founders), into: &effects)
            }
            problems[place] = "\(name(place)) has founded a cluster"
        } else if !cluster.hasLeader {
            problems[place] = "\(name(place)) belongs to cluster \(cluster.id), which has no leader"
        } else if cluster.kraftVersion == 0, controllers.contains(where: { $0.id != nil }) {
            decide(.catchUp(clusterID: cluster.id), into: &effects)
        } else if cluster.kraftVersion == 0 {
            decide(
                .giveUp(
                    "\(name(place)) belongs to cluster \(cluster.id), which has a static quorum: set "
                        + "controller.quorum.voters as on the other controllers"),
                into: &effects)
        } else {
            decide(.follow(clusterID: cluster.id), into: &effects)
        }
    }
}
