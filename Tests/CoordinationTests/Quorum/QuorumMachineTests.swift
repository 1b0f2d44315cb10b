import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Testing

@testable import ApusCoordination

/// One machine of three voters, and what it wants done.
private struct Fixture {
    private(set) var machine: QuorumMachine
    private(set) var effects: [QuorumEffect] = []
    /// Fetches that wait for their answers.
    private(set) var fetches: [QuorumRequestID] = []
    var now = MonotonicTime(nanoseconds: 0)

    static func replica(_ id: Int32) -> QuorumReplica {
        QuorumReplica(
            id: BrokerID(id), directoryID: UUID128(high: 0, low: UInt64(truncatingIfNeeded: id)))
    }

    /// A voter whose log has ten records of epoch 3, or these.
    ///
    /// - Parameter address: the node whose address it has; the log has that of node 1.
    init(
        election: ElectionState = ElectionState(epoch: LeaderEpoch(3)),
        batches: [(recordCount: Int32, epoch: Int32)] = [(10, 3)], address: Int32 = 1
    ) {
        let voters = (1...3 as ClosedRange<Int32>).map { QuorumVoter(at: Self.replica($0)) }
        var log = QuorumLog(
            configured: VoterSet([]), controls: [.kraftVersion(1), .voters(voters)])
        for batch in batches {
            log.append(recordCount: batch.recordCount, epoch: LeaderEpoch(batch.epoch))
        }
        machine = QuorumMachine(
            settings: QuorumSettings(
                replica: Self.replica(1), endpoints: QuorumVoter.endpoints(of: BrokerID(address)),
                isController: true),
            log: log, election: election, random: SeededRandom(seed: 1), at: now)
        step(.timePassed)
        settle()
    }

    mutating func step(_ event: QuorumEvent) { machine.step(event, at: now, into: &effects) }

    mutating func ask(_ ticket: UInt64, _ request: QuorumRequest) {
        step(.request(QuorumTicket(ticket), request))
    }

    /// Lets the disk finish all that was asked of it, and returns what was answered.
    @discardableResult
    mutating func settle() -> [UInt64: QuorumAnswer] {
        var answers: [UInt64: QuorumAnswer] = [:]
        while !effects.isEmpty {
            let batch = effects
            effects = []
            for effect in batch {
                switch effect {
                case .persist: step(.electionPersisted)
                case .flush(let id): step(.flushed(id))
                case .answer(let ticket, let answer): answers[ticket.rawValue] = answer
                case .send(let id, _, .fetch): fetches.append(id)
                default: break
                }
            }
        }
        return answers
    }

    /// Wins the election of epoch 4.
    mutating func lead() {
        now = now.adding(milliseconds: 5000)
        effects = []
        for _ in 0..<2 {
            step(.timePassed)
            step(.electionPersisted)
            let asked = effects.compactMap { effect in
                if case .send(let id, _, .vote) = effect { id } else { nil }
            }
            effects = []
            for id in asked {
                step(
                    .answered(
                        id, .init(epoch: machine.epoch, leader: nil, result: .vote(isGranted: true))
                    ))
            }
        }
        settle()
    }

    static func vote(
        _ candidate: Int32, epoch: Int32, isPreVote: Bool = false, logEnd: Int64 = 10,
        lastEpoch: Int32 = 3, voter: QuorumReplica? = nil
    ) -> QuorumRequest {
        .vote(
            .init(
                candidate: replica(candidate), epoch: LeaderEpoch(epoch), voter: voter,
                lastEpoch: LeaderEpoch(lastEpoch), logEnd: Offset(logEnd), isPreVote: isPreVote))
    }

    static func fetch(
        _ replica: Int32, epoch: Int32 = 4, offset: Int64 = 10, lastEpoch: Int32 = 3,
        wait: Int32 = 500
    ) -> QuorumRequest {
        .fetch(
            .init(
                replica: self.replica(replica), epoch: LeaderEpoch(epoch), offset: Offset(offset),
                lastEpoch: LeaderEpoch(lastEpoch), maxWaitMilliseconds: wait, highWatermark: nil))
    }

    static func peer(_ id: Int32) -> QuorumPeer {
        QuorumPeer(id: BrokerID(id), endpoints: QuorumVoter.endpoints(of: BrokerID(id)))
    }
}

