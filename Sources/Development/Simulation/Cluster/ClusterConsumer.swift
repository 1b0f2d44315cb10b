internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// A consumer of one partition that follows its leader, from offset 0 on. It knows no leader epoch of its position, so
/// it cannot notice that records were lost. It goes back if it is told to (`seek`), and sometimes if it is out of range.
///
/// It requires:
/// - Its position is out of range only if a loss may have taken the record before it.
/// - No leader says that the partition ends before what was committed under it or an earlier one, unless there was a loss.
/// - What it reads of a synced topic is on the leader's disk.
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
    private let nodes: [SimulatedNode]
    /// A replica that moves between log directories has another name on disk for a while.
    private let checksDisks: Bool
    /// Where it goes on with its next request.
    private var target: Int?
    /// Every record that it has ever read.
    private var delivered: Set<RecordMark> = []
    /// What it has read since the last `seek`.
    private(set) var log = PartitionHistory.Log()
    private(set) var answerCount = 0
    /// The one of which `committed` is.
    private var era = 0
    /// The last era in which its position was not beyond the high watermark.
    private var positionEra = 0

    private static let pause: ClosedRange<Int64> = 10...150

    init(
        _ name: String, of topic: ReplicatedTopic, partition: Int, in scene: ClusterScene,
        seed: UInt64
    ) {
        self.name = name
        self.partition = partition
        judge = scene.judge
        nodes = scene.nodes
        checksDisks = topic.isFlushed && scene.directories.count == 1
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

    /// Starts over at an offset, as the next member of a group does.
    func seek(to offset: Int64) { target = Int(offset) }

    /// Requires that it has read every record of the log below its position.
    func requireRecords(of whole: PartitionHistory.Log) {
        for (offset, mark) in whole.entries where offset < log.end && !delivered.contains(mark) {
            if judge.excuse(.skippedRecord, if: history.losses.mayBeUsedAgain(offset)) { continue }
            return judge.accuse(
                "\(name) has skipped \(mark) at offset \(offset) of \(history.name)")
        }
    }

    private func tryAgain() {
        link.refresh(after: Self.pause) { [weak self] in self?.goOn() }
    }

    /// Forgets how much was committed, as far as a loss may have taken it. Returns whether there was one.
    @discardableResult private func noteLoss() -> Bool {
        if era == history.era { return false }
        committed.end = min(committed.end, Int64(history.losses.keptEnd(since: era)))
        era = history.era
        return true
    }

    private func goOn() {
        noteLoss()
        if let start = target.take() {
            log = PartitionHistory.Log(start: start)
            // A group's offset may be from any era.
            positionEra = 0
        }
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
            guard !noteLoss(), case .success(let response) = result,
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
        let leader = nodes.first { Int32($0.id) == link.known[partition]?.leader }
        link.askLeader(of: partition, request, version: 12) {
            [weak self, run = leader?.runs] result in
            guard let self else { return }
            guard case .success(let response) = result else { return tryAgain() }
            if let leader, leader.isUp, leader.runs == run { checkDisk(of: leader, response) }
            answered(response, epoch: epoch)
        }
    }

    /// Looks at few of the responses, because each look reads the whole log.
    private func checkDisk(of leader: SimulatedNode, _ response: FetchResponse) {
        guard checksDisks,
            case .bytes(let bytes)? = response.responses.first?.partitions.first?.records,
            let last = StoredLog.Batch.all(in: bytes).last, random.chance(4 + answerCount / 8)
        else { return }
        let has = { [history] in StoredLog(of: history.name, on: $0).batches.contains(last) }
        // A reassignment may have deleted the replica since.
        judge.require(
            has(leader.content.after(.nothing)) || !has(leader.content),
            "\(name) reads \(last.text) of \(history.name) before node \(leader.id) has synced them"
        )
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
        case .offsetOutOfRange where history.losses.mayEnd(before: log.end, since: positionEra):
            judge.excuse(.beyondEnd)
            // Otherwise it waits for the log to reach its position.
            if random.chance(8) {
                log = PartitionHistory.Log(start: history.losses.keptEnd(since: positionEra))
            }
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
            name: name, history: history, judge: judge, highWatermark: highWatermark, era: era)
        let found = reading.read(data.records, from: Int64(log.end))
        log.append(found)
        if log.end <= highWatermark { positionEra = era }
        delivered.formUnion(found.records)
        if era == history.era, case .bytes(let bytes)? = data.records {
            link.noteRead(StoredLog.Batch.all(in: bytes), of: partition)
        }
        link.later(0...20) { [weak self] in self?.goOn() }
    }
}
