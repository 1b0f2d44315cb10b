internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// A consumer of one partition that follows its leader, from offset 0 on, without a gap.
///
/// Whoever leads has all that it has read, so no offset is ever out of range: but for a loss of power of all
/// replicas, after which it goes back to what they kept. Now and then it asks where the
/// partition ends: no leader may say less than was committed when a leader before it, or itself, told that.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class ClusterConsumer: @unchecked Sendable {
    let name: String
    let partition: Int
    private let link: ClusterLink
    private let judge: Judge
    private var random: SeededRandom
    private var highWatermark: Int64 = -1
    /// The highest high watermark that a leader told which knew its epoch to be this or an earlier one.
    private var committed: (epoch: Int32, end: Int64) = (-1, 0)
    /// All that it has read.
    private(set) var log = PartitionHistory.Log()
    private(set) var answerCount = 0
    /// The one of which its log is.
    private var era = 0

    private static let pause: ClosedRange<Int64> = 10...150

    init(
        _ name: String, of topic: ReplicatedTopic, partition: Int, in scene: ClusterScene,
        seed: UInt64
    ) {
        self.name = name
        self.partition = partition
        judge = scene.judge
        random = SeededRandom(seed: seed)
        link = ClusterLink(name, of: topic, in: scene, seed: random.next())
    }

    var history: PartitionHistory { link.topic.histories[partition] }

    /// It has read all that is known to be there.
    var isAtEnd: Bool { log.end == Int(highWatermark) && log.end >= Int(history.requiredEnd) }

    var standing: String {
        "\(name) is at \(log.end) of \(highWatermark) in \(history.name), \(history.requiredEnd) "
            + "are acknowledged"
    }

    func start() {
        link.start()
        tryAgain()
    }

    func stop() { link.stop() }

    private func tryAgain() {
        link.refresh(after: Self.pause) { [weak self] in self?.goOn() }
    }

    /// Forgets what a loss of power may have taken. Returns whether there was one.
    private func goBack() -> Bool {
        if era == history.era { return false }
        let end = history.keptEnd(since: era)
        judge.excuse(.rereadRecords, if: end < log.end)
        log.cut(at: end)
        committed.end = min(committed.end, Int64(end))
        era = history.era
        return true
    }

    private func goOn() {
        _ = goBack()
        if random.chance(4), let epoch = link.known[partition]?.epoch { return askForEnd(epoch) }
        fetch()
    }

    private func askForEnd(_ epoch: Int32) {
        let asked = TopicPartition(
            topic: link.topic.name, partition: PartitionIndex(Int32(partition)))
        let least = committed
        link.askLeader(
            of: partition, OffsetQuestion.end.request([asked], epoch: epoch),
            version: OffsetQuestion.version
        ) { [weak self] result in
            guard let self else { return }
            guard !goBack(), case .success(let response) = result,
                let answer = response.answers.first
            else { return tryAgain() }
            if answer.code == .noError, epoch >= least.epoch {
                judge.require(
                    answer.offset >= least.end,
                    "\(name): \(history.name) ends at \(answer.offset) in leader epoch \(epoch), "
                        + "committed up to \(least.end) was epoch \(least.epoch)")
            }
            judge.require(
                answer.code == .noError || answer.code?.mayHaveMoved == true,
                "\(name): where \(history.name) ends is answered with "
                    + (answer.code.map { "\($0)" } ?? "an unknown error"))
            link.later(Self.pause) { [weak self] in self?.goOn() }
        }
    }

    private func fetch() {
        var request = FetchRequest()
        request.maxWaitMs = 500
        request.minBytes = 1
        request.maxBytes = 1 << 20
        request.sessionEpoch = -1
        var part = FetchRequest.FetchPartition()
        part.partition = Int32(partition)
        part.fetchOffset = Int64(log.end)
        part.partitionMaxBytes = [1000, 100_000][random.below(2)]
        let epoch = random.chance(2) ? -1 : link.known[partition]?.epoch ?? -1
        part.currentLeaderEpoch = epoch
        var topic = FetchRequest.FetchTopic()
        (topic.topic, topic.partitions) = (link.topic.name, [part])
        request.topics = [topic]
        link.askLeader(of: partition, request, version: 12) { [weak self] result in
            guard let self else { return }
            guard !goBack(), case .success(let response) = result else { return tryAgain() }
            answered(response, epoch: epoch)
        }
    }

    /// - Parameter epoch: the leader's; -1 where it was not asked for.
    private func answered(_ response: FetchResponse, epoch: Int32) {
        guard response.errorCode == 0, let data = response.responses.first?.partitions.first else {
            return judge.accuse("\(name): a fetch ends with error \(response.errorCode)")
        }
        switch ErrorCode(rawValue: data.errorCode) {
        case .noError: break
        case .offsetOutOfRange
        where link.isDeposed(link.known[partition]?.leader ?? -1, asLeaderOf: partition):
            judge.excuse(.deposedLeaderOutOfRange)
            return tryAgain()
        case let code? where code.mayHaveMoved: return tryAgain()
        case let code:
            return judge.accuse(
                "\(name): \(code.map { "\($0)" } ?? "\(data.errorCode)") at offset \(log.end) of "
                    + history.name)
        }
        answerCount += 1
        highWatermark = data.highWatermark
        if epoch >= 0 {
            committed = (max(committed.epoch, epoch), max(committed.end, highWatermark))
        }
        let reading = RecordReading(
            name: name, history: history, judge: judge, highWatermark: highWatermark)
        log.records += reading.marks(in: data.records, from: Int64(log.end))
        if case .bytes(let bytes)? = data.records {
            link.noteRead(StoredLog.Batch.all(in: bytes), of: partition)
        }
        link.later(0...20) { [weak self] in self?.goOn() }
    }
}