extension QuorumAnswer {
    fileprivate var isGranted: Bool? {
        if case .vote(let isGranted) = result { isGranted } else { nil }
    }
}

@Suite("A machine of the quorum")
struct QuorumMachineTests {
    @Test("lets nothing out before the election state that comes first is synced")
    func persistedFirst() {
        var node = Fixture()
        node.ask(1, Fixture.vote(2, epoch: 4))
        // Neither the vote, nor what has nothing to do with it.
        node.ask(2, Fixture.fetch(3))
        #expect(node.effects.count == 1)
        guard case .persist(let state) = node.effects.first else {
            Issue.record("no election state is to be persisted")
            return
        }
        #expect(state == ElectionState(epoch: LeaderEpoch(4), vote: Fixture.replica(2)))
        let answers = node.settle()
        #expect(answers[1]?.isGranted == true)
        #expect(answers[2]?.error == .notLeaderOrFollower)
    }

    @Test("repeats its vote only while the candidate's log is up to date")
    func repeatedVote() {
        var node = Fixture()
        for (logEnd, isGranted) in [(10, true), (8, false), (10, true)] as [(Int64, Bool)] {
            node.ask(1, Fixture.vote(2, epoch: 4, logEnd: logEnd))
            #expect(node.settle()[1]?.isGranted == isGranted)
        }
    }

    @Test("after a restart as a candidate, leads only in a new epoch")
    func restartedCandidate() {
        var node = Fixture(election: ElectionState(epoch: LeaderEpoch(4), vote: Fixture.replica(1)))
        #expect(node.machine.role.name == "unattached")
        node.ask(1, Fixture.vote(2, epoch: 4))
        #expect(node.settle()[1]?.isGranted == false)
        node.lead()
        #expect(node.machine.role.name == "leader" && node.machine.epoch == LeaderEpoch(5))
    }

    @Test("lets a leader hold its Fetch for less than its own timeouts")
    func shortTimeout() {
        var settings = QuorumSettings(replica: Fixture.replica(1), isController: true)
        #expect(settings.fetchMaxWait == 500)
        settings.fetchTimeout = 300
        #expect(settings.fetchMaxWait == 150)
    }

    @Test("cuts its log where an epoch of its own ends, if it lacks the one that the leader names")
    func cutAtBatch() throws {
        var node = Fixture(
            election: ElectionState(epoch: LeaderEpoch(5)), batches: [(10, 2), (3, 4)])
        let leader = Fixture.peer(2)
        node.ask(1, .beginEpoch(.init(leader: leader, epoch: LeaderEpoch(5), voter: nil)))
        node.settle()
        let end = QuorumEpochEnd(epoch: LeaderEpoch(3), offset: Offset(7))
        node.step(
            .answered(
                try #require(node.fetches.last),
                .init(
                    epoch: LeaderEpoch(5), leader: leader,
                    result: .diverges(end, highWatermark: nil))))
        // 7 lies within the first batch.
        let cuts = node.effects.compactMap { if case .truncate(let end) = $0 { end } else { nil } }
        #expect(cuts == [Offset(10)])
    }

