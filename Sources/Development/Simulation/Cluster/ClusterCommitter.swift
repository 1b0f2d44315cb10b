internal import ApusPrimitives
internal import ApusWireProtocol

/// Commits larger and larger offsets for a group without members, and asks now and then what was
/// committed last. No coordinator may know less than was acknowledged, nor more than was sent.
///
/// With a consumer, it commits that one's position, without a leader epoch. Now and then the consumer starts over at
/// the offset that the coordinator returns.
///
/// A node that coordinated the group, and has not heard yet that another one does, may know less, as with
/// Kafka: it takes no commit any more, but tells what it knows.
///
/// States: *looking* for the coordinator; *idle*; *waiting* for an answer.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class ClusterCommitter: @unchecked Sendable {
    private let group: String
    private let consumer: SimulatedConsumer?
    private let link: ClusterLink
    private let judge: Judge
    private let nodes: [SimulatedNode]
    private var random: SeededRandom
    private var coordinator: Int32?
    private var acknowledged: Int64 = -1
    private var sent: Int64 = -1
    /// Commits that got no answer. One may still be in its old connection, and be carried out after a later one.
    private var abandoned: Set<Int64> = []
    private(set) var answerCount = 0
    /// Counts the losses of power that may have taken commits.
    private var era = 0
    /// What was acknowledged before such a loss, until the next fetch.
    private var exposed: Int64 = -1

    private static let pace: ClosedRange<Int64> = 20...500

    /// - Parameter consumer: of the topic's first partition.
    init(
        _ group: String, of topic: SimulatedTopic, for consumer: SimulatedConsumer? = nil,
        in scene: ClusterScene, seed: UInt64
    ) {
        self.group = group
        self.consumer = consumer
        (judge, nodes) = (scene.judge, scene.nodes)
        random = SeededRandom(seed: seed)
        link = ClusterLink(group, of: topic, in: scene, seed: random.next())
    }

    func start() {
        link.start()
        goOnLater()
    }

    func stop() { link.stop() }

    /// What was acknowledged may be gone.
    func powerLost() {
        era += 1
        (exposed, acknowledged) = (max(exposed, acknowledged), -1)
        judge.note(.loss)
    }

    private func goOnLater() {
        link.later(Self.pace) { [weak self] in self?.goOn() }
    }

    private func goOn() {
        guard let coordinator else { return find() }
        random.chance(3) ? fetch(coordinator) : commit(coordinator)
    }

    private func find() {
        var request = FindCoordinatorRequest()
        request.key = group
        link.askAnyone(request, version: 3) { [weak self] result in
            if case .success(let answer) = result, answer.errorCode == 0 {
                self?.coordinator = answer.nodeId
            }
            self?.goOnLater()
        }
    }

    private func commit(_ coordinator: Int32) {
        sent = consumer.map { max(sent, Int64($0.log.end)) } ?? sent + 1
        let offset = sent
        let request = OffsetCommitRequest(offset, of: link.topic.name, for: group)
        let era = era
        link.ask(coordinator, request, version: 8) { [weak self] result in
            let answer = try? result.get().topics.first?.partitions.first?.errorCode
            if answer == nil { self?.abandoned.insert(offset) }
            self?.answered(answer) { if $0.era == era { $0.acknowledged = offset } }
        }
    }

    private func fetch(_ coordinator: Int32) {
        let request = OffsetFetchRequest(of: link.topic.name, for: group)
        let (least, era, term) = (acknowledged, era, term)
        link.ask(coordinator, request, version: 7) { [weak self] result in
            let response = try? result.get()
            let found = response?.topics.first?.partitions.first
            let code = response?.errorCode == 0 ? found?.errorCode : response?.errorCode
            self?.answered(code) { committer in
                let offset = found?.committedOffset ?? -1
                let isPresent = term?.leader == coordinator && term == committer.term
                let judge = committer.judge
                let knowsEnough =
                    offset >= least || judge.excuse(.lostOffset, if: committer.era > era)
                    || judge.excuse(.deposedCoordinatorOffset, if: !isPresent)
                    || judge.excuse(.abandonedCommit, if: committer.abandoned.contains(offset))
                judge.require(
                    knowsEnough && offset <= committer.sent,
                    "\(committer.group) has committed \(offset), acknowledged was \(least), sent "
                        + "\(committer.sent)")
                if committer.era == era {
                    judge.excuse(.lostOffset, if: offset < exchange(&committer.exposed, with: -1))
                }
                // What a coordinator returns is committed, even if the commit's own response was lost.
                if committer.era == era { committer.acknowledged = max(least, offset) }
                if committer.random.chance(4) { committer.consumer?.seek(to: max(offset, 0)) }
            }
        }
    }

    private var term: CoordinatorTerm? { nodes.coordinator(of: group) }

    /// - Parameter code: nil where there is no answer.
    private func answered(_ code: Int16?, _ succeeded: (ClusterCommitter) -> Void) {
        if code == 0 {
            answerCount += 1
            succeeded(self)
        } else {
            let error = code.map { ErrorCode(rawValue: $0) }
            judge.require(
                error.map { $0?.isRetriable ?? false } ?? true,
                "\(group): a coordinator answers with \(code ?? 0)")
            coordinator = nil
        }
        goOnLater()
    }
}

extension OffsetCommitRequest {
    /// Commits an offset of the topic's first partition, for a group without members.
    init(_ offset: Int64, of topic: String, for group: String) {
        var partition = OffsetCommitRequestPartition()
        partition.committedOffset = offset
        var entry = OffsetCommitRequestTopic()
        (entry.name, entry.partitions) = (topic, [partition])
        self.init()
        (groupId, topics) = (group, [entry])
    }
}

extension OffsetFetchRequest {
    /// Asks for the offset of the topic's first partition.
    init(of topic: String, for group: String) {
        var entry = OffsetFetchRequestTopic()
        (entry.name, entry.partitionIndexes) = (topic, [0])
        self.init()
        (groupId, topics) = (group, [entry])
    }
}