    @Test(
        "after a refusal, waits for the former leader's vote only if it has granted a pre-vote",
        arguments: [2, 3] as [Int32])
    func splitVote(preVoter: Int32) throws {
        var node = Fixture(election: ElectionState(epoch: LeaderEpoch(3), leader: BrokerID(2)))
        node.now = node.now.adding(milliseconds: 2000)
        node.step(.timePassed)
        // The leader left a fetch without a response, so it is asked only after the retry backoff.
        node.now = node.now.adding(milliseconds: 20)
        for isGranted in [true, false] {
            node.step(.timePassed)
            node.step(.electionPersisted)
            let voter = BrokerID(isGranted ? preVoter : 3)
            let asked = node.effects.compactMap { effect in
                if case .send(let id, .peer(let peer), .vote) = effect, peer.id == voter {
                    id
                } else {
                    nil
                }
            }
            let vote = QuorumAnswer(
                epoch: node.machine.epoch, leader: nil, result: .vote(isGranted: isGranted))
            node.step(.answered(try #require(asked.last), vote))
        }
        node.now = node.now.adding(milliseconds: 200)
        node.step(.timePassed)
        #expect(node.machine.epoch == LeaderEpoch(4))
        let isWaiting = if case .candidate = node.machine.role { true } else { false }
        #expect(isWaiting == (preVoter == 2))
    }

    @Test("votes once in an epoch, and for a log that is as long as its own")
    func votes() {
        var node = Fixture()
        node.ask(1, Fixture.vote(2, epoch: 4, logEnd: 9))
        node.ask(2, Fixture.vote(2, epoch: 4, logEnd: 50, lastEpoch: 2))
        node.ask(3, Fixture.vote(2, epoch: 4))
        node.ask(4, Fixture.vote(3, epoch: 4, logEnd: 20))
        node.ask(5, Fixture.vote(2, epoch: 4))
        let answers = node.settle()
        #expect((1...5).map { answers[$0]?.isGranted } == [false, false, true, false, true])
    }

    @Test(
        "refuses requests for votes that cannot be meant",
        arguments: [
            (Fixture.vote(2, epoch: 2, lastEpoch: 1), .fencedLeaderEpoch),
            (Fixture.vote(2, epoch: 4, logEnd: -1), .invalidRequest),
            (Fixture.vote(2, epoch: 4, lastEpoch: 4), .invalidRequest),
            (Fixture.vote(-1, epoch: 4), .invalidRequest),
            (Fixture.vote(2, epoch: 4, voter: Fixture.replica(3)), .invalidVoterKey),
            (
                Fixture.vote(
                    2, epoch: 4,
                    voter: QuorumReplica(id: BrokerID(1), directoryID: .clusterMetadata)),
                .noError
            ),
        ] as [(QuorumRequest, ErrorCode)])
    func refusals(request: QuorumRequest, error: ErrorCode) {
        var node = Fixture()
        node.ask(1, request)
        #expect(node.settle()[1]?.error == error)
    }

    @Test("no single request uses up the epochs, whoever sends it")
    func farEpochs() {
        let last = LeaderEpoch(Int32.max)
        for sender: Int32 in [2, 99] {
            var node = Fixture()
            node.ask(1, Fixture.vote(sender, epoch: Int32.max))
            node.ask(2, .beginEpoch(.init(leader: Fixture.peer(sender), epoch: last, voter: nil)))
            node.ask(
                3,
                .endEpoch(
                    .init(leader: Fixture.peer(sender), epoch: last, successors: [])))
            let answers = node.settle()
            #expect(
                (1...3).map { answers[$0]?.error } == .init(repeating: .invalidVoterKey, count: 3))
            #expect(node.machine.epoch < last)
        }
    }

    @Test("gives a pre-vote only while it has no healthy leader, and remembers none")
    func preVotes() {
        var node = Fixture()
        node.ask(1, .beginEpoch(.init(leader: Fixture.peer(3), epoch: LeaderEpoch(4), voter: nil)))
        node.ask(2, Fixture.vote(2, epoch: 4, isPreVote: true))
        #expect(node.settle()[2]?.isGranted == true)
        #expect(node.machine.vote == nil)

        for id in node.fetches {
            node.step(
                .answered(
                    id,
                    .init(
                        epoch: LeaderEpoch(4), leader: Fixture.peer(3),
                        result: .records(
                            .received(.init(outlines: [], bytes: .empty)), highWatermark: nil))))
        }
        #expect(node.machine.lastHeard?.leader == BrokerID(3))
        #expect(node.machine.lastHeard?.time == node.now)
        node.ask(3, Fixture.vote(2, epoch: 4, isPreVote: true))
        #expect(node.settle()[3]?.isGranted == false)
    }

    @Test("does not lead on after a restart, nor vote in the epoch that it led")
    func restartedLeader() {
        var node = Fixture(election: ElectionState(epoch: LeaderEpoch(4), leader: BrokerID(1)))
        #expect(node.machine.role.name == "resigned")
        node.ask(1, Fixture.vote(2, epoch: 4))
        node.ask(2, Fixture.fetch(2))
        let answers = node.settle()
        #expect(answers[1]?.isGranted == false)
        #expect(answers[2]?.error == .notLeaderOrFollower)
    }

    @Test("does not follow a leader without an id, or of an older epoch")
    func impossibleLeader() {
        var node = Fixture()
        node.ask(1, .beginEpoch(.init(leader: Fixture.peer(-1), epoch: LeaderEpoch(4), voter: nil)))
        node.ask(2, .beginEpoch(.init(leader: Fixture.peer(2), epoch: LeaderEpoch(2), voter: nil)))
        let answers = node.settle()
        #expect(answers[1]?.error == .invalidRequest)
        #expect(answers[2]?.error == .fencedLeaderEpoch)
        #expect(node.machine.knownLeader == nil)
    }

    @Test("does not follow a second leader of an epoch")
    func secondLeader() {
        var node = Fixture()
        node.ask(1, .beginEpoch(.init(leader: Fixture.peer(3), epoch: LeaderEpoch(4), voter: nil)))
        node.settle()
        node.ask(2, .beginEpoch(.init(leader: Fixture.peer(2), epoch: LeaderEpoch(4), voter: nil)))
        let isReported = node.effects.contains {
            if case .reportViolation = $0 { true } else { false }
        }
        #expect(isReported)
        #expect(node.machine.knownLeader == Fixture.peer(3))
    }

    @Test("goes without a pre-vote when a voter does not know any")
    func oldVoter() {
        var node = Fixture()
        node.now = node.now.adding(milliseconds: 5000)
        node.step(.timePassed)
        #expect(node.machine.role.name == "prospective")
        let asked = node.effects.compactMap { effect in
            if case .send(let id, _, .vote) = effect { id } else { nil }
        }
        #expect(asked.count == 2)
        node.step(.unanswered(asked[0], .unsupported))
        #expect(node.machine.role.name == "candidate")
        #expect(node.machine.epoch == LeaderEpoch(4))
    }

    @Test("does not go without a pre-vote soon after its start: there may be a leader")
    func oldVoterAtStart() {
        var node = Fixture()
        node.now = node.now.adding(milliseconds: 100)
        node.step(.timePassed)
        #expect(node.machine.role.name == "prospective")
        let asked = node.effects.compactMap { effect in
            if case .send(let id, _, .vote) = effect { id } else { nil }
        }
        for id in asked { node.step(.unanswered(id, .unsupported)) }
        #expect(node.machine.role.name == "unattached")
        #expect(node.machine.epoch == LeaderEpoch(3))
    }

    @Test("survives the last epoch there is")
    func lastEpoch() {
        var node = Fixture(election: ElectionState(epoch: LeaderEpoch(Int32.max - 1)))
        node.ask(1, Fixture.vote(2, epoch: Int32.max))
        node.settle()
        node.now = node.now.adding(milliseconds: 100_000)
        node.step(.timePassed)
        node.settle()
        #expect(node.machine.epoch == LeaderEpoch(Int32.max))
    }
}

@Suite("A leader of the quorum")
struct QuorumLeaderTests {
    @Test(
        "checks a Fetch",
        arguments: [
            (Fixture.fetch(2, offset: -1), .invalidRequest),
            (Fixture.fetch(2, lastEpoch: 5), .invalidRequest),
            (Fixture.fetch(2, wait: -1), .invalidRequest),
            // Nobody else has this node's id.
            (Fixture.fetch(1), .invalidRequest),
            (Fixture.fetch(2, epoch: 3), .fencedLeaderEpoch),
            (Fixture.fetch(2, epoch: 5), .unknownLeaderEpoch),
            (Fixture.fetch(2), .noError),
        ] as [(QuorumRequest, ErrorCode)])
    func checks(request: QuorumRequest, error: ErrorCode) {
        var node = Fixture()
        node.lead()
        #expect(node.machine.epoch == LeaderEpoch(4))
        node.ask(1, request)
        #expect(node.settle()[1]?.error == error)
    }

    @Test("commits with a majority, once a record of its own epoch is on it")
    func commits() {
        var node = Fixture()
        node.lead()
        // The old records are on all voters, which is not enough.
        node.ask(1, Fixture.fetch(2))
        node.ask(2, Fixture.fetch(3))
        node.settle()
        #expect(node.machine.highWatermark == nil)
        node.ask(3, Fixture.fetch(2, offset: 13, lastEpoch: 4))
        let answers = node.settle()
        #expect(node.machine.highWatermark == Offset(13))
        // Whoever makes it true hears of it at once.
        guard case .records(_, highWatermark: Offset(13)) = answers[3]?.result else {
            Issue.record("the high watermark is not in the answer")
            return
        }
    }

    @Test("tells a replica where its log is another one")
    func divergence() {
        var node = Fixture()
        node.lead()
        node.ask(1, Fixture.fetch(2, offset: 15, lastEpoch: 3))
        node.ask(2, Fixture.fetch(2, offset: 5, lastEpoch: 2))
        let answers = node.settle()
        guard case .diverges(let end, _) = answers[1]?.result,
            case .diverges(let start, _) = answers[2]?.result
        else {
            Issue.record("no divergence is found")
            return
        }
        #expect(end == QuorumEpochEnd(epoch: LeaderEpoch(3), offset: Offset(10)))
        #expect(start == QuorumEpochEnd(epoch: .zero, offset: .zero))
    }

    @Test("holds a Fetch that finds nothing new until there is a record, or its time is over")
    func holding() {
        var node = Fixture()
        node.lead()
        node.ask(1, Fixture.fetch(2, offset: 13, lastEpoch: 4))
        node.settle()
        node.ask(2, Fixture.fetch(2, offset: 13, lastEpoch: 4))
        #expect(node.settle().isEmpty)
        node.step(.proposed(.init(epoch: LeaderEpoch(4), recordCount: 1, content: .empty)))
        #expect(node.settle().keys.sorted() == [2])

        node.ask(3, Fixture.fetch(2, offset: 14, lastEpoch: 4))
        node.settle()
        node.ask(4, Fixture.fetch(2, offset: 14, lastEpoch: 4))
        #expect(node.settle().isEmpty)
        node.now = node.now.adding(milliseconds: 500)
        node.step(.timePassed)
        #expect(node.settle().keys.sorted() == [4])
    }

    @Test(
        "serves a snapshot that it has, from a position within",
        arguments: [
            (10, 0, .noError), (10, 19, .noError), (10, 20, .positionOutOfRange),
            (10, -1, .positionOutOfRange), (9, 0, .snapshotNotFound), (0, 0, .snapshotNotFound),
        ] as [(Int64, Int64, ErrorCode)])
    func snapshots(end: Int64, position: Int64, error: ErrorCode) {
        var node = Fixture()
        node.lead()
        let id = SnapshotID(endOffset: Offset(10), epoch: LeaderEpoch(3))
        node.step(.snapshotTaken(StoredSnapshot(id: id, size: 20)))
        let asked = SnapshotID(endOffset: Offset(end), epoch: LeaderEpoch(end == 0 ? 0 : 3))
        node.ask(
            1,
            .fetchSnapshot(
                .init(
                    replica: Fixture.replica(2), epoch: LeaderEpoch(4), snapshot: asked,
                    position: position, maxBytes: 100)))
        #expect(node.settle()[1]?.error == error)
    }

    @Test("keeps its log where the leader's snapshot is of no use, and asks for another later")
    func refusedSnapshot() {
        var node = Fixture()
        node.ask(1, .beginEpoch(.init(leader: Fixture.peer(3), epoch: LeaderEpoch(4), voter: nil)))
        node.settle()
        let id = SnapshotID(endOffset: Offset(20), epoch: LeaderEpoch(4))
        func answer(_ result: QuorumAnswer.Result) -> QuorumAnswer {
            .init(epoch: LeaderEpoch(4), leader: Fixture.peer(3), result: result)
        }
        for fetch in node.fetches {
            node.step(.answered(fetch, answer(.needsSnapshot(id, highWatermark: nil))))
        }
        let asked = node.effects.compactMap { effect in
            if case .send(let id, _, .fetchSnapshot) = effect { id } else { nil }
        }
        #expect(asked.count == 1)
        let piece = SnapshotPiece(
            id: id, size: 1, position: 0, content: .received(Bytes([0] as [UInt8])))
        for request in asked { node.step(.answered(request, answer(.snapshot(piece)))) }
        let isComplete = node.effects.contains { effect in
            if case .installSnapshot(id) = effect { true } else { false }
        }
        #expect(isComplete)
        node.settle()
        let before = node.fetches.count
        node.step(.snapshotRefused)
        node.settle()
        #expect(node.fetches.count == before)
        node.now = node.now.adding(milliseconds: 1000)
        node.step(.timePassed)
        node.settle()
        #expect(node.fetches.count == before + 1)
        #expect(node.machine.log.end == Offset(10))
    }

    @Test("finishes a snapshot download although the leader rejects its new address")
    func movedDuringDownload() throws {
        var node = Fixture(address: 9)
        node.ask(1, .beginEpoch(.init(leader: Fixture.peer(3), epoch: LeaderEpoch(4), voter: nil)))
        let id = SnapshotID(endOffset: Offset(20), epoch: LeaderEpoch(4))
        let (epoch, leader) = (LeaderEpoch(4), Fixture.peer(3))
        var (next, rejections, isInstalling) = (0, 0, false)
        while !isInstalling, next < 200 {
            // Each step takes longer than the rest that follows a rejection.
            node.now = node.now.adding(milliseconds: 30)
            node.step(.timePassed)
            try #require(next < node.effects.count)
            switch node.effects[next] {
            case .persist: node.step(.electionPersisted)
            case .flush(let flush): node.step(.flushed(flush))
            case .send(let sent, _, .fetch):
                let result = QuorumAnswer.Result.needsSnapshot(id, highWatermark: nil)
                node.step(.answered(sent, .init(epoch: epoch, leader: leader, result: result)))
            case .send(let sent, _, .fetchSnapshot(let request)):
                let piece = SnapshotPiece(
                    id: id, size: 3, position: request.position, content: .received(Bytes("x")))
                node.step(
                    .answered(sent, .init(epoch: epoch, leader: leader, result: .snapshot(piece))))
            case .send(let sent, _, .updateVoter):
                rejections += 1
                node.step(
                    .answered(sent, .init(error: .voterNotFound, epoch: epoch, leader: leader)))
            case .installSnapshot: isInstalling = true
            default: break
            }
            next += 1
        }
        #expect(isInstalling && rejections > 0)
    }

    @Test("adds only a node that has the log, and removes only a voter that is there")
    func voterChanges() {
        var node = Fixture()
        node.lead()
        let add = QuorumRequest.addVoter(
            .init(
                voter: Fixture.replica(4), endpoints: QuorumVoter.endpoints(of: BrokerID(4))))
        node.ask(1, add)
        #expect(node.settle()[1]?.error == .requestTimedOut, "no high watermark yet")
        node.ask(2, Fixture.fetch(2, offset: 13, lastEpoch: 4))
        node.settle()
        node.ask(3, .removeVoter(Fixture.replica(4)))
        node.ask(
            4, .removeVoter(QuorumReplica(id: BrokerID(2), directoryID: .clusterMetadata)))
        node.ask(5, .addVoter(.init(voter: Fixture.replica(4), endpoints: [])))
        node.ask(
            6,
            .addVoter(
                .init(
                    voter: Fixture.replica(3), endpoints: QuorumVoter.endpoints(of: BrokerID(3))))
        )
        let answers = node.settle()
        #expect(answers[3]?.error == .voterNotFound)
        #expect(answers[4]?.error == .voterNotFound)
        #expect(answers[5]?.error == .invalidRequest)
        #expect(answers[6]?.error == .duplicateVoter)

        node.ask(7, add)
        let check = node.effects.compactMap { effect in
            if case .send(let id, _, .kraftVersions) = effect { id } else { nil }
        }
        #expect(check.count == 1)
        for id in check {
            node.step(
                .answered(id, .init(epoch: .none, leader: nil, result: .kraftVersions(0...1))))
        }
        #expect(node.settle()[7]?.error == .requestTimedOut, "it has never fetched")

        node.now = node.now.adding(milliseconds: 1000)
        node.ask(8, add)
        let second = node.effects.compactMap { effect in
            if case .send(let id, _, .kraftVersions) = effect { id } else { nil }
        }
        for id in second { node.step(.answered(id, .init(epoch: .none, leader: nil))) }
        #expect(node.settle()[8]?.error == .invalidRequest, "it is no controller")
        #expect(node.machine.voters.count == 3)
    }
}
